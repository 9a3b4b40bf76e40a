//! A whole node: the protocol, its socket, its group and its seeds, without any I/O.

mod status;

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use rand_core::CryptoRng;

use crate::{
    Config, Counters, Engine, Event, Network, NetworkConfig, NodeName, Now, Received, RecvMeta,
    Refusal, Report, Time,
    alerts::Alerts,
    backoff::Backoff,
    budget::ReceiveLimit,
    event::{Component, Fault, SocketStep, SystemError},
    group::Group,
    packet::{MAX_ECHOES, addresses},
    seeds::Seeds,
    status::Readiness,
};

/// At least this long must no peer be heard before the group is rejoined: networks have hiccups.
const SHORTEST_SILENCE: Duration = Duration::from_secs(10);

/// Pauses before a socket that failed is opened again. The longest is short, since people try things and look.
const REOPEN: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(4));

/// The state machine that a driver runs. Time must not run backwards from call to call.
///
/// The driver calls [`advance`](Self::advance) whenever the [`deadline`](Self::deadline) has come, receives while it
/// [may](Self::begin_receive), connects to [announced](Self::next_announcement) peers, and calls
/// [`check_liveness`](Self::check_liveness) when there is nothing left to receive.
pub struct Node<R> {
    engine: Engine<R>,
    /// The address to bind.
    address: SocketAddr,
    /// The group, or the broadcast address.
    target: SocketAddr,
    is_open: bool,
    reopen: Backoff,
    group: Group,
    /// Whether the user chose only the loopback.
    is_on_loopback: bool,
    seeds: Seeds,
    /// Hosts that have us as a seed, and need our next heartbeat to prove that theirs are new.
    unproven_callers: Vec<IpAddr>,
    limit: ReceiveLimit,
    alerts: Alerts,
    send_failures: u64,
    /// When one of our own heartbeats last returned.
    echoed_at: Option<Time>,
}

impl<R: CryptoRng> Node<R> {
    /// `hears_groups` says whether the system delivers packets of joined groups to a socket that is bound to `if_addr`.
    /// `rng` must be unpredictable to strangers.
    pub fn new(config: Config, network: &NetworkConfig, hears_groups: bool, rng: R) -> Self {
        Self {
            engine: Engine::new(config, rng),
            address: network.bind_address(),
            target: network.target(),
            is_open: false,
            reopen: REOPEN,
            group: Group::new(network, hears_groups),
            is_on_loopback: network.multicast_if.is_loopback() && !network.broadcast_only,
            seeds: Seeds::default(),
            unproven_callers: Vec::new(),
            limit: ReceiveLimit::new(network.receive_limit),
            alerts: Alerts::default(),
            send_failures: 0,
            echoed_at: None,
        }
    }

    /// Sets the name of this node; `None` while it has none.
    pub fn set_identity(&mut self, now: Now, identity: Option<NodeName>) {
        if identity.is_none() {
            self.seeds.stop();
        }
        self.group.set_named(now.time, identity.as_ref().and_then(NodeName::address));
        self.engine.set_identity(now.time, identity);
    }

    /// Sets whether this node gets its name from the first node that it connects to (`--name undefined`).
    pub fn set_dynamic(&mut self, is_dynamic: bool) {
        self.engine.set_dynamic(is_dynamic);
    }

    /// With `debug`, each heartbeat is an event.
    pub fn set_debug(&mut self, debug: bool) {
        self.alerts.set_debug(debug);
    }

    /// Replaces the addresses that heartbeats are sent to besides the group.
    pub fn set_seeds(&mut self, now: Now, seeds: Vec<SocketAddr>) {
        if self.seeds.replace(&seeds, &mut self.alerts) {
            self.engine.burst(now.time);
        }
    }

    /// Stops for good: announces it in a last burst, then sends nothing and connects to no node.
    pub fn drain(&mut self, now: Now) {
        self.seeds.stop();
        self.engine.drain(now.time);
    }

    /// Takes note of a connection that began, failed or ended.
    pub fn report(&mut self, now: Now, node: &NodeName, report: Report) {
        let was_up = self.engine.peers.is_up(node);
        self.engine.report(now.time, node, report);
        if !was_up && self.engine.peers.is_up(node) && self.engine.peers.is_outside_group(node) {
            self.engine.greet(now.time);
        }
        self.log_events(now.time);
    }

    /// Returns the next peer to connect to now. Each must be [reported](Self::report) on.
    pub fn next_announcement(&mut self, now: Now) -> Option<NodeName> {
        self.engine.next_announcement(now.time)
    }

    /// Does what is due: opens the socket, scans the interfaces, sends.
    pub fn advance(&mut self, now: Now, network: &mut impl Network) {
        self.alerts.log_lasting(now.time);
        self.open(now.time, network);
        if !self.is_open {
            return;
        }
        if self.group.reconcile(now.time, network, &mut self.alerts) {
            self.engine.addresses = addresses::write(self.group.sources());
        }
        self.burst_if_wanted(now.time);
        self.send(now, network);
        self.burst_if_wanted(now.time);
    }

    /// Whether there is a socket to receive from.
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// Says whether datagrams may be received now. If not, the receive limit is reached until the
    /// [`deadline`](Self::deadline).
    pub fn begin_receive(&mut self, now: Now) -> bool {
        self.limit.begin_receive(now.time)
    }

    /// How many datagrams may be received before [`begin_receive`](Self::begin_receive) has to be called again.
    pub fn receive_budget(&self) -> usize {
        self.limit.left()
    }

    /// Judges a datagram. `None` if it was sent to another group: Linux before 4.20 delivers those of IPv6 to every socket
    /// with the same port. Also if it comes from another host, although we only look for nodes on this one.
    pub fn receive(
        &mut self,
        now: Now,
        network: &mut impl Network,
        meta: &RecvMeta,
        datagram: &[u8],
    ) -> Option<Received> {
        if self.limit.received(now.time) {
            self.group.overrun(now.time);
        }
        if meta.destination.is_some_and(|to| to.is_multicast() && to != self.target.ip()) {
            return None;
        }
        let (source, scan) = (meta.source.ip(), &self.group.scan);
        let is_local = || source.is_loopback() || scan.has_address(source);
        if self.is_on_loopback && self.seeds.is_empty() && !is_local() {
            return None;
        }
        let is_own_host =
            || is_local() || self.seeds.has_sent(datagram) || network.is_own_address(meta.source);
        let received = self.engine.receive_from(now, source, datagram, is_own_host);
        self.log_events(now.time);
        let interface = || self.group.scan.interface_name(meta.interface);
        let is_to_seed = self.is_to_seed(meta);
        match &received {
            Received::Peer(heartbeat) | Received::Copy(heartbeat) => {
                let node = &heartbeat.node;
                self.engine.peers.note_path(now.time, node, meta, is_to_seed);
                self.alerts.debug(|| Event::HeartbeatReceived {
                    node: node.clone(),
                    source: meta.source,
                    interface: interface(),
                    loss: self.engine.peers.loss(node),
                });
                self.group.heard(now.time, node, |node| self.engine.peers.is_expected(node), meta);
            }
            Received::Echo => {
                self.echoed_at = Some(now.time);
                self.group.echoed(now.time, meta, &mut self.alerts);
            }
            Received::Refused(cause) => {
                let is_alone = self.engine.peers.alive() == 0;
                self.alerts.refused(now.time, *cause, meta, is_alone, interface);
                if *cause == Refusal::Stale
                    && is_to_seed
                    && self.unproven_callers.len() < MAX_ECHOES
                {
                    self.unproven_callers.push(source);
                }
            }
        }
        Some(received)
    }

    /// The socket can't receive any more. It is opened again after a pause.
    pub fn receive_failed(&mut self, now: Now, network: &mut impl Network, error: SystemError) {
        network.close();
        self.fail(now.time, SocketStep::Receive, error);
    }

    /// Rejoins the group on interfaces that seem deaf. Call it when there is nothing left to receive.
    pub fn check_liveness(&mut self, now: Now, network: &mut impl Network) {
        if !self.is_open || self.limit.is_paused(now.time) {
            return;
        }
        self.limit.note_empty_queue();
        let silence = (self.engine.pace.longest_gap() * 5 / 2).max(SHORTEST_SILENCE);
        let is_expected = |node: &NodeName| self.engine.peers.is_expected(node);
        self.group.heal(now.time, network, &mut self.alerts, silence, is_expected);
        self.burst_if_wanted(now.time);
    }

    /// When there is something to do, if nothing happens before.
    pub fn deadline(&self) -> Option<Time> {
        let announcement = self.engine.announcement_deadline();
        let deadlines = if self.is_open {
            let heartbeat = self.seeds.deadline().or(self.engine.deadline());
            [heartbeat, announcement, Some(self.group.deadline()), self.limit.deadline()]
        } else {
            [Some(self.reopen.next()), announcement, None, None]
        };
        deadlines.into_iter().flatten().min()
    }

    pub fn has_events(&self) -> bool {
        !self.alerts.is_empty()
    }

    /// Returns the events since the last call.
    pub fn take_events(&mut self) -> Vec<Event> {
        self.alerts.take()
    }

    pub fn counters(&self) -> Counters {
        self.engine.counters
    }

    /// Counts the peers that sign, by their secrets.
    pub fn readiness(&self, now: Now) -> Readiness {
        self.engine.peers.readiness(now.time, self.engine.keyring.len())
    }

    /// Anyone can forge the heartbeats that cause these events, except for connections and what follows from them.
    fn log_events(&mut self, now: Time) {
        for event in self.engine.take_events() {
            match event {
                Event::PeerConnected(_) | Event::PeerDisconnected { .. } | Event::ProbeDue(_) => {
                    self.alerts.push(event)
                }
                _ => self.alerts.push_forgeable(now, event),
            }
        }
    }

    fn open(&mut self, now: Time, network: &mut impl Network) {
        if self.is_open || !self.reopen.is_due(now) {
            return;
        }
        match network.open() {
            Ok(()) => {
                self.is_open = true;
                self.limit.reset();
                self.group.restart(now);
                self.alerts.clear(now, &Component::Socket);
                self.engine.burst(now);
            }
            Err((step, error)) => self.fail(now, step, error),
        }
    }

    fn fail(&mut self, now: Time, step: SocketStep, error: SystemError) {
        self.is_open = false;
        self.reopen.failed(now);
        self.alerts.raise(now, Fault::Socket { step, address: self.address, error });
    }

    fn burst_if_wanted(&mut self, now: Time) {
        if std::mem::take(&mut self.group.wants_burst) {
            self.engine.burst(now);
        }
    }

    /// Whether a packet was sent to us as a seed. If the system doesn't say, the random port of such packets does.
    fn is_to_seed(&self, meta: &RecvMeta) -> bool {
        let by_port = meta.source.port() != self.target.port();
        meta.destination.map_or(by_port, |to| to != self.target.ip())
    }

    fn send(&mut self, now: Now, network: &mut impl Network) {
        // A heartbeat waits until all seeds have the last one.
        if self.seeds.deadline().is_none()
            && let Some(mut packet) = self.engine.heartbeat(now)
        {
            self.log_events(now.time);
            self.send_failures += self.group.send(now.time, network, &mut self.alerts, &packet);
            self.alerts.debug(|| Event::HeartbeatSent);
            self.engine.mark(&mut packet);
            self.seeds.enqueue(now.time, network, &mut self.alerts, packet);
            let callers = self.engine.peers.callers(now.time, self.engine.pace.recent());
            let callers = callers.chain(self.unproven_callers.drain(..));
            // On this host, our port leads back to us.
            let remote =
                callers.filter(|host| !host.is_loopback() && !self.group.scan.has_address(*host));
            self.seeds.add_callers(remote, self.target.port());
        }
        self.send_failures += self.seeds.send(now.time, network);
    }
}

#[cfg(test)]
mod tests;
