//! Opens the UDP sockets, with the options of the stock strategy.

use std::{
    io,
    net::{IpAddr, SocketAddr},
};

use mio::net::UdpSocket;
use socket2::{Domain, Protocol, Socket, Type};

use native_gossip_core::{NetworkConfig, event::SocketStep};

use crate::sys;

/// Room for heartbeats that arrive between two slices. With the 8 KiB of `gen_udp`, half of 100,000
/// a second in bursts of 64 are lost.
const RECEIVE_BUFFER: usize = 1 << 20;

/// Packets to hosts that don't answer ARP wait in it for 3 s. Linux grants 213 KB, and counts each
/// packet twice.
const SEND_BUFFER: usize = 1 << 18;

/// Opens the socket that receives, which has joined no group yet.
pub(crate) fn open(
    config: &NetworkConfig,
    address: SocketAddr,
) -> Result<UdpSocket, (SocketStep, io::Error)> {
    let domain = Domain::for_address(address);
    let socket = Socket::new(domain, Type::DGRAM, Some(Protocol::UDP));
    let socket = attempt(SocketStep::Open, socket)?;
    share_port(&socket)?;
    attempt(SocketStep::Nonblocking, socket.set_nonblocking(true))?;
    set_extras(&socket, config);
    attempt(SocketStep::Bind, socket.bind(&address.into()))?;
    Ok(UdpSocket::from_std(socket.into()))
}

/// Opens the socket that calls seeds and subnets. The system chooses its port: with that of the
/// other socket, it could take packets away from it.
pub(crate) fn open_for_calls(config: &NetworkConfig) -> io::Result<std::net::UdpSocket> {
    let address = SocketAddr::new(config.if_addr, 0);
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_nonblocking(true)?;
    // A seed may be a broadcast address.
    let _ = socket.set_broadcast(true);
    let _ = socket.set_send_buffer_size(SEND_BUFFER);
    sys::prepare_for_calls(&socket, config.multicast_addr);
    // The other socket may be bound to a group, which is no address to send from.
    if !config.if_addr.is_multicast() {
        socket.bind(&address.into())?;
    }
    Ok(socket.into())
}

/// Lets several nodes on a host share the port, also with the stock strategy.
///
/// On Linux, SO_REUSEADDR is enough. With SO_REUSEPORT, the kernel (seen on 6.18) gives each
/// multicast packet to only one of the sockets, chosen by a hash of the addresses, even if that one
/// hasn't joined the group.
fn share_port(socket: &Socket) -> Result<(), (SocketStep, io::Error)> {
    attempt(SocketStep::ReuseAddress, socket.set_reuse_address(true))?;
    #[cfg(all(unix, not(any(target_os = "linux", target_os = "solaris", target_os = "illumos"))))]
    attempt(SocketStep::ReusePort, socket.set_reuse_port(true))?;
    Ok(())
}

/// Sets options without which heartbeats still arrive. Some kernels and sandboxes don't know all of
/// them.
fn set_extras(socket: &Socket, config: &NetworkConfig) {
    let ttl = config.multicast_ttl.into();
    let _ = socket.set_recv_buffer_size(RECEIVE_BUFFER);
    let _ = socket.set_send_buffer_size(SEND_BUFFER);
    sys::prepare(socket, config.multicast_addr);
    // Without joining, the stock strategy still hears groups that the host is in, such as
    // 224.0.0.1.
    #[cfg(target_os = "linux")]
    let _ = config.broadcast_only.then(|| socket.set_multicast_all_v4(true));
    // Multicast packets loop back, so that nodes on the same host hear each other, and each node
    // hears itself.
    match config.multicast_addr {
        IpAddr::V4(_) => {
            let _ = socket.set_broadcast(true);
            let _ = socket.set_multicast_ttl_v4(ttl);
            let _ = socket.set_multicast_loop_v4(true);
        }
        IpAddr::V6(_) => {
            // Another topology may use the same port with IPv4.
            let _ = socket.set_only_v6(true);
            let _ = socket.set_multicast_hops_v6(ttl);
            let _ = socket.set_multicast_loop_v6(true);
        }
    }
}

fn attempt<T>(step: SocketStep, result: io::Result<T>) -> Result<T, (SocketStep, io::Error)> {
    result.map_err(|error| (step, error))
}
