//! The loop: it receives, lets the node act, and sleeps until the next packet or deadline.

use std::{io, sync::LazyLock, thread, time::Duration};

use native_gossip_core::{
    Config, Event, NetworkConfig, Node, NodeName, Now, Time,
    packet::addresses::Dialable,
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

/// The least time between going to sleep and reading packets. Waking up costs more than reading a packet, so those that
/// arrive close together are read together. The smallest buffer that Linux gives a socket holds 100 packets.
/// Waiting 10 ms saves no CPU: a wake-up by a timer costs two to four times as much as one by a packet.
const COALESCING_TIME: Duration = Duration::from_micros(250);

/// A slice with events lasts this long, so that events that happen together are reported together: ending a slice and
/// starting the next one costs more than connecting to a peer. It also lets a node that starts connect before it logs,
/// which may have to load a dozen modules.
const EVENT_DELAY: Duration = Duration::from_millis(50);

/// Counting the readiness visits every peer, and each question ends a slice. So it is this rare, unless there are events.
const READINESS_INTERVAL: Duration = Duration::from_secs(1);

/// Identifies this process, so that its nodes recognise each other's heartbeats.
static BEAM: LazyLock<u32> = LazyLock::new(rand::random);

/// A node with its socket, clock and randomness.
pub struct Driver {
    node: Node<StdRng>,
    network: SystemNetwork,
    receiver: Receiver,
    clock: Clock,
    handle: Handle,
    commands: crossbeam_channel::Receiver<Command>,
    readiness_due: Time,
}

impl Driver {
    /// Doesn't touch the network: the first call of [`serve`](Self::serve) opens the socket.
    ///
    /// # Errors
    /// The system has no file descriptors left.
    pub fn new(mut config: Config, network: NetworkConfig) -> io::Result<(Self, Handle)> {
        config.beam = Some(*BEAM);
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
            readiness_due: Time::ZERO,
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
    /// `identity` is the present name of the node, `None` if it isn't alive. With `debug`, each heartbeat is an event.
    /// `announce` gets each node that should be connected to, and whose outcome should be [reported](Command::Report).
    ///
    /// # Errors
    /// The system can't wait for packets.
    pub fn serve(
        &mut self,
        identity: Option<NodeName>,
        debug: bool,
        slice: Duration,
        mut announce: impl FnMut(&NodeName),
    ) -> io::Result<Vec<Event>> {
        let began = self.clock.time();
        let mut ends = began + slice;
        let mut headers = Headers::new();
        self.node.set_identity(self.clock.now(), identity);
        self.node.set_debug(debug);
        while !self.handle.is_stopped() {
            let now = self.clock.now();
            for command in self.commands.try_iter() {
                match command {
                    Command::Report(node, report) => self.node.report(now, &node, report),
                    Command::Seeds(seeds) => self.node.set_seeds(now, seeds),
                    Command::Drain => self.node.drain(now),
                    Command::EndSlice => ends = now.time,
                }
            }
            self.node.advance(now, &mut self.network);
            let is_paused = self.node.is_open() && !self.node.begin_receive(now);
            let has_more = !is_paused && self.receive(now, &mut headers);
            while let Some(node) = self.node.next_announcement(now) {
                announce(&node);
            }
            if !has_more {
                self.node.check_liveness(now, &mut self.network);
            }
            self.handle.publish_counters(self.node.counters());

            if self.node.has_events() {
                ends = ends.min(began + EVENT_DELAY);
            }
            if self.clock.time() >= ends {
                break;
            }
            let deadline = self.node.deadline().unwrap_or(ends).min(ends);
            // While there are more packets, this only looks for interface changes.
            self.sleep(if has_more { Time::ZERO } else { deadline }, is_paused)?;
        }
        let now = self.clock.now();
        if self.node.has_events() || now.time >= self.readiness_due {
            self.handle.publish_readiness(self.node.readiness(now));
            self.readiness_due = now.time + READINESS_INTERVAL;
        }
        Ok(self.node.take_events())
    }

    pub fn status(&self) -> Status {
        self.node.status(self.clock.now())
    }

    pub fn peers(&self) -> Vec<PeerStatus> {
        self.node.peers(self.clock.now())
    }

    pub fn dialable(&self, name: &str) -> Option<Dialable> {
        self.node.dialable(name)
    }

    /// Receives a batch of packets. Returns whether there may be more.
    fn receive(&mut self, now: Now, headers: &mut Headers) -> bool {
        match self.network.receive(&mut self.receiver, headers, self.node.receive_budget()) {
            Ok(has_more) => {
                for (meta, datagram) in self.receiver.datagrams() {
                    self.node.receive(now, &mut self.network, meta, datagram);
                }
                has_more
            }
            Err(error) => {
                self.node.receive_failed(now, &mut self.network, error);
                false
            }
        }
    }

    /// Sleeps until then, or until something happens. While receiving is paused, packets may not end the sleep early, and
    /// a pause is so short that commands can wait for its end, too.
    fn sleep(&mut self, until: Time, is_paused: bool) -> io::Result<()> {
        let earliest =
            if is_paused { until } else { until.min(self.clock.time() + COALESCING_TIME) };
        self.network.wait(self.clock.until(until))?;
        thread::sleep(self.clock.until(earliest));
        Ok(())
    }
}
