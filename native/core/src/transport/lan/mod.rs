//! The nodes of the LAN: on which interfaces we are a member of their multicast group, unless we broadcast.

mod broadcast;
mod interfaces;
mod membership;
mod moves;
mod scan;

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use self::{
    broadcast::Broadcast,
    interfaces::{Chosen, any_interface, choose, choose_blindly},
    membership::{Membership, Symptom},
    moves::Moves,
    scan::Scan,
};
use crate::{
    model::{
        Channel, Component, Event, Fault, InterfaceAddress, InterfaceNews, InterfaceSelection,
        InterfaceSelector, Network, NetworkConfig, NodeName, RecvMeta, Sent, Silence, Standing,
        status::MembershipStatus,
    },
    util::Time,
};

/// Time between scans of the interfaces if the system doesn't report changes, or if something is wrong.
const SCAN_INTERVAL: Duration = Duration::from_secs(2);

/// Time between scans otherwise.
const RARE_SCAN_INTERVAL: Duration = Duration::from_secs(30);

/// Time from a change, or a failed send, to the scan. Changes come in several pieces.
const SCAN_DELAY: Duration = Duration::from_millis(250);

/// Interfaces that a fault names.
const NAMED: usize = 3;

pub(super) struct Group {
    target: SocketAddr,
    wanted: InterfaceSelection,
    /// Whether the fault of one interface doesn't matter while another one works.
    is_lenient: bool,
    /// Whether the system delivers packets of joined groups to our socket.
    hears: bool,
    /// The most important first.
    memberships: Vec<Membership>,
    /// Names of interfaces to which the route has led.
    remembered: Vec<String>,
    /// Takes the place of the memberships.
    broadcast: Option<Broadcast>,
    /// The address in this node's name.
    named: Option<IpAddr>,
    scan: Scan,
    moves: Moves,
    scan_at: Time,
    /// Why the last scan failed, and the interfaces that it didn't find.
    missing: Vec<Fault>,
    /// When packets were last dropped unread.
    overrun_at: Time,
    wants_burst: bool,
    /// The faults that were raised, and not cleared yet.
    raised: BTreeMap<Component, Fault>,
    events: Vec<Event>,
}

impl Group {
    pub(super) fn new(config: &NetworkConfig, hears: bool) -> Self {
        Self {
            target: config.target(),
            wanted: config.multicast_if.clone(),
            is_lenient: !config.warn_interfaces,
            hears,
            memberships: Vec::new(),
            remembered: Vec::new(),
            broadcast: config.broadcast_only.then(Broadcast::default),
            named: None,
            scan: Scan::default(),
            moves: Moves::default(),
            scan_at: Time::ZERO,
            missing: Vec::new(),
            overrun_at: Time::ZERO,
            wants_burst: false,
            raised: BTreeMap::new(),
            events: Vec::new(),
        }
    }

    /// There is a new socket, which has joined nothing.
    pub(super) fn restart(&mut self, now: Time) {
        self.memberships.clear();
        self.scan_at = now;
    }

    /// Sets the address in this node's name.
    pub(super) fn set_named(&mut self, now: Time, named: Option<IpAddr>) {
        if std::mem::replace(&mut self.named, named) != named {
            self.scan_at = now;
        }
    }

    /// When to scan the interfaces.
    pub(super) fn deadline(&self) -> Time {
        self.scan_at
    }

    pub(super) fn scan(&self) -> &Scan {
        &self.scan
    }

    /// Returns whether something happened since the last call after which others may not know that we are here.
    pub(super) fn wants_burst(&mut self) -> bool {
        std::mem::take(&mut self.wants_burst)
    }

    /// Returns the events since the last call. `has_detour` says whether peers are reached by the fallback.
    pub(super) fn take_events(&mut self, has_detour: bool) -> Vec<Event> {
        let faults = self.faults(has_detour);
        let is_over = |of: &Component| faults.iter().all(|fault| fault.component() != *of);
        for (_, fault) in self.raised.extract_if(.., |component, _| is_over(component)) {
            self.events.push(Event::FaultCleared(fault));
        }
        for fault in faults {
            let before = self.raised.insert(fault.component(), fault.clone());
            if before.as_ref() != Some(&fault) {
                self.events.push(Event::FaultRaised(fault));
            }
        }
        std::mem::take(&mut self.events)
    }

    /// Scans the interfaces if it is time, and joins and leaves accordingly.
    pub(super) fn reconcile<N: Network>(&mut self, now: Time, network: &mut N) {
        let news = network.interface_news();
        match news {
            InterfaceNews::Changed => self.scan_at = self.scan_at.min(now + SCAN_DELAY),
            InterfaceNews::Unknown => self.scan_at = self.scan_at.min(now + SCAN_INTERVAL),
            InterfaceNews::Unchanged => {}
        }
        if now < self.scan_at {
            return;
        }
        let scanned = Scan::new(network, self.target).map(|scan| self.scan = scan);
        if !self.is_broadcast() {
            let interfaces = self.choose(network, scanned);
            self.replace(network, interfaces);
            self.join_all(now, network);
        }
        let replaced = self.moves.scanned(now, &self.scan.addresses);
        if !replaced.is_empty() {
            self.wants_burst = true;
            self.events.push(Event::AddressesReplaced(replaced));
        }
        let is_calm = news != InterfaceNews::Unknown && self.faults(false).is_empty();
        self.scan_at = now + if is_calm { RARE_SCAN_INTERVAL } else { SCAN_INTERVAL };
    }

    /// The interfaces on which we are a member.
    pub(super) fn joined(&self) -> impl Iterator<Item = &InterfaceAddress> {
        let joined = self.memberships.iter().filter(|membership| membership.is_joined());
        joined.map(|membership| &membership.interface)
    }

    /// The broadcast addresses of the chosen interfaces on which no other host's multicast is heard.
    pub(super) fn unheard_subnets(
        &self,
        now: Time,
        silence: Silence,
    ) -> impl Iterator<Item = IpAddr> {
        let is_unheard =
            move |m: &&Membership| m.heard_at.is_none_or(|at| now - at > silence.overdue);
        let unheard = self.memberships.iter().filter(is_unheard);
        unheard.filter_map(|membership| Some(self.scan.subnet(membership.interface.address)?.1))
    }

    /// Whether this host is in a subnet of one of the chosen interfaces.
    pub(super) fn covers(&self, host: IpAddr) -> bool {
        let is_chosen = |index| self.memberships.iter().any(|m| m.interface.index == index);
        self.scan.subnet(host).is_some_and(|(index, _)| is_chosen(index))
    }

    /// A heartbeat was sent by this interface, or else by broadcast.
    pub(super) fn sent(&mut self, now: Time, by: Option<&InterfaceAddress>, result: Sent) {
        if let Some(broadcast) = &mut self.broadcast {
            broadcast.sent(result);
        } else if let Some(m) = self.memberships.iter_mut().find(|m| Some(&m.interface) == by) {
            if result.is_err() {
                self.scan_at = self.scan_at.min(now + SCAN_DELAY);
            } else if self.hears && m.unreturned == 1 {
                // The last heartbeat didn't return: a burst soon shows whether we are deaf.
                self.wants_burst = true;
            }
            m.sent(result);
        }
    }

    /// Our own heartbeat returned from the group.
    pub(super) fn returned(&mut self, now: Time, meta: &RecvMeta) {
        if let Some(broadcast) = &mut self.broadcast {
            broadcast.unreturned = 0;
        }
        for membership in self.received_by(meta) {
            membership.returned(now);
        }
    }

    /// Another node was heard.
    pub(super) fn heard(
        &mut self,
        now: Time,
        meta: &RecvMeta,
        channel: Channel,
        peer: Standing<'_>,
    ) {
        if let Some(broadcast) = &mut self.broadcast {
            broadcast.heard_at = Some(now);
        }
        // Nodes of this host are heard whatever the network does.
        if channel == Channel::Group && !self.scan.has_address(meta.source.ip()) {
            for membership in self.received_by(meta) {
                membership.heard(now, peer.node, peer.is_connected);
            }
        }
    }

    /// Packets were dropped unread, and any heartbeat may have been among them.
    pub(super) fn overrun(&mut self, now: Time) {
        self.overrun_at = now;
        if let Some(broadcast) = &mut self.broadcast {
            broadcast.unreturned = 0;
        }
        for membership in &mut self.memberships {
            membership.unreturned = 0;
        }
    }

    /// Joins again where we seem to be deaf: our own heartbeats don't return, or connected peers are `overdue`.
    pub(super) fn heal<N: Network>(
        &mut self,
        now: Time,
        network: &mut N,
        overdue: Duration,
        is_connected: impl Fn(&NodeName) -> bool,
    ) {
        if !self.hears {
            return;
        }
        if let Some(broadcast) = &mut self.broadcast {
            broadcast.check(now, overdue);
        }
        let silent_since = (self.overrun_at + overdue <= now).then(|| now.before(overdue));
        for membership in &mut self.memberships {
            let Some(symptom) = membership.symptom(now, silent_since, &is_connected) else {
                continue;
            };
            match symptom {
                // A burst soon shows whether it helped.
                Symptom::Deaf => self.wants_burst = true,
                Symptom::PeersSilent => {
                    let interface = membership.interface.clone();
                    self.events.push(Event::PeersSilent(self.target.ip(), interface));
                }
            }
            self.events.extend(membership.rejoin(now, network, symptom));
            if !membership.is_joined() {
                self.scan_at = now;
            }
        }
    }

    pub(super) fn is_broadcast(&self) -> bool {
        self.broadcast.is_some()
    }

    pub(super) fn hears(&self) -> bool {
        self.hears && !self.is_broadcast()
    }

    /// What is wrong now.
    fn faults(&self, has_detour: bool) -> Vec<Fault> {
        let target = self.target;
        let mut faults = self.missing.clone();
        if let Some(broadcast) = &self.broadcast {
            if let Some(error) = &broadcast.send_error {
                faults.push(Fault::SendTo { target, error: error.clone() });
            }
            if broadcast.is_deaf {
                let routed = self.scan.interface(self.scan.routed).cloned();
                let interface = routed.unwrap_or_else(|| any_interface(target.ip()));
                faults.push(Fault::Deaf { group: target.ip(), interface });
            }
        }
        let has_a_way = has_detour || self.memberships.iter().any(Membership::works);
        if !self.is_lenient || !has_a_way {
            faults.extend(self.memberships.iter().flat_map(|membership| membership.faults(target)));
            faults.extend(self.limit_fault());
        }
        faults
    }

    /// The chosen interfaces, and those that are missing. `falls_back_to` says whether a broadcast address is in use.
    pub(super) fn status(
        &self,
        now: Time,
        falls_back_to: impl Fn(IpAddr) -> bool,
    ) -> Vec<MembershipStatus> {
        let chosen = self.memberships.iter().map(|membership| {
            let mut faults = membership.faults(self.target);
            if membership.limit_error().is_some() {
                faults.extend(self.limit_fault());
            }
            let subnet = self.scan.subnet(membership.interface.address);
            let broadcast = subnet.map(|(_, address)| address).filter(|to| falls_back_to(*to));
            MembershipStatus { faults, broadcast, ..membership.status(now) }
        });
        let missing = self.missing.iter().filter_map(|fault| {
            let Fault::InterfaceMissing { wanted, .. } = fault else { return None };
            let (name, address) = match wanted {
                InterfaceSelector::Name(name) => (Some(name.clone()), None),
                InterfaceSelector::Address(address) => (None, Some(*address)),
            };
            let faults = vec![fault.clone()];
            Some(MembershipStatus { name, address, faults, ..MembershipStatus::default() })
        });
        chosen.chain(missing).collect()
    }

    fn limit_fault(&self) -> Option<Fault> {
        let error = self.memberships.iter().find_map(Membership::limit_error)?.clone();
        let beyond = self.memberships.iter().filter(|m| m.limit_error().is_some());
        let some = beyond.clone().take(NAMED).map(|m| m.interface.clone()).collect();
        Some(Fault::JoinLimit {
            group: self.target.ip(),
            missing: beyond.count(),
            of: self.memberships.len(),
            some,
            error,
        })
    }

    /// Returns the interfaces to join on, and notes what is missing.
    fn choose<N: Network>(
        &mut self,
        network: &mut N,
        scanned: Result<(), Fault>,
    ) -> Vec<InterfaceAddress> {
        let group = self.target.ip();
        let Scan { addresses, routed } = &self.scan;
        let Err(fault) = scanned else {
            let Chosen { interfaces, missing } =
                choose(&self.wanted, group, addresses, *routed, self.named, &mut self.remembered);
            self.missing = missing;
            return interfaces;
        };
        self.missing = vec![fault];
        if addresses.is_empty() || self.memberships.is_empty() {
            return choose_blindly(&self.wanted, group, network);
        }
        // What an earlier scan found is the better guess.
        self.memberships.iter().map(|membership| membership.interface.clone()).collect()
    }

    /// Keeps the memberships on these interfaces, and leaves all others.
    fn replace<N: Network>(&mut self, network: &mut N, chosen: Vec<InterfaceAddress>) {
        let mut known = std::mem::take(&mut self.memberships);
        let kept = |interface| match known.iter().position(|m| m.interface == interface) {
            Some(place) => known.swap_remove(place),
            None => Membership::new(self.target.ip(), interface),
        };
        self.memberships = chosen.into_iter().map(kept).collect();
        for mut membership in known {
            self.events.extend(membership.leave(network));
        }
    }

    fn join_all<N: Network>(&mut self, now: Time, network: &mut N) {
        for place in 0..self.memberships.len() {
            let Some([membership, lesser @ ..]) = self.memberships.get_mut(place..) else { break };
            if membership.is_joined() {
                continue;
            }
            self.events.extend(membership.join(now, network));
            // While the route's interface was down, another one may have taken the last membership.
            if membership.limit_error().is_some()
                && Some(membership.interface.index) == self.scan.routed
                && let Some(least) = lesser.iter_mut().rfind(|m| m.is_joined())
            {
                self.events.extend(least.leave(network));
                self.events.extend(membership.join(now, network));
            }
            self.wants_burst |= membership.is_joined();
        }
    }

    /// The memberships by which this may have come from the group.
    fn received_by(&mut self, meta: &RecvMeta) -> impl Iterator<Item = &mut Membership> {
        let index = meta.interface.or_else(|| self.scan.interface_towards(meta.source.ip()));
        let is_its = move |its: u32| its == 0 || index.is_none_or(|index| index == its);
        self.memberships.iter_mut().filter(move |m| m.is_joined() && is_its(m.interface.index))
    }
}

#[cfg(test)]
mod tests;
