//! The loop: it receives, lets the node act, and sleeps until the next packet or deadline.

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

/// The least time between going to sleep and reading packets. Waking up costs more than reading a
/// packet, so those that arrive close together are read together. The smallest buffer that Linux
/// gives a socket holds 100 packets. Waiting 10 ms saves no CPU: a wake-up by a timer costs two to
/// four times as much as one by a packet.
const COALESCING_TIME: Duration = Duration::from_micros(250);

/// A slice with events lasts this long, so that events that happen together are reported together:
/// ending a slice and starting the next one costs more than connecting to a peer. It also lets a
/// node that starts connect before it logs, which may have to load a dozen modules.
const EVENT_DELAY: Duration = Duration::from_millis(50);

/// Each such slice ends with a review of all peers, and many peers cause many events. So it lasts
/// at least this long for each one, up to [`REVIEW_INTERVAL`].
const EVENT_DELAY_PER_PEER: Duration = Duration::from_millis(10);

/// A review visits every peer, and each question ends a slice. So it is this rare, unless there are
/// events.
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
    /// These take effect after the packets that came before them: a goodbye precedes the end of its
    /// connection.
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

    /// Works for `slice`, or less if there are events, which it returns.
    ///
    /// `identity` is the present name of the node, `None` if it isn't alive. With `debug`, each
    /// heartbeat is an event. `announce` gets each node that should be connected to, and whose
    /// outcome should be [reported](Command::Report).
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
        // Only the poller reports interface changes, and a slice that ends after one iteration
        // never sleeps in it.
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
        // A goodbye may wait behind this batch. `now` stands still here, so under a flood, the
        // receive limit ends the loop after the packets that it allows in 10 ms.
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
            // This only looks for interface changes.
            Backlog::More => (Time::ZERO, Time::ZERO),
            // Packets may not end a pause, which is so short that commands can wait for its end,
            // too.
            Backlog::Paused => (deadline, deadline),
        };
        self.network.wait(self.clock.until(at_most))?;
        thread::sleep(self.clock.until(at_least));
        Ok(())
    }

    /// Counts the readiness, and withdraws the places of peers that have fallen silent.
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
