use super::*;
use crate::model::{
    InterfaceSelection,
    fake::{FakeNetwork, GROUP, PORT, interface, through},
};

#[test]
fn a_heartbeat_by_an_interface_without_an_address_only_lists_its_borrowed_source() {
    let config = NetworkConfig {
        port: PORT,
        if_addr: [0, 0, 0, 0].into(),
        multicast_if: InterfaceSelection::Routed,
        multicast_addr: GROUP,
        multicast_ttl: 1,
        broadcast_only: false,
        broadcast_fallback: false,
        warn_interfaces: true,
        receive_limit: 1000,
    };
    let lan = [interface("eth0", 2, [10, 0, 0, 1]), interface("eth0", 2, [10, 9, 0, 1])];
    let mut network = FakeNetwork::of(&lan);
    network.multicast_route = Some(through(9));
    let mut transport = Transport::new(&config, true);
    transport.reconcile(Time::ZERO, &mut network);

    let path = Path::Group(transport.lan.joined().next().expect("it has joined").clone());
    assert_eq!(transport.envelope(&path, false, &mut network).addresses, [lan[0].address]);
}
