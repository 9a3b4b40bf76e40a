//! The memberships in the multicast group, one for each chosen interface.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use super::{
    Outbox,
    interfaces::{choose, choose_blindly},
    membership::{Membership, Symptom},
    scan::Scan,
};
use crate::{
    model::{
        Event, Fault, InterfaceAddress, InterfaceSelection, InterfaceSelector, Network,
        NetworkConfig, NodeName, PeerInfo, RecvMeta, Sent, status::MembershipStatus,
    },
    util::Time,
};

/// How many of the affected interfaces a fault lists.
const NAMED_IN_FAULT: usize = 3;

pub(super) struct Multicast {
    target: SocketAddr,
    wanted: InterfaceSelection,
    /// Whether the faults of single interfaces are ignored while another interface or the fallback
    /// works.
    is_lenient: bool,
    /// Whether the system delivers packets of joined groups to our socket.
    hears: bool,
    /// One membership for each chosen interface, the most important first.
    memberships: Vec<Membership>,
    /// The names of the interfaces that have had the route to the group.
    remembered: Vec<String>,
    /// Why the last scan failed, or the interfaces that it didn't find.
    missing: Vec<Fault>,
    /// The index of the interface to which a route of the user's confines the group, if that route
    /// has chosen it.
    confined_to: Option<u32>,
    /// When packets were last dropped unread.
    overrun_at: Time,
}

/// Joining and leaving.
impl Multicast {
    pub(super) fn new(config: &NetworkConfig, hears: bool) -> Self {
        Self {
            target: config.target(),
            wanted: config.multicast_if.clone(),
            is_lenient: !config.warn_interfaces,
            hears,
            memberships: Vec::new(),
            remembered: Vec::new(),
            missing: Vec::new(),
            confined_to: None,
            overrun_at: Time::ZERO,
        }
    }

    /// There is a new socket, which has joined nothing.
    pub(super) fn restart(&mut self) {
        self.memberships.clear();
    }

    /// Returns the interfaces to join on, and notes those that are missing. `name_address` is the
    /// address in our name.
    pub(super) fn choose(
        &mut self,
        scan: &Scan,
        name_address: Option<IpAddr>,
    ) -> Vec<InterfaceAddress> {
        let chosen = choose(
            &self.wanted,
            self.target.ip(),
            scan.addresses(),
            scan.route(),
            name_address,
            &mut self.remembered,
        );
        self.missing = chosen.missing;
        self.confined_to = chosen.confined_to;
        chosen.interfaces
    }

    /// Returns the interfaces to join on when the scan has failed, so that [`choose`](Self::choose)
    /// can't be used. If an `earlier` scan worked, the interfaces that were chosen then are kept.
    pub(super) fn guess(
        &mut self,
        fault: Fault,
        earlier: &Scan,
        network: &mut impl Network,
    ) -> Vec<InterfaceAddress> {
        self.missing = vec![fault];
        if earlier.addresses().is_empty() || self.memberships.is_empty() {
            return choose_blindly(&self.wanted, self.target.ip(), network);
        }
        self.memberships.iter().map(|membership| membership.interface().clone()).collect()
    }

    /// Keeps the memberships on these interfaces, and leaves all others.
    pub(super) fn keep_only(
        &mut self,
        chosen: Vec<InterfaceAddress>,
        scan: &Scan,
        network: &mut impl Network,
        outbox: &mut Outbox,
    ) {
        let mut old = std::mem::take(&mut self.memberships);
        for interface in &chosen {
            // A bridge that is chosen itself has a membership of its own.
            let bridge =
                scan.bridge_of(interface).filter(|it| chosen.iter().all(|by| by.index != it.index));
            let is_same = |old: &Membership| old.interface() == interface && old.bridge() == bridge;
            let membership = match old.iter().position(is_same) {
                Some(index) => old.swap_remove(index),
                None => Membership::new(self.target.ip(), interface.clone(), bridge.cloned()),
            };
            self.memberships.push(membership);
        }
        for mut membership in old {
            outbox.events.extend(membership.leave(network));
        }
    }

    /// Joins wherever we aren't a member yet. `routed` is the index of the interface with the
    /// route.
    pub(super) fn join_all(
        &mut self,
        now: Time,
        routed: Option<u32>,
        network: &mut impl Network,
        outbox: &mut Outbox,
    ) {
        let mut rest = self.memberships.as_mut_slice();
        while let [membership, lesser @ ..] = rest {
            if !membership.is_joined() {
                outbox.events.extend(membership.join(now, network));
                let has_route = Some(membership.interface().index) == routed;
                if has_route && membership.limit_error().is_some() {
                    evict_and_join(now, membership, lesser, network, outbox);
                }
                outbox.wants_burst |= membership.is_joined();
            }
            rest = lesser;
        }
    }

    /// Rejoins on each interface where our own heartbeats don't arrive back, or where connected
    /// peers haven't been heard for `overdue`. Returns whether a join failed.
    pub(super) fn heal(
        &mut self,
        now: Time,
        overdue: Duration,
        is_expected: impl Fn(&NodeName) -> bool,
        network: &mut impl Network,
        outbox: &mut Outbox,
    ) -> bool {
        let mut has_failed = false;
        for membership in &mut self.memberships {
            let Some(symptom) = membership.symptom(now, overdue, self.overrun_at, &is_expected)
            else {
                continue;
            };
            match symptom {
                // A burst of heartbeats shows quickly whether they arrive back after the rejoin.
                Symptom::Deaf => outbox.wants_burst = true,
                Symptom::PeersSilent => {
                    let interface = membership.interface().clone();
                    outbox.events.push(Event::PeersSilent(self.target.ip(), interface));
                }
            }
            outbox.events.extend(membership.rejoin(now, network, symptom));
            has_failed |= !membership.is_joined();
        }
        has_failed
    }
}

/// What is sent and heard.
impl Multicast {
    pub(super) fn sent(&mut self, by: &InterfaceAddress, result: Sent, outbox: &mut Outbox) {
        let Some(membership) = self.memberships.iter_mut().find(|it| it.interface() == by) else {
            return;
        };
        // The present heartbeat isn't counted yet, so this checks the previous one. If that didn't
        // arrive back at our socket, the membership may be lost. A burst of heartbeats settles that
        // within a second, whereas the regular ones would take several gaps.
        if result.is_ok() && self.hears && membership.has_missed_one() {
            outbox.wants_burst = true;
        }
        membership.sent(result);
    }

    /// Notes an *echo*: our own heartbeat has arrived back at our socket.
    pub(super) fn echoed(&mut self, now: Time, meta: &RecvMeta, scan: &Scan) {
        for membership in self.received_by(meta, scan) {
            membership.echoed(now);
        }
    }

    /// The multicast of another node was heard.
    pub(super) fn heard(&mut self, now: Time, meta: &RecvMeta, scan: &Scan, peer: PeerInfo<'_>) {
        // Nodes of this host are heard even if the switch has forgotten us, so they don't show that
        // a membership works.
        if scan.has_address(meta.source.ip()) {
            return;
        }
        for membership in self.received_by(meta, scan) {
            membership.heard(now, peer.node, peer.is_expected);
        }
    }

    /// Packets were dropped unread, and any heartbeat may have been among them.
    pub(super) fn overrun(&mut self, now: Time) {
        self.overrun_at = now;
        for membership in &mut self.memberships {
            membership.reset_missed_echoes();
        }
    }

    /// The memberships by which this packet may have come.
    fn received_by(
        &mut self,
        meta: &RecvMeta,
        scan: &Scan,
    ) -> impl Iterator<Item = &mut Membership> {
        let index = meta.interface.or_else(|| scan.interface_towards(meta.source.ip()));
        self.memberships.iter_mut().filter(move |membership| membership.may_receive_on(index))
    }
}

/// The state of the memberships.
impl Multicast {
    pub(super) fn memberships(&self) -> &[Membership] {
        &self.memberships
    }

    /// What is wrong now. `fallback_works` says whether peers are reached by the fallback.
    pub(super) fn faults(&self, fallback_works: bool) -> Vec<Fault> {
        let mut faults = self.missing.clone();
        let has_a_way = fallback_works || self.memberships.iter().any(Membership::works);
        if self.is_lenient && has_a_way {
            return faults;
        }
        faults.extend(self.route_fault());
        for membership in &self.memberships {
            faults.extend(membership.faults(self.target));
        }
        faults.extend(self.limit_fault());
        faults
    }

    /// Returns the status of each chosen interface, and of each configured one that is missing.
    /// `fallback_on` returns the broadcast address that the fallback is using on an interface, if
    /// any.
    pub(super) fn status(
        &self,
        now: Time,
        fallback_on: impl Fn(&InterfaceAddress) -> Option<IpAddr>,
    ) -> Vec<MembershipStatus> {
        let chosen = self.memberships.iter().map(|membership| {
            let mut faults = membership.faults(self.target);
            if membership.limit_error().is_some() {
                faults.extend(self.limit_fault());
            }
            let broadcast = fallback_on(membership.interface());
            MembershipStatus { faults, broadcast, ..membership.status(now) }
        });
        chosen.chain(self.missing.iter().filter_map(missing_status)).collect()
    }

    /// Names the route as the reason why the node uses an interface that can't send.
    fn route_fault(&self) -> Option<Fault> {
        let index = self.confined_to?;
        let broken =
            self.memberships.iter().find(|it| it.interface().index == index && !it.sends());
        let interface = broken?.interface().clone();
        Some(Fault::RouteUnusable { group: self.target.ip(), interface })
    }

    /// One fault for all interfaces that aren't joined because the system allows no more
    /// memberships.
    fn limit_fault(&self) -> Option<Fault> {
        let error = self.memberships.iter().find_map(Membership::limit_error)?.clone();
        let beyond = self.memberships.iter().filter(|it| it.limit_error().is_some());
        let some = beyond.clone().take(NAMED_IN_FAULT).map(|it| it.interface().clone()).collect();
        Some(Fault::JoinLimit {
            group: self.target.ip(),
            missing: beyond.count(),
            of: self.memberships.len(),
            some,
            error,
        })
    }
}

/// Leaves the least important of the `lesser` memberships, so that the interface with the route can
/// join.
///
/// While that interface was down, another one may have taken the last membership that the system
/// allows.
fn evict_and_join(
    now: Time,
    routed: &mut Membership,
    lesser: &mut [Membership],
    network: &mut impl Network,
    outbox: &mut Outbox,
) {
    if let Some(least) = lesser.iter_mut().rfind(|other| other.is_joined()) {
        outbox.events.extend(least.leave(network));
        outbox.events.extend(routed.join(now, network));
    }
}

fn missing_status(fault: &Fault) -> Option<MembershipStatus> {
    let (name, address) = match fault {
        Fault::InterfaceMissing { wanted: InterfaceSelector::Name(name), .. } => (Some(name), None),
        Fault::InterfaceMissing { wanted: InterfaceSelector::Address(address), .. } => {
            (None, Some(*address))
        }
        Fault::RouteUnusable { interface, .. } => (Some(&interface.name), Some(interface.address)),
        _ => return None,
    };
    let faults = vec![fault.clone()];
    Some(MembershipStatus { name: name.cloned(), address, faults, ..Default::default() })
}
