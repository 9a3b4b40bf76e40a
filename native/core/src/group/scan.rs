//! What the last look at this host's interfaces found.

use std::net::{IpAddr, SocketAddr};

use crate::{
    InterfaceAddress, Network, ScannedAddress,
    event::{Fault, ScanStep},
};

#[derive(Default)]
pub(crate) struct Scan {
    pub(super) addresses: Vec<ScannedAddress>,
    /// The index of the interface to which the system routes our heartbeats.
    pub(super) routed: Option<u32>,
}

impl Scan {
    pub(super) fn new(network: &mut impl Network, target: SocketAddr) -> Result<Self, Fault> {
        let fault = |step| move |error| Fault::Scan { step, error };
        let addresses = network.interfaces().map_err(fault(ScanStep::Interfaces))?;
        // With IPv6, every interface has a route to the group.
        let routed = match target {
            SocketAddr::V4(target) => network.route(target).map_err(fault(ScanStep::Route))?,
            SocketAddr::V6(_) => None,
        };
        Ok(Self { addresses, routed })
    }

    pub(crate) fn has_address(&self, address: IpAddr) -> bool {
        self.all().any(|found| found.address == address)
    }

    pub(super) fn interface(&self, index: Option<u32>) -> Option<&InterfaceAddress> {
        self.all().find(|found| Some(found.index) == index)
    }

    pub(crate) fn interface_name(&self, index: Option<u32>) -> Option<String> {
        self.interface(index).map(|found| found.name.clone())
    }

    /// The index of the interface with this address, unless several have it.
    pub(super) fn owner(&self, address: IpAddr) -> Option<u32> {
        let mut owners = self.all().filter(|found| found.address == address);
        owners.next().filter(|_| owners.next().is_none()).map(|found| found.index)
    }

    /// The addresses that heartbeats may come from, interface by interface. Not all may fit into a heartbeat, so the
    /// chosen interfaces come first, each starting with the address that it sends from.
    pub(super) fn sources(&self, chosen: &[InterfaceAddress]) -> Vec<IpAddr> {
        let is_routable = |address| match address {
            IpAddr::V4(address) => !address.is_loopback(),
            IpAddr::V6(address) => !address.is_loopback() && !address.is_unicast_link_local(),
        };
        let up = self.addresses.iter().filter(|found| found.is_up).map(|found| &found.interface);
        let others = up.filter(|other| is_routable(other.address) && !chosen.contains(other));
        let mut sources: Vec<_> = chosen.iter().chain(others).collect();
        sources.sort_by_key(|source| {
            let rank = chosen.iter().position(|chosen| chosen.index == source.index);
            (rank.unwrap_or(usize::MAX), source.index)
        });
        sources.iter().map(|source| source.address).filter(|ip| !ip.is_unspecified()).collect()
    }

    fn all(&self) -> impl Iterator<Item = &InterfaceAddress> {
        self.addresses.iter().map(|found| &found.interface)
    }
}
