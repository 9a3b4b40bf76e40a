//! Machines in one subnet, between which multicast, broadcast and connections may each pass or not.

use std::{collections::BTreeSet, time::Duration};

use native_gossip_core::{NodeName, Report};

use super::{
    GROUP, Plan,
    machine::{Machine, at, ip, name},
    millis, required, secs,
};

/// Whether something passes between two hosts.
pub(crate) type Filter = fn(usize, usize) -> bool;

pub(crate) const ALL: Filter = |_, _| true;

pub(crate) struct Member {
    /// The last byte of its address.
    host: usize,
    pub(crate) name: NodeName,
    pub(crate) machine: Machine,
}

pub(crate) struct Subnet {
    pub(crate) members: Vec<Member>,
    /// Which member is connected to which name.
    pub(crate) connected: BTreeSet<(usize, NodeName)>,
    pub(crate) multicast: Filter,
    pub(crate) broadcast: Filter,
    pub(crate) tcp: Filter,
}

impl Subnet {
    pub(crate) fn new() -> Self {
        let connected = BTreeSet::new();
        Self { members: Vec::new(), connected, multicast: ALL, broadcast: ALL, tcp: ALL }
    }

    /// Starts a node with the defaults of the child.
    pub(crate) fn start(&mut self, host: usize, node: &str) {
        let seed = format!("m{}@{host}", self.members.len());
        let mut machine =
            Machine::with(&seed, required(), &[(2, &address(host))], &Plan::child().network);
        machine.now = self.members.first().map_or(secs(0), |first| first.machine.now);
        machine.node.set_identity(at(machine.now), Some(name(node)));
        self.members.push(Member { host, name: name(node), machine });
    }

    pub(crate) fn pass(&mut self, time: Duration) {
        for _ in 0..time.as_millis() {
            for n in 0..self.members.len() {
                self.send(n);
                self.dial(n);
            }
        }
    }

    fn send(&mut self, n: usize) {
        let from = self.members[n].host;
        for packet in self.members[n].machine.pass(millis(1)) {
            let passes = if packet.to.ip() == GROUP { self.multicast } else { self.broadcast };
            for to in self.members.iter_mut().filter(|to| passes(from, to.host)) {
                to.machine.hear(&address(from), packet.to.ip(), &packet.bytes);
            }
        }
    }

    fn dial(&mut self, n: usize) {
        let now = at(self.members[n].machine.now);
        while let Some(peer) = self.members[n].machine.node.next_announcement(now) {
            match self.reach(n, &peer) {
                Some(other) => {
                    self.report(other, self.members[n].name.clone(), Report::Connected);
                    self.report(n, peer, Report::Connected);
                }
                None => self.report(n, peer, Report::Unreachable),
            }
        }
    }

    /// The member that another one reaches under this name: on its own host, or where it is heard.
    fn reach(&self, n: usize, peer: &NodeName) -> Option<usize> {
        let dialler = &self.members[n];
        let heard_at = dialler.machine.dials(peer.as_str());
        self.members.iter().position(|other| {
            let is_there = other.host == dialler.host || heard_at == Some(ip(&address(other.host)));
            other.name == *peer && is_there && (self.tcp)(dialler.host, other.host)
        })
    }

    pub(crate) fn report(&mut self, n: usize, peer: NodeName, report: Report) {
        let machine = &mut self.members[n].machine;
        machine.node.report(at(machine.now), &peer, report);
        match report {
            Report::Connected => self.connected.insert((n, peer)),
            _ => self.connected.remove(&(n, peer)),
        };
    }
}

fn address(host: usize) -> String {
    format!("10.0.0.{host}")
}
