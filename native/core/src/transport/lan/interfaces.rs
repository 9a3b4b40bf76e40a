//! Which interfaces to join on.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::route::Route;
use crate::model::{
    Fault, InterfaceAddress, InterfaceSelection, InterfaceSelector, Link, MissingReason, Network,
    ScannedAddress,
};

/// How many of the interfaces that have had the route to the group are remembered. This is enough
/// for a laptop with Ethernet, Wi-Fi, a dock and some VPNs.
const REMEMBERED: usize = 8;

/// The interfaces to join on, the most important first, and a fault for each one that is missing.
#[derive(Debug, Default)]
pub(super) struct Chosen {
    pub(super) interfaces: Vec<InterfaceAddress>,
    pub(super) missing: Vec<Fault>,
    /// The index of the interface that a [`Route::Confined`] has chosen.
    pub(super) confined_to: Option<u32>,
}

/// The addresses of this host that belong to the group's family.
struct Host<'a> {
    group: IpAddr,
    found: Vec<&'a ScannedAddress>,
    route: &'a Route,
    /// The address in this node's name.
    name_address: Option<IpAddr>,
}

/// Chooses the interfaces to join on. `route` is the system's route to the group, and
/// `name_address` is the address in our node's name.
///
/// A VPN may take over the route, although the other nodes are still on the local network. So a
/// point-to-point tunnel that takes all routes counts as no route. Other VPNs look like Ethernet
/// and can't be recognised. For those, `remembered` keeps the names of the interfaces that had the
/// route earlier, and these stay chosen whenever they are up.
pub(super) fn choose(
    wanted: &InterfaceSelection,
    group: IpAddr,
    found: &[ScannedAddress],
    route: &Route,
    name_address: Option<IpAddr>,
    remembered: &mut Vec<String>,
) -> Chosen {
    let host = Host::new(group, found, route, name_address);
    if let Some(routed) = host.routed() {
        remember(remembered, device(&routed.interface.name));
    }
    match wanted {
        InterfaceSelection::Routed => host.by_route(remembered),
        InterfaceSelection::All => host.all(),
        InterfaceSelection::Listed(selectors) => host.listed(selectors, remembered),
    }
}

fn remember(remembered: &mut Vec<String>, name: &str) {
    remembered.retain(|known| known != name);
    remembered.insert(0, name.to_owned());
    remembered.truncate(REMEMBERED);
}

/// Chooses interfaces when the system can't list them. An interface that the user listed is passed
/// to the system by its address or index. If the user listed none, the system picks one.
pub(super) fn choose_blindly(
    wanted: &InterfaceSelection,
    group: IpAddr,
    network: &mut impl Network,
) -> Vec<InterfaceAddress> {
    let any = any_interface(group);
    let InterfaceSelection::Listed(selectors) = wanted else { return vec![any] };
    let mut interfaces = Vec::new();
    for selector in selectors {
        match selector {
            InterfaceSelector::Address(address)
                if address.is_ipv4() || address.is_unspecified() =>
            {
                interfaces.push(InterfaceAddress {
                    name: address.to_string(),
                    index: 0,
                    address: *address,
                });
            }
            // IPv6 can only join by an interface's index, which we can't find from its address
            // without the list.
            InterfaceSelector::Address(_) => {}
            InterfaceSelector::Name(name) => {
                if let Some(index) = network.interface_index(name) {
                    interfaces.push(InterfaceAddress {
                        name: name.clone(),
                        index,
                        address: any.address,
                    });
                }
            }
        }
    }
    interfaces
}

/// Stands for the interface that the system chooses.
pub(super) fn any_interface(group: IpAddr) -> InterfaceAddress {
    let address = match group {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    InterfaceAddress { name: "default".into(), index: 0, address }
}

impl Chosen {
    fn only(interface: InterfaceAddress) -> Self {
        Self { interfaces: vec![interface], ..Self::default() }
    }

    fn none(fault: Fault) -> Self {
        Self { missing: vec![fault], ..Self::default() }
    }

    /// Adds the interfaces that aren't chosen yet, and all faults.
    fn merge(&mut self, other: Self) {
        for interface in other.interfaces {
            if self.interfaces.iter().all(|known| known.index != interface.index) {
                self.interfaces.push(interface);
            }
        }
        self.missing.extend(other.missing);
        self.confined_to = self.confined_to.or(other.confined_to);
    }
}

impl<'a> Host<'a> {
    fn new(
        group: IpAddr,
        found: &'a [ScannedAddress],
        route: &'a Route,
        name_address: Option<IpAddr>,
    ) -> Self {
        let found = found
            .iter()
            .filter(|found| found.interface.address.is_ipv4() == group.is_ipv4())
            .collect();
        Self { group, found, route, name_address }
    }

    fn listed(&self, selectors: &[InterfaceSelector], remembered: &[String]) -> Chosen {
        let mut chosen = Chosen::default();
        for selector in selectors {
            chosen.merge(match selector {
                InterfaceSelector::Address(address) if address.is_unspecified() => {
                    self.by_route(remembered)
                }
                selector => self.selected(selector),
            });
        }
        chosen
    }

    fn by_route(&self, remembered: &[String]) -> Chosen {
        match self.route {
            Route::Refused => Chosen::none(Fault::RouteRefused { group: self.group }),
            Route::Confined(link) => self.confined(link),
            Route::Open { .. } | Route::Absent => self.unconfined(remembered),
        }
    }

    /// Chooses only this interface. No other one stands in while it has no link. Without an
    /// address, it is joined by its index.
    fn confined(&self, link: &Link) -> Chosen {
        let (group, index) = (self.group, link.index);
        let unaddressed =
            InterfaceAddress { name: link.name.clone(), index, ..any_interface(group) };
        let addresses = self.entries_of(index).map(|found| &found.interface);
        let interface = one_address_each(addresses).pop().unwrap_or(unaddressed);
        if link.is_up {
            Chosen { confined_to: Some(index), ..Chosen::only(interface) }
        } else {
            Chosen::none(Fault::RouteUnusable { group, interface })
        }
    }

    fn unconfined(&self, remembered: &[String]) -> Chosen {
        let Some(routed) = self.routed() else { return self.all() };
        // A user routes the group to the loopback to keep discovery on this host, so no other
        // interface is added.
        if self.is_loopback(&routed.interface) {
            return Chosen::only(routed.interface.clone());
        }
        let mut chosen = self.all();
        if !routed.is_point_to_point {
            chosen.interfaces.retain(|interface| {
                self.has_name_address(interface)
                    || remembered.iter().any(|name| name == device(&interface.name))
            });
        }
        chosen
    }

    /// Chooses every interface that is up. The loopback is only chosen if no other interface is up,
    /// and never with IPv6.
    fn all(&self) -> Chosen {
        let group = self.group;
        let (loopback, mut interfaces): (Vec<_>, Vec<_>) = one_address_each(only_up(&self.found))
            .into_iter()
            .partition(|interface| self.is_loopback(interface));

        if !interfaces.is_empty() {
            // The routed one comes first, then the one in our name.
            interfaces.sort_by_key(|interface| {
                (!self.is_routed(interface), !self.has_name_address(interface))
            });
            Chosen { interfaces, ..Chosen::default() }
        } else if !loopback.is_empty() && group.is_ipv4() {
            Chosen { interfaces: loopback, ..Chosen::none(Fault::LoopbackOnly { group }) }
        } else {
            Chosen::none(Fault::NoInterface { group })
        }
    }

    fn selected(&self, selector: &InterfaceSelector) -> Chosen {
        let matching: Vec<_> = self
            .found
            .iter()
            .copied()
            .filter(|found| selects(selector, &found.interface))
            .collect();
        if let Some(mut interface) = one_address_each(only_up(&matching)).into_iter().next() {
            if let InterfaceSelector::Address(address) = selector {
                interface.address = *address;
            }
            return Chosen::only(interface);
        }
        let reason = match selector {
            _ if !matching.is_empty() => MissingReason::Down,
            InterfaceSelector::Address(_) => MissingReason::NoSuchAddress,
            InterfaceSelector::Name(_) => MissingReason::NoSuchName,
        };
        Chosen::none(Fault::InterfaceMissing {
            group: self.group,
            wanted: selector.clone(),
            reason,
        })
    }

    /// The interface to which the system routes the group, unless it is down or has no address.
    fn routed(&self) -> Option<&ScannedAddress> {
        self.entries_of(self.route.index()?).find(|found| found.is_up)
    }

    fn is_routed(&self, interface: &InterfaceAddress) -> bool {
        self.route.index() == Some(interface.index)
    }

    fn is_loopback(&self, interface: &InterfaceAddress) -> bool {
        self.addresses_of(interface.index).any(|address| address.is_loopback())
    }

    fn has_name_address(&self, interface: &InterfaceAddress) -> bool {
        self.addresses_of(interface.index).any(|address| Some(address) == self.name_address)
    }

    fn addresses_of(&self, index: u32) -> impl Iterator<Item = IpAddr> {
        self.entries_of(index).map(|found| found.interface.address)
    }

    fn entries_of(&self, index: u32) -> impl Iterator<Item = &ScannedAddress> {
        self.found.iter().copied().filter(move |found| found.interface.index == index)
    }
}

fn selects(selector: &InterfaceSelector, interface: &InterfaceAddress) -> bool {
    match selector {
        // All of 127.0.0.0/8 belongs to the loopback, which lists one address of it.
        InterfaceSelector::Address(address) if address.is_loopback() => {
            interface.address.is_loopback()
        }
        InterfaceSelector::Address(address) => interface.address == *address,
        InterfaceSelector::Name(name) => interface.name == *name || device(&interface.name) == name,
    }
}

fn only_up<'a>(found: &[&'a ScannedAddress]) -> impl Iterator<Item = &'a InterfaceAddress> {
    found.iter().filter(|found| found.is_up).map(|found| &found.interface)
}

/// Picks one address of each interface, preferably one that is unlikely to change. With IPv4, that
/// is any but a link-local address. With IPv6, it is the link-local one. If there is no such
/// address, the first one is used.
fn one_address_each<'a>(
    found: impl Iterator<Item = &'a InterfaceAddress>,
) -> Vec<InterfaceAddress> {
    let lasts = |interface: &InterfaceAddress| match interface.address {
        IpAddr::V4(address) => !address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    let mut interfaces: Vec<InterfaceAddress> = Vec::new();
    for interface in found {
        match interfaces.iter_mut().find(|known| known.index == interface.index) {
            Some(known) if !lasts(known) && lasts(interface) => *known = interface.clone(),
            Some(_) => {}
            None => interfaces.push(interface.clone()),
        }
    }
    interfaces
}

/// Strips the alias from a label: `eth0:1` becomes `eth0`.
fn device(name: &str) -> &str {
    name.split(':').next().unwrap_or(name)
}

#[cfg(test)]
mod tests;
