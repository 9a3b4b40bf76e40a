//! What rtnetlink knows: when interfaces change, and where a route leads.

use std::{
    io,
    net::{IpAddr, Ipv4Addr},
    os::fd::{AsRawFd, OwnedFd},
};

use mio::unix::SourceFd;
use native_gossip_core::RouteLookup;
use nix::{
    libc,
    net::if_::if_indextoname,
    sys::socket::{
        AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, send,
        socket,
    },
};

use crate::poller::{INTERFACES, Poller};

/// The size of `nlmsghdr` and `rtmsg` in bytes. In a reply, the route's attributes come after these
/// headers.
const HEADERS: usize = 16 + 12;

/// The rtnetlink(7) groups to subscribe to if the multicast group is IPv6. They include the
/// addresses of both families, because Erlang's distribution may use the other one.
const CHANGES_V6: libc::c_int =
    libc::RTMGRP_LINK | libc::RTMGRP_IPV4_IFADDR | libc::RTMGRP_IPV6_IFADDR;
/// If the multicast group is IPv4, the choice of interfaces also depends on its route. So we add
/// routes, and routing rules, which a VPN may change.
const CHANGES_V4: libc::c_int = CHANGES_V6 | libc::RTMGRP_IPV4_ROUTE | libc::RTMGRP_IPV4_RULE;

/// A netlink socket that is readable once something has changed.
pub(crate) type InterfaceMonitor = OwnedFd;

pub(crate) fn monitor_interfaces(group: IpAddr, poller: &Poller) -> io::Result<InterfaceMonitor> {
    let socket = open()?;
    let changes = if group.is_ipv4() { CHANGES_V4 } else { CHANGES_V6 };
    bind(socket.as_raw_fd(), &NetlinkAddr::new(0, changes.cast_unsigned()))?;
    poller.watch(&mut SourceFd(&socket.as_raw_fd()), INTERFACES)?;
    Ok(socket)
}

/// Asks the kernel for the interface to which `target` is routed. The route's source address
/// doesn't reliably show that, because it may belong to another interface.
pub(crate) fn route(target: Ipv4Addr) -> Option<RouteLookup> {
    let index = routed_index(target)?;
    let name = if_indextoname(index).ok()?.to_string_lossy().into_owned();
    Some(RouteLookup::Interface { index, name })
}

fn routed_index(target: Ipv4Addr) -> Option<u32> {
    let request = [
        &36u32.to_ne_bytes()[..], // nlmsghdr: length
        &libc::RTM_GETROUTE.to_ne_bytes(),
        &1u16.to_ne_bytes(), // NLM_F_REQUEST
        &[0; 8],
        &[2, 32], // rtmsg: AF_INET, length of the prefix
        &[0; 10],
        &8u16.to_ne_bytes(), // rtattr: length
        &libc::RTA_DST.to_ne_bytes(),
        &target.octets(),
    ];
    let (socket, mut reply) = (open().ok()?, [0; 1024]);
    // The kernel queues its reply before `send` returns, so the non-blocking `recv` finds it.
    send(socket.as_raw_fd(), &request.concat(), MsgFlags::empty()).ok()?;
    let len = recv(socket.as_raw_fd(), &mut reply, MsgFlags::empty()).ok()?;
    let is_route = u16::from_ne_bytes([reply[4], reply[5]]) == libc::RTM_NEWROUTE;
    let mut attributes = reply.get(HEADERS..len).filter(|_| is_route)?;
    loop {
        let (len, rest) = attributes.split_first_chunk()?;
        let (kind, value) = rest.split_first_chunk()?;
        if u16::from_ne_bytes(*kind) == libc::RTA_OIF {
            return value.first_chunk().copied().map(u32::from_ne_bytes);
        }
        let len = usize::from(u16::from_ne_bytes(*len));
        attributes = attributes.get(len.max(4).next_multiple_of(4)..)?;
    }
}

fn open() -> nix::Result<OwnedFd> {
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkRoute)
}
