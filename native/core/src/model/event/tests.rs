use std::collections::BTreeSet;

use super::*;
use crate::model::fake::{GROUP, PORT, error, interface};

fn target() -> SocketAddr {
    SocketAddr::new(GROUP, PORT)
}

fn eth0() -> InterfaceAddress {
    interface("eth0", 2, [10, 0, 0, 1])
}

/// Every fault.
fn faults() -> Vec<Fault> {
    let (group, interface, error) = (GROUP, eth0(), error());
    let wanted = InterfaceSelector::Name("eth0".into());
    let reason = MissingReason::Down;
    let step = SocketStep::Bind;
    let some = vec![eth0()];
    vec![
        Fault::Socket { step, address: target(), error: error.clone() },
        Fault::Scan { step: ScanStep::Route, error: error.clone() },
        Fault::InterfaceMissing { group, wanted, reason },
        Fault::RouteRefused { group },
        Fault::RouteUnusable { group, interface: interface.clone() },
        Fault::NoInterface { group },
        Fault::LoopbackOnly { group },
        Fault::Join { group, interface: interface.clone(), error: error.clone() },
        Fault::JoinLimit { group, missing: 1, of: 2, some, error: error.clone() },
        Fault::Deaf { group, interface: interface.clone() },
        Fault::SendBy { target: target(), interface, error: error.clone() },
        Fault::SendTo { target: target(), error: error.clone() },
        Fault::Seeds { failing: 1, of: 1, some: vec![target()], error },
        Fault::SeedsSilent { some: vec![target()] },
    ]
}

#[test]
fn no_two_events_have_one_name_and_no_two_faults() {
    for names in [Event::NAMES, Fault::NAMES] {
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
    }
}

#[test]
fn a_variant_has_its_name_whatever_fields_it_has() {
    assert_eq!(Event::HeartbeatSent.name(), "heartbeat_sent");
    assert_eq!(Event::GroupJoined(GROUP, eth0()).name(), "group_joined");
    assert_eq!(Event::ClockStepped { by_ms: 1 }.name(), "clock_stepped");
}

#[test]
fn faults_of_different_kinds_are_of_different_components() {
    let names: Vec<_> = faults().iter().map(Fault::name).collect();
    assert_eq!(names, Fault::NAMES);
    let components: BTreeSet<_> = faults().iter().map(Fault::component).collect();
    assert_eq!(components.len(), names.len());
}
