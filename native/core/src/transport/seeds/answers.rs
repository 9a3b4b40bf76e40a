//! Tracks which seeds answer. A firewall that drops our packets causes no error, so the only sign
//! of it is that the seed stays silent.
//!
//! A spare seed may be switched off on purpose, so silence is only a fault on a node that has no
//! peer.

use std::{net::IpAddr, time::Duration};

use super::{FAULT_AFTER, Seed, Seeds};
use crate::{
    model::{Event, Fault},
    util::Time,
};

/// How many of the silent seeds the fault lists.
const NAMED_IN_FAULT: usize = 6;

/// What has come back from one seed.
#[derive(Default)]
pub(super) struct Answer {
    /// When we sent the oldest heartbeat that is still unanswered. Any packet from the seed counts
    /// as an answer.
    awaited_since: Option<Time>,
    /// Any packet has ever come back.
    has_come: bool,
    /// When a heartbeat from there was last accepted.
    heard_at: Option<Time>,
    /// That heartbeat was a goodbye.
    has_left: bool,
}

/// What decides, for all seeds together, whether silence is a fault.
#[derive(Default)]
pub(super) struct Alarm {
    alone_since: Option<Time>,
    /// One of our own heartbeats has arrived back from an address that isn't a seed. So one of the
    /// seeds leads to this node through NAT.
    is_echo_by_nat: bool,
    /// The fault that was raised, and not cleared yet.
    fault: Option<Fault>,
}

impl Answer {
    pub(super) fn sent(&mut self, now: Time) {
        self.awaited_since.get_or_insert(now);
    }

    /// Notes that a packet came from the seed. A refused packet counts too: the refusal is reported
    /// with its cause, which helps the user more than a report of silence would.
    pub(super) fn came(&mut self) {
        self.awaited_since = None;
        self.has_come = true;
    }

    /// Whether the seed has left us without an answer for `grace`. A seed that has answered before
    /// may just be between two heartbeats, so it always gets the full [`FAULT_AFTER`].
    fn is_overdue(&self, now: Time, grace: Duration) -> bool {
        let grace = if self.has_come { FAULT_AFTER } else { grace };
        self.awaited_since.is_some_and(|since| now >= since + grace)
    }
}

impl Seeds {
    /// Notes a packet from this host that isn't an accepted heartbeat of a peer: it was refused, or
    /// it is our own.
    pub(in crate::transport) fn answered(&mut self, host: IpAddr) {
        for seed in self.seeds.iter_mut().filter(|seed| seed.address.ip() == host) {
            seed.answer.came();
        }
    }

    /// A peer was heard. `broadcast` is the broadcast address of its host, if we share its subnet.
    pub(in crate::transport) fn heard(
        &mut self,
        now: Time,
        host: IpAddr,
        broadcast: Option<IpAddr>,
        is_leaving: bool,
    ) {
        for seed in self.seeds.iter_mut().filter(|seed| seed.reaches(host, broadcast)) {
            seed.answer = Answer {
                awaited_since: None,
                has_come: true,
                heard_at: Some(now),
                has_left: is_leaving,
            };
        }
    }

    /// A heartbeat that we sent to a seed has come back from this address.
    pub(in crate::transport) fn echoed(&mut self, source: IpAddr) {
        self.answered(source);
        self.alarm.is_echo_by_nat |= !self.has(source);
    }

    /// The seeds at which a peer was heard within this time, and hasn't left since.
    pub(in crate::transport) fn heard_within(&self, now: Time, time: Duration) -> Vec<IpAddr> {
        let is_heard = |answer: &Answer| answer.heard_at.is_some_and(|at| now - at <= time);
        let heard =
            self.seeds.iter().filter(|seed| is_heard(&seed.answer) && !seed.answer.has_left);
        heard.map(|seed| seed.address.ip()).collect()
    }

    /// Returns an event if the fault is raised, changed or cleared. `is_ours` says whether an
    /// address leads to this host.
    pub(in crate::transport) fn check_silence(
        &mut self,
        now: Time,
        is_alone: bool,
        is_ours: impl Fn(IpAddr) -> bool,
    ) -> Option<Event> {
        self.alarm.alone_since = is_alone.then(|| self.alarm.alone_since.unwrap_or(now));
        let present = self.silence_fault(now, FAULT_AFTER, is_ours);
        super::change_of(&mut self.alarm.fault, present)
    }

    pub(super) fn silence_fault(
        &self,
        now: Time,
        grace: Duration,
        is_ours: impl Fn(IpAddr) -> bool,
    ) -> Option<Fault> {
        if self.alarm.alone_since.is_none_or(|since| now < since + grace) {
            return None;
        }
        let with_own_fault = self.seeds_of_failing_entries();
        let is_silent = |(index, seed): &(usize, &Seed)| {
            seed.answer.is_overdue(now, grace)
                && !is_ours(seed.address.ip())
                && with_own_fault.iter().all(|failing| failing.address != seed.address)
                // DNS still lists a pod for a while after it has shut down. So ignore a seed that
                // said goodbye, if its host name has other addresses.
                && !(seed.answer.has_left && self.shares_its_name(*index))
        };
        let silent: Vec<_> = self.seeds.iter().enumerate().filter(is_silent).collect();

        // If our own heartbeat came back through NAT, one of the seeds is this node, and we can't
        // tell which. That seed looks silent, so it takes a second one to raise the fault.
        let is_among_them =
            self.alarm.is_echo_by_nat && !self.seeds.iter().any(|seed| is_ours(seed.address.ip()));
        (silent.len() > usize::from(is_among_them)).then(|| Fault::SeedsSilent {
            some: silent.iter().take(NAMED_IN_FAULT).map(|(_, seed)| seed.address).collect(),
        })
    }

    fn shares_its_name(&self, index: usize) -> bool {
        self.entries.iter().any(|indices| indices.len() > 1 && indices.contains(&index))
    }
}
