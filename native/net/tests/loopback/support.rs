//! A driver on a thread of its own, and what it reports.

use std::{
    net::{Ipv4Addr, UdpSocket},
    sync::mpsc::{Receiver, channel},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use native_gossip_core::{
    Config, Counters, Event, Fault, InterfaceSelection, InterfaceSelector, NetworkConfig, NodeName,
    Refusal, Secret,
};
use native_gossip_net::{Driver, Handle};

use crate::test_support::{DEADLINE, flush_loopback, free_port};

/// Whether the system reports by which interface a datagram came.
const TELLS_INTERFACES: bool = cfg!(all(target_os = "linux", not(feature = "portable")));

#[derive(Debug, PartialEq)]
pub(crate) enum Told {
    Peer(String),
    Connected(String),
    Disconnected,
    Sent,
    Heard(String),
    Refused(Refusal, u64),
    Raised(Fault),
    Cleared(Fault),
    Joined,
}

impl From<Event> for Told {
    fn from(event: Event) -> Self {
        match event {
            Event::HeartbeatSent => Self::Sent,
            Event::HeartbeatReceived { node, source, interface, .. } => {
                assert_eq!(source.ip(), Ipv4Addr::LOCALHOST);
                assert_eq!(interface.as_deref(), TELLS_INTERFACES.then(loopback).as_deref());
                Self::Heard(node.to_string())
            }
            Event::PacketsRefused { cause, packets, source, .. } => {
                assert_eq!(source.ip(), Ipv4Addr::LOCALHOST);
                Self::Refused(cause, packets)
            }
            Event::FaultRaised(fault) => Self::Raised(fault),
            Event::FaultCleared(fault) => Self::Cleared(fault),
            Event::PeerConnected(node) => Self::Connected(node.to_string()),
            Event::PeerDisconnected { .. } => Self::Disconnected,
            Event::GroupJoined(_, interface) => {
                assert!(interface.address.is_loopback());
                Self::Joined
            }
            other => unreachable!("{other:?}"),
        }
    }
}

/// A driver that is served until it is dropped.
pub(crate) struct Node {
    pub(crate) handle: Handle,
    pub(crate) told: Receiver<Told>,
    thread: Option<JoinHandle<()>>,
}

impl Node {
    pub(crate) fn start(
        name: &str,
        net: &NetworkConfig,
        secret: Option<&str>,
        debug: bool,
    ) -> Self {
        let engine = Config {
            secrets: secret.map(|secret| Secret(secret.into())).into_iter().collect(),
            ..Config::default()
        };
        Self::start_with(engine, name, net, debug)
    }

    pub(crate) fn start_with(engine: Config, name: &str, net: &NetworkConfig, debug: bool) -> Self {
        let (mut driver, handle) = Driver::new(engine, net.clone()).expect("a poller");
        let identity = NodeName::parse(name).expect("a node name");
        let (sender, told) = channel();
        let is_served = handle.clone();
        let thread = thread::spawn(move || {
            let slice = Duration::from_millis(100);
            let announce = |node: &NodeName| drop(sender.send(Told::Peer(node.to_string())));
            while !is_served.is_stopped() {
                let events = driver.serve(Some(identity.clone()), debug, slice, announce);
                for alert in events.expect("the poller works") {
                    let _ = sender.send(alert.event.into());
                }
            }
        });
        Self { handle, told, thread: Some(thread) }
    }

    /// Waits until this was told, and returns all that was told before.
    pub(crate) fn wait_for(&self, wanted: &Told) -> Vec<Told> {
        let deadline = Instant::now() + DEADLINE;
        let mut before = Vec::new();
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.told.recv_timeout(left) {
                Ok(told) if told == *wanted => return before,
                Ok(told) => before.push(told),
                Err(error) => unreachable!("{error}: {wanted:?} was not told, but {before:?}"),
            }
        }
    }

    pub(crate) fn wait_for_fault(&self) -> Fault {
        match self.told.recv_timeout(DEADLINE) {
            Ok(Told::Raised(fault)) => fault,
            other => unreachable!("{other:?} instead of a fault"),
        }
    }

    pub(crate) fn wait_for_echo(&self) {
        wait_until(&self.handle, |counters| counters.echoed > 0);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.handle.stop();
        let ended = self.thread.take().map(JoinHandle::join);
        assert!(thread::panicking() || matches!(ended, Some(Ok(()))), "the driver panicked");
    }
}

pub(crate) fn peer(name: &str) -> Told {
    Told::Peer(name.into())
}

/// Waits until the counters of a driver on another thread meet a condition.
#[track_caller]
pub(crate) fn wait_until(handle: &Handle, condition: impl Fn(&Counters) -> bool) {
    let deadline = Instant::now() + DEADLINE;
    while !condition(&handle.counters()) {
        assert!(Instant::now() < deadline, "{:?}", handle.counters());
        thread::sleep(Duration::from_millis(1));
    }
}

/// Sends a datagram and waits for its arrival, so that a flood doesn't overflow the queue that all
/// tests share.
pub(crate) fn deliver(datagram: &[u8], net: &NetworkConfig) {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a socket");
    socket.send_to(datagram, (Ipv4Addr::LOCALHOST, net.port)).expect("sent");
    flush_loopback();
}

pub(crate) fn multicast() -> NetworkConfig {
    NetworkConfig {
        port: free_port(),
        multicast_if: by_address(Ipv4Addr::LOCALHOST),
        ..NetworkConfig::default()
    }
}

pub(crate) fn by_address(address: Ipv4Addr) -> InterfaceSelection {
    InterfaceSelection::Listed(vec![InterfaceSelector::Address(address.into())])
}

/// `None` unless the loopback is Linux's. Others have no broadcast address.
pub(crate) fn broadcast() -> Option<NetworkConfig> {
    (loopback() == "lo").then(|| NetworkConfig {
        multicast_if: InterfaceSelection::Routed,
        multicast_addr: Ipv4Addr::new(127, 255, 255, 255).into(),
        broadcast_only: true,
        ..multicast()
    })
}

/// The name of the loopback interface.
fn loopback() -> String {
    let interfaces = if_addrs::get_if_addrs().expect("a list");
    interfaces.into_iter().find(|found| found.is_loopback()).expect("a loopback").name
}
