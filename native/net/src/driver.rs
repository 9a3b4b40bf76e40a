//! The loop: it receives, lets the node act, and sleeps until the next packet or deadline.
//!
//! Each pass through the loop is an *iteration*. A *slice* is one call of [`Driver::serve`], which
//! runs iterations until its time is up and then returns the events.

use std::{io, sync::LazyLock, thread, time::Duration};

use native_gossip_core::{
    Alert, Config, NetworkConfig, Node, NodeName, Now, Received, Report, Time,
    status::{PeerStatus, Status},
};
use rand::rngs::StdRng;

use crate::{
    clock::Clock,
    handle::{Command, Handle},
    poller::Poller,
    sys::{self, Headers, Receiver},
    system_network::SystemNetwork,
};

/// After the loop goes to sleep, it waits at least this long before it reads packets again. Waking
/// up costs more than reading a packet, so this lets it read packets that arrive close together in
/// one go.
///
/// Packets queue up meanwhile, and the smallest buffer that Linux gives a socket holds 100 of them.
/// Waiting as long as 10 ms would save no CPU, because a wake-up by a timer costs two to four times
/// as much as one by a packet.
const COALESCING_TIME: Duration = Duration::from_micros(250);

/// Events end a slice early, but not before it has lasted this long. That way, events that happen
/// together are reported together, which matters because ending a slice and starting the next one
/// costs more than connecting to a peer. The delay also lets a starting node connect before it
/// logs, since logging may have to load a dozen modules.
const EVENT_DELAY: Duration = Duration::from_millis(50);

/// In a large cluster, the delay grows to this much per peer, up to [`REVIEW_INTERVAL`]. Many peers
/// cause many events, and each slice with events ends with a review that visits all peers.
const EVENT_DELAY_PER_PEER: Duration = Duration::from_millis(10);

/// The least time between two calls of [`Driver::review_peers`] that do any work, unless there are
/// events. A review visits every peer, so it shouldn't run after every slice: each query from
/// Elixir ends one.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

/// Identifies this process, so that its nodes recognise each other's heartbeats.
static BEAM: LazyLock<u32> = LazyLock::new(rand::random);

/// What is left in the socket after an iteration.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Backlog {
    None,
    More,
    /// The receive limit is reached.
    Paused,
}

/// A node with its socket, clock and randomness.
pub struct Driver {
    node: Node<StdRng>,
    network: SystemNetwork,
    receiver: Receiver,
    clock: Clock,
    handle: Handle,
    commands: crossbeam_channel::Receiver<Command>,
    /// Reports about connections, held back until the packets that arrived before them have been
    /// read. A peer says goodbye before its connection ends, and the node must see the two in that
    /// order.
    reports: Vec<(NodeName, Report)>,
    review_due: Time,
    /// When the next iteration should begin at the latest.
    iteration_due: Time,
}

impl Driver {
    /// Doesn't touch the network: the first call of [`serve`](Self::serve) opens the socket.
    ///
    /// # Errors
    /// The system has no file descriptors left.
    pub fn new(mut config: Config, network: NetworkConfig) -> io::Result<(Self, Handle)> {
        config.beam_id = Some(*BEAM);
        let poller = Poller::new()?;
        let (handle, commands) = Handle::new(poller.waker());
        let hears_groups = sys::hears_groups(network.if_addr);
        let driver = Self {
            node: Node::new(config, &network, hears_groups, rand::make_rng()),
            network: SystemNetwork::new(network, poller),
            receiver: Receiver::new(),
            clock: Clock::new(),
            handle: handle.clone(),
            commands,
            reports: Vec::new(),
            review_due: Time::ZERO,
            iteration_due: Time::ZERO,
        };
        handle.publish_readiness(driver.node.readiness(driver.clock.now()));
        Ok((driver, handle))
    }

    /// Sets whether this node gets its name from the first node that it connects to.
    pub fn set_dynamic(&mut self, is_dynamic: bool) {
        self.node.set_dynamic(is_dynamic);
    }

    /// Runs the loop for the duration `slice`, and returns the events. It returns earlier if there
    /// are any.
    ///
    /// `identity` is the present name of the node, or `None` if it isn't distributed. With `debug`,
    /// each heartbeat is an event. `announce` is called with each node that the caller should
    /// connect to. The caller should then [report](Command::Report) the outcome.
    ///
    /// # Errors
    /// The system can't wait for packets.
    pub fn serve(
        &mut self,
        identity: Option<NodeName>,
        debug: bool,
        slice: Duration,
        mut announce: impl FnMut(&NodeName),
    ) -> io::Result<Vec<Alert>> {
        let began = self.clock.time();
        let mut ends = began + slice;
        let mut headers = Headers::new();
        self.node.set_identity(self.clock.now(), identity);
        self.node.set_debug(debug);
        // We only learn of interface changes by waiting in the poller. A slice that ends after one
        // iteration never gets to sleep there, so poll once up front.
        self.network.wait(Duration::ZERO)?;
        while !self.handle.is_stopped() {
            let now = self.clock.now();
            if self.obey(now) {
                ends = now.time;
            }
            let backlog = self.iterate(now, &mut headers, &mut announce);
            if self.node.has_events() {
                ends = ends.min(began + self.event_delay());
            }
            let iteration_ended = self.clock.time();
            self.iteration_due = self.node.deadline().min(ends).max(iteration_ended);
            if iteration_ended >= ends {
                break;
            }
            self.sleep(backlog, self.iteration_due)?;
        }
        self.review_peers();
        Ok(self.node.take_alerts())
    }

    pub fn status(&self) -> Status {
        self.node.status(self.clock.now())
    }

    pub fn peers(&self) -> Vec<PeerStatus> {
        self.node.peers(self.clock.now())
    }

    pub fn roll_call(&mut self) -> Vec<(NodeName, Duration)> {
        self.node.roll_call(self.clock.now())
    }

    fn event_delay(&self) -> Duration {
        let peers = self.node.heard_peers().try_into().unwrap_or(u32::MAX);
        EVENT_DELAY_PER_PEER.saturating_mul(peers).clamp(EVENT_DELAY, REVIEW_INTERVAL)
    }

    /// Carries out the commands of other threads. Returns whether one of them ends the slice.
    fn obey(&mut self, now: Now) -> bool {
        let mut ends_slice = false;
        for command in self.commands.try_iter() {
            match command {
                Command::Report(node, report) => self.reports.push((node, report)),
                Command::Seeds(seeds) => self.node.set_seeds(now, seeds),
                Command::Port(port) => self.node.set_port(port),
                Command::Unicast(takes_unicast) => self.node.set_unicast(takes_unicast),
                Command::Drain => self.node.drain(now),
                Command::EndSlice => ends_slice = true,
            }
        }
        ends_slice
    }

    /// Lets the node do what is due, read a batch of packets, take note of connections, and
    /// announce peers.
    fn iterate(
        &mut self,
        now: Now,
        headers: &mut Headers,
        mut announce: impl FnMut(&NodeName),
    ) -> Backlog {
        self.node.woke_late(now.time - self.iteration_due);
        self.node.advance(now, &mut self.network);
        let mut backlog = self.receive(now, headers);
        // Before applying reports, read all waiting packets, because a peer's goodbye may be among
        // them. A flood can't keep us here: `now` doesn't advance, so the receive limit ends this
        // loop after the packets that it allows in 10 ms.
        while backlog == Backlog::More && !self.reports.is_empty() {
            backlog = self.receive(now, headers);
        }
        for (peer, report) in self.reports.drain(..) {
            self.node.report(now, &peer, report);
            publish_place(&self.handle, &self.node, now, peer);
        }
        self.handle.places().set_waiting(self.node.is_waiting(now));
        while let Some(peer) = self.node.next_announcement(now) {
            announce(&peer);
        }
        if backlog != Backlog::More {
            self.node.check_liveness(now, &mut self.network);
        }
        self.handle.publish_counters(self.node.counters());
        backlog
    }

    fn receive(&mut self, now: Now, headers: &mut Headers) -> Backlog {
        if self.node.is_open() && !self.node.begin_receive(now) {
            return Backlog::Paused;
        }
        match self.network.receive(&mut self.receiver, headers, self.node.receive_budget()) {
            Ok(has_more) => {
                for (meta, datagram) in self.receiver.take_datagrams() {
                    let received = self.node.receive(now, &mut self.network, &meta, datagram);
                    if let Some(Received::Peer(heartbeat) | Received::Copy(heartbeat)) = received {
                        publish_place(&self.handle, &self.node, now, heartbeat.node);
                    }
                }
                if has_more { Backlog::More } else { Backlog::None }
            }
            Err(error) => {
                self.node.receive_failed(now, &mut self.network, error);
                Backlog::None
            }
        }
    }

    /// Sleeps until the deadline, or until something happens.
    fn sleep(&mut self, backlog: Backlog, deadline: Time) -> io::Result<()> {
        let (at_least, at_most) = match backlog {
            Backlog::None => (deadline.min(self.clock.time() + COALESCING_TIME), deadline),
            // More packets are waiting, so don't sleep. Only poll for interface changes.
            Backlog::More => (Time::ZERO, Time::ZERO),
            // The receive limit is reached, so arriving packets must not wake us. Commands then
            // can't either, but the pause is so short that they can wait.
            Backlog::Paused => (deadline, deadline),
        };
        self.network.wait(self.clock.until(at_most))?;
        thread::sleep(self.clock.until(at_least));
        Ok(())
    }

    /// Updates what other threads can read about the peers: it recounts how they sign their
    /// heartbeats, and withdraws the addresses of those that have fallen silent.
    fn review_peers(&mut self) {
        let now = self.clock.now();
        if self.node.has_events() || now.time >= self.review_due {
            self.handle.publish_readiness(self.node.readiness(now));
            self.handle.places().keep_only(|peer| self.node.place(now, peer.as_str()).is_some());
            self.review_due = now.time + REVIEW_INTERVAL;
        }
    }
}

fn publish_place(handle: &Handle, node: &Node<StdRng>, now: Now, peer: NodeName) {
    let place = node.place(now, peer.as_str());
    handle.places().set(peer, place);
}
