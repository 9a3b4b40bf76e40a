//! What tests with sockets can't take for granted: that a port stays free, and that a datagram has
//! arrived.

use std::{
    mem,
    net::{Ipv4Addr, TcpListener, UdpSocket},
    ops::Range,
    time::Duration,
};

/// How long a test waits before it fails.
pub(crate) const DEADLINE: Duration = Duration::from_secs(20);

/// Above the ports of the Elixir tests, and below those that the system chooses from.
const PORTS: Range<u16> = 30_000..32_000;

/// Returns a UDP port that no other test gets, even in another process. To reserve it, this listens
/// on the TCP port of the same number until the process exits.
pub(crate) fn free_port() -> u16 {
    let reserve = |port| {
        let lock = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
        UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).ok()?;
        mem::forget(lock);
        Some(port)
    };
    PORTS.into_iter().find_map(reserve).expect("a free port")
}

/// Waits until the loopback has delivered what was sent before, by sending one more datagram
/// through its queue.
pub(crate) fn flush_loopback() {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a socket");
    socket.set_read_timeout(Some(DEADLINE)).expect("set");
    socket.send_to(&[0], socket.local_addr().expect("it is bound")).expect("sent");
    // Suspending the process interrupts a read that has a timeout.
    while let Err(error) = socket.recv(&mut [0]) {
        assert_eq!(error.kind(), std::io::ErrorKind::Interrupted, "it arrives");
    }
}
