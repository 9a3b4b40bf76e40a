//! The interfaces of this host.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
};

use if_addrs::{IfAddr, IfOperStatus, Ifv4Addr, Ifv6Addr};
use native_gossip_core::{InterfaceAddress, ScannedAddress};

/// All addresses of all interfaces.
pub(crate) fn list() -> io::Result<Vec<ScannedAddress>> {
    let found = if_addrs::get_if_addrs()?.into_iter().filter_map(|found| {
        let is_point_to_point = is_tunnel(found.is_p2p, found.mac_addr.is_some(), cfg!(windows));
        let (IfAddr::V4(Ifv4Addr { prefixlen, .. }) | IfAddr::V6(Ifv6Addr { prefixlen, .. })) =
            found.addr;
        let interface =
            InterfaceAddress { index: found.index?, address: found.addr.ip(), name: found.name };
        let is_up = is_up(&found.oper_status, cfg!(windows));
        Some(ScannedAddress { interface, prefix_len: prefixlen, is_up, is_point_to_point })
    });
    Ok(found.collect())
}

/// On Unix, if-addrs reports `Unknown` for an interface that is down or has no carrier. On Windows
/// the state is really unknown, and sending will show it.
fn is_up(status: &IfOperStatus, is_windows: bool) -> bool {
    match status {
        IfOperStatus::Up => true,
        IfOperStatus::Unknown => is_windows,
        _ => false,
    }
}

/// Whether an interface is a tunnel. Wintun, the adapter of WireGuard and Tailscale on Windows,
/// needs a rule of its own: it has the interface type 53, which if-addrs neither reports nor counts
/// as point-to-point. We recognise it by its missing hardware address, which a LAN adapter would
/// have.
fn is_tunnel(is_point_to_point: bool, has_hardware_address: bool, is_windows: bool) -> bool {
    is_point_to_point || is_windows && !has_hardware_address
}

/// The address from which the system would send to this one. The inner error says why it wouldn't
/// send, and the outer one that it couldn't be asked.
pub(crate) fn source_for(target: SocketAddr) -> io::Result<io::Result<IpAddr>> {
    let any: IpAddr =
        if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    let _ = socket.set_broadcast(true);
    // Connecting a UDP socket looks up the route without sending anything.
    let source = socket.connect(target).and_then(|()| socket.local_addr());
    Ok(source.map(|source| source.ip()))
}

/// Adds a zone (an interface index) to an IPv6 group, because a socket can only be bound to a
/// link-local group on one interface. This picks the first interface that is up, has an IPv6
/// address, and isn't the loopback.
pub(crate) fn with_zone(mut group: SocketAddr) -> SocketAddr {
    if let SocketAddr::V6(group) = &mut group {
        let usable = |found: &ScannedAddress| {
            found.is_up
                && found.interface.address.is_ipv6()
                && !found.interface.address.is_loopback()
        };
        let first = list().unwrap_or_default().into_iter().find(usable);
        group.set_scope_id(first.map_or(0, |found| found.interface.index));
    }
    group
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interface_of_unix_that_does_not_run_is_down() {
        for is_windows in [true, false] {
            assert!(is_up(&IfOperStatus::Up, is_windows));
            assert!(!is_up(&IfOperStatus::Down, is_windows));
            assert_eq!(is_up(&IfOperStatus::Unknown, is_windows), is_windows);
        }
    }

    #[test]
    fn an_adapter_of_windows_without_a_hardware_address_is_a_tunnel() {
        assert!(is_tunnel(false, false, true));
        assert!(!is_tunnel(false, true, true) && !is_tunnel(false, false, false));
    }

    #[test]
    fn this_host_has_a_loopback() {
        let found = list().expect("a list");
        assert!(found.iter().any(|found| found.interface.address.is_loopback() && found.is_up));
    }
}
