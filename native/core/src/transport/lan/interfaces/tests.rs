use super::*;
use crate::model::fake::GROUP;

fn address(text: &str) -> IpAddr {
    text.parse().expect("an address")
}

/// Interfaces with these names and addresses. `!` marks one that is down.
fn found(of: &[(&str, &str)]) -> Vec<ScannedAddress> {
    let plain = |name: &str| name.trim_start_matches('!').to_owned();
    let one = |(given, text): &(&str, &str)| {
        let name = plain(given);
        let index = of.iter().position(|(other, _)| plain(other) == name).expect("itself");
        let index = u32::try_from(index).expect("few") + 1;
        let interface = InterfaceAddress { name, index, address: address(text) };
        ScannedAddress {
            interface,
            is_up: !given.starts_with('!'),
            prefix_len: 24,
            is_point_to_point: false,
        }
    };
    of.iter().map(one).collect()
}

fn host() -> Vec<ScannedAddress> {
    found(&[
        ("lo", "127.0.0.1"),
        ("eth0", "169.254.7.7"),
        ("eth0", "10.0.0.1"),
        ("eth1", "10.1.0.1"),
        ("!eth2", "10.2.0.1"),
        ("eth1", "fd00::1"),
        ("eth1", "fe80::1"),
    ])
}

fn listed(names: &[&str]) -> InterfaceSelection {
    let selector = |text: &&str| match text.parse() {
        Ok(address) => InterfaceSelector::Address(address),
        Err(_) => InterfaceSelector::Name((*text).into()),
    };
    InterfaceSelection::Listed(names.iter().map(selector).collect())
}

/// The chosen interfaces, and how many are missing.
fn chosen(
    wanted: &InterfaceSelection,
    group: &str,
    found: &[ScannedAddress],
    routed: Option<&str>,
) -> (Vec<String>, usize) {
    let mut remembered = vec!["eth2".to_owned()];
    let routed = found.iter().find(|f| Some(f.interface.address) == routed.map(address));
    let route =
        routed.map_or(Route::Absent, |routed| Route::Open { index: routed.interface.index });
    let chosen = choose(wanted, address(group), found, &route, None, &mut remembered);
    let shown = |i: &InterfaceAddress| format!("{} {}", i.name, i.address);
    (chosen.interfaces.iter().map(shown).collect(), chosen.missing.len())
}

#[test]
fn by_default_the_interface_of_the_route_is_chosen_and_without_a_route_all() {
    use InterfaceSelection::{All, Routed};
    let (group, v6) = ("233.252.1.32", "ff02::1:32");
    let all = ["eth0 10.0.0.1", "eth1 10.1.0.1"];
    let turned = ["eth1 10.1.0.1", "eth0 10.0.0.1"];
    let lonely = found(&[("lo", "127.0.0.1"), ("lo", "::1"), ("!eth0", "10.0.0.1")]);
    // A service address may be on the loopback, too.
    let service = [host(), found(&[("lo", "10.1.0.1")])].concat();
    let unspecified = listed(&["0.0.0.0"]);
    #[allow(clippy::type_complexity)]
    let cases: &[(
        &InterfaceSelection,
        &str,
        &[ScannedAddress],
        Option<&str>,
        &[&str],
        usize,
    )] = &[
        (&Routed, group, &host(), Some("10.1.0.1"), &turned[..1], 0),
        (&unspecified, group, &host(), Some("10.1.0.1"), &turned[..1], 0),
        (&Routed, group, &service, Some("10.1.0.1"), &turned[..1], 0),
        (&Routed, group, &host(), None, &all, 0),
        (&Routed, group, &host(), Some("10.2.0.1"), &all, 0),
        (&All, group, &host(), Some("10.1.0.1"), &turned, 0),
        (&Routed, v6, &host(), None, &["eth1 fe80::1"], 0),
        (&Routed, group, &lonely, None, &["lo 127.0.0.1"], 1),
        (&Routed, v6, &lonely, None, &[], 1),
    ];
    for (wanted, group, found, routed, expected, missing) in cases {
        let expected = expected.iter().map(|name| (*name).to_owned()).collect();
        let chosen = chosen(wanted, group, found, *routed);
        assert_eq!(chosen, (expected, *missing), "{wanted:?}, {group}, {routed:?}");
    }
}

#[test]
fn the_interface_with_the_address_in_our_name_is_added_unless_the_route_leads_to_the_loopback() {
    for (index, named, expected) in [
        (2, "10.1.0.1", &["eth0", "eth1"][..]),
        (2, "127.0.0.1", &["eth0"]),
        (1, "10.1.0.1", &["lo"]),
    ] {
        let (wanted, named) = (InterfaceSelection::Routed, Some(address(named)));
        let chosen = choose(&wanted, GROUP, &host(), &Route::Open { index }, named, &mut vec![]);
        assert_eq!(chosen.interfaces.iter().map(|i| &i.name).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn listed_interfaces_are_found_by_name_label_and_address() {
    let found = [host(), found(&[("br0:1", "10.3.0.1")])].concat();
    let wanted = listed(&["eth1", "10.0.0.1", "eth0", "127.0.0.53", "br0"]);
    let expected = ["eth1 10.1.0.1", "eth0 10.0.0.1", "lo 127.0.0.53"];
    let (names, missing) = chosen(&wanted, "233.252.1.32", &found, None);
    assert_eq!((&names[..3], missing), (&expected.map(str::to_owned)[..], 0));
}

#[test]
fn of_several_interfaces_with_a_listed_address_the_first_is_chosen() {
    let found = found(&[("eth0", "10.0.0.1"), ("br0", "10.0.0.1")]);
    for (wanted, expected) in [("10.0.0.1", "eth0 10.0.0.1"), ("br0", "br0 10.0.0.1")] {
        let (names, _) = chosen(&listed(&[wanted]), "233.252.1.32", &found, None);
        assert_eq!(names, [expected]);
    }
}

#[test]
fn a_listed_interface_that_is_missing_is_a_fault_with_its_reason() {
    let wanted = listed(&["eth2", "eth7", "10.7.0.1"]);
    let missing = choose(&wanted, GROUP, &host(), &Route::Absent, None, &mut vec![]).missing;
    let reason = |fault: &Fault| match fault {
        Fault::InterfaceMissing { reason, .. } => Some(*reason),
        _ => None,
    };
    let reasons: Vec<_> = missing.iter().filter_map(reason).collect();
    use MissingReason::{Down, NoSuchAddress, NoSuchName};
    assert_eq!(reasons, [Down, NoSuchName, NoSuchAddress]);
}
