//! Which interfaces to join on.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::model::{
    Fault, InterfaceAddress, InterfaceSelection, InterfaceSelector, MissingReason, Network,
    ScannedAddress,
};

/// Former interfaces of the route that are remembered: a laptop has Ethernet, Wi-Fi, a dock and some VPNs.
const REMEMBERED: usize = 8;

/// The interfaces to join on, the most important first, and a fault for each one that is missing.
#[derive(Debug, Default)]
pub(super) struct Chosen {
    pub(super) interfaces: Vec<InterfaceAddress>,
    pub(super) missing: Vec<Fault>,
}

/// The addresses of this host that belong to the group's family.
struct Host<'a> {
    group: IpAddr,
    found: Vec<&'a ScannedAddress>,
    /// The interface to which the system routes the group.
    routed: Option<u32>,
    named: Option<IpAddr>,
}

/// Chooses interfaces. `routed` is the one to which the system routes the group, `named` the address in our name.
///
/// A VPN may take the route, but the other nodes are still on the local network. So a route into a point-to-point
/// tunnel counts as no route. Other VPNs look like Ethernet, so the names in `remembered`, to which the route led
/// before, stay chosen whenever they are up.
pub(super) fn choose(
    wanted: &InterfaceSelection,
    group: IpAddr,
    found: &[ScannedAddress],
    routed: Option<u32>,
    named: Option<IpAddr>,
    remembered: &mut Vec<String>,
) -> Chosen {
    let found = found.iter().filter(|f| f.interface.address.is_ipv4() == group.is_ipv4()).collect();
    let mut host = Host { group, found, routed: None, named };
    // The route may lead to an interface that is down.
    let is_routed = |f: &&&ScannedAddress| f.is_up && Some(f.interface.index) == routed;
    let routed = host.found.iter().find(is_routed).map(|f| &f.interface);
    if let Some(interface) = routed {
        let name = device(&interface.name);
        remembered.retain(|known| known != name);
        remembered.insert(0, name.to_owned());
        remembered.truncate(REMEMBERED);
    }
    host.routed = routed.map(|interface| interface.index);
    match wanted {
        InterfaceSelection::Routed => host.by_route(remembered),
        InterfaceSelection::All => host.all(),
        InterfaceSelection::Listed(selectors) => {
            let mut chosen = Chosen::default();
            for selector in selectors {
                let more = match selector {
                    InterfaceSelector::Address(ip) if ip.is_unspecified() => {
                        host.by_route(remembered)
                    }
                    selector => host.selected(selector),
                };
                for interface in more.interfaces {
                    if chosen.interfaces.iter().all(|known| known.index != interface.index) {
                        chosen.interfaces.push(interface);
                    }
                }
                chosen.missing.extend(more.missing);
            }
            chosen
        }
    }
}

/// Chooses interfaces if they can't be listed. The system finds them by their address or index, or picks one itself.
pub(super) fn choose_blindly(
    wanted: &InterfaceSelection,
    group: IpAddr,
    network: &mut impl Network,
) -> Vec<InterfaceAddress> {
    let any = any_interface(group);
    let InterfaceSelection::Listed(selectors) = wanted else { return vec![any] };
    let interface = |selector: &InterfaceSelector| match selector {
        // IPv6 only knows interfaces by their index.
        InterfaceSelector::Address(address) => (address.is_ipv4() || address.is_unspecified())
            .then(|| InterfaceAddress { name: address.to_string(), index: 0, address: *address }),
        InterfaceSelector::Name(name) => {
            let index = network.interface_index(name)?;
            Some(InterfaceAddress { name: name.clone(), index, address: any.address })
        }
    };
    selectors.iter().filter_map(interface).collect()
}

/// Stands for the interface that the system chooses.
pub(super) fn any_interface(group: IpAddr) -> InterfaceAddress {
    let address = match group {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    InterfaceAddress { name: "default".into(), index: 0, address }
}

impl Host<'_> {
    fn is_loopback(&self, index: u32) -> bool {
        let mut of_it = self.found.iter().filter(|f| f.interface.index == index);
        of_it.any(|f| f.interface.address.is_loopback())
    }

    fn is_named(&self, index: u32) -> bool {
        let mut of_it = self.found.iter().filter(|f| f.interface.index == index);
        of_it.any(|f| Some(f.interface.address) == self.named)
    }

    fn by_route(&self, remembered: &[String]) -> Chosen {
        let mut chosen = self.all();
        let routed = self.found.iter().find(|f| Some(f.interface.index) == self.routed);
        match routed {
            // That is how a user keeps discovery on this host.
            Some(routed) if self.is_loopback(routed.interface.index) => {
                chosen = Chosen { interfaces: vec![routed.interface.clone()], missing: Vec::new() };
            }
            Some(routed) if !routed.is_point_to_point => chosen.interfaces.retain(|i| {
                self.is_named(i.index) || remembered.iter().any(|name| name == device(&i.name))
            }),
            _ => {}
        }
        chosen
    }

    /// Every interface that is up; the loopback only if there is no other, and for IPv4.
    fn all(&self) -> Chosen {
        let up = self.found.iter().filter(|f| f.is_up).map(|f| &f.interface);
        let (loopback, mut interfaces): (Vec<_>, Vec<_>) =
            one_address_each(up).into_iter().partition(|i| self.is_loopback(i.index));
        interfaces.sort_by_key(|i| (Some(i.index) != self.routed, !self.is_named(i.index)));
        let group = self.group;
        if !interfaces.is_empty() {
            Chosen { interfaces, missing: Vec::new() }
        } else if !loopback.is_empty() && group.is_ipv4() {
            Chosen { interfaces: loopback, missing: vec![Fault::LoopbackOnly { group }] }
        } else {
            Chosen { interfaces, missing: vec![Fault::NoInterface { group }] }
        }
    }

    fn selected(&self, selector: &InterfaceSelector) -> Chosen {
        let is_selected = |f: &&&ScannedAddress| match selector {
            // All of 127.0.0.0/8 belongs to the loopback, which lists one address of it.
            InterfaceSelector::Address(ip) if ip.is_loopback() => f.interface.address.is_loopback(),
            InterfaceSelector::Address(ip) => f.interface.address == *ip,
            InterfaceSelector::Name(name) => {
                f.interface.name == *name || device(&f.interface.name) == name
            }
        };
        let selected: Vec<_> = self.found.iter().filter(is_selected).collect();
        let up = selected.iter().filter(|f| f.is_up).map(|f| &f.interface);
        if let Some(mut interface) = one_address_each(up).into_iter().next() {
            if let InterfaceSelector::Address(ip) = selector {
                interface.address = *ip;
            }
            return Chosen { interfaces: vec![interface], missing: Vec::new() };
        }
        let reason = match selector {
            _ if !selected.is_empty() => MissingReason::Down,
            InterfaceSelector::Address(_) => MissingReason::NoSuchAddress,
            InterfaceSelector::Name(_) => MissingReason::NoSuchName,
        };
        let fault = Fault::InterfaceMissing { group: self.group, wanted: selector.clone(), reason };
        Chosen { interfaces: Vec::new(), missing: vec![fault] }
    }
}

/// One address of each interface, which is the first, unless another one lasts longer: with IPv4 an assigned
/// address, with IPv6 the link-local one.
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

/// The interface of a label such as `eth0:1`.
fn device(name: &str) -> &str {
    name.split(':').next().unwrap_or(name)
}

#[cfg(test)]
mod tests;
