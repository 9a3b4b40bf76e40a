//! What the last look at this host's interfaces found.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::model::{Fault, InterfaceAddress, Network, ScanStep, ScannedAddress};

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

    /// The interface by which a packet from this address comes, as far as the address shows it.
    pub(super) fn interface_towards(&self, address: IpAddr) -> Option<u32> {
        let mut owners = self.all().filter(|found| found.address == address);
        match (owners.next(), owners.next()) {
            (Some(owner), None) => Some(owner.index),
            _ => self.subnet(address).map(|(index, _)| index),
        }
    }

    /// The interface and the broadcast address of the subnet that contains this address, if this host is in it.
    pub(crate) fn subnet(&self, address: IpAddr) -> Option<(u32, IpAddr)> {
        let IpAddr::V4(address) = address else { return None };
        let subnets = self.addresses.iter().filter_map(|found| {
            let IpAddr::V4(ours) = found.interface.address else { return None };
            let hosts = u32::MAX.checked_shr(found.prefix_len.into())?;
            let has_broadcast = found.is_up && !found.is_point_to_point && !ours.is_loopback();
            let last = ours.to_bits() | hosts;
            (has_broadcast && hosts > 1 && address.to_bits() | hosts == last).then_some((
                hosts,
                found.interface.index,
                Ipv4Addr::from_bits(last),
            ))
        });
        subnets.min().map(|(_, index, broadcast)| (index, broadcast.into()))
    }

    /// This address, and the others of its interface. Several interfaces may have the same link-local address.
    pub(crate) fn listing(&self, source: IpAddr, index: Option<u32>) -> Vec<IpAddr> {
        let index = index.or_else(|| self.interface_towards(source));
        let others =
            self.all().filter(|other| Some(other.index) == index && other.address != source);
        [source].into_iter().chain(others.map(|other| other.address)).collect()
    }

    fn all(&self) -> impl Iterator<Item = &InterfaceAddress> {
        self.addresses.iter().map(|found| &found.interface)
    }
}
