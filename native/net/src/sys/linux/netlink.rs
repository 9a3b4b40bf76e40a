//! What rtnetlink knows: when interfaces change, where a route leads, and the state of a link.

use std::{
    ffi::CStr,
    io,
    net::{IpAddr, Ipv4Addr},
    os::fd::{AsRawFd, OwnedFd},
};

use mio::unix::SourceFd;
use native_gossip_core::Link;
use nix::{
    libc,
    sys::socket::{
        AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, send,
        socket,
    },
};

use crate::poller::{INTERFACES, Poller};

/// The sizes of three headers in bytes. Each message begins with the first. Then comes the header
/// of a route or of a link, and then its attributes.
const NLMSGHDR: usize = 16;
const RTMSG: usize = 12;
const IFINFOMSG: usize = 16;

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
pub(crate) fn route(target: Ipv4Addr) -> Option<Link> {
    let request = [
        &[2, 32][..], // rtmsg: AF_INET, length of the prefix
        &[0; 10],
        &8u16.to_ne_bytes(), // rtattr: length
        &libc::RTA_DST.to_ne_bytes(),
        &target.octets(),
    ];
    let route = ask(libc::RTM_GETROUTE, &request.concat())?;
    let attributes = route.get(RTMSG..)?;
    let index = attribute(attributes, libc::RTA_OIF).and_then(number)?;
    let source = attribute(attributes, libc::RTA_PREFSRC).and_then(<[u8]>::first_chunk::<4>);
    link(index, source.copied().map(IpAddr::from))
}

fn link(index: u32, source: Option<IpAddr>) -> Option<Link> {
    let ifinfomsg = [&[0; 4][..], &index.to_ne_bytes(), &[0; 8]];
    let link = ask(libc::RTM_GETLINK, &ifinfomsg.concat())?;
    let flags = link.get(8..).and_then(number)?; // ifinfomsg: ifi_flags
    let attributes = link.get(IFINFOMSG..)?;
    let name = CStr::from_bytes_until_nul(attribute(attributes, libc::IFLA_IFNAME)?).ok()?;
    Some(Link {
        index,
        name: name.to_string_lossy().into_owned(),
        is_up: flags & libc::IFF_RUNNING.cast_unsigned() != 0,
        source,
        bridge: attribute(attributes, libc::IFLA_MASTER).and_then(number),
    })
}

/// Returns the reply without its `nlmsghdr`, unless it is an error.
fn ask(kind: u16, request: &[u8]) -> Option<Vec<u8>> {
    let message = [
        &u32::try_from(NLMSGHDR + request.len()).ok()?.to_ne_bytes()[..], // nlmsghdr: length
        &kind.to_ne_bytes(),
        &1u16.to_ne_bytes(), // NLM_F_REQUEST
        &[0; 8],
        request,
    ];
    // A longer reply is cut off, but the attributes that we read come early.
    let (socket, mut reply) = (open().ok()?, [0; 1024]);
    // The kernel queues its reply before `send` returns, so the non-blocking `recv` finds it.
    send(socket.as_raw_fd(), &message.concat(), MsgFlags::empty()).ok()?;
    let len = recv(socket.as_raw_fd(), &mut reply, MsgFlags::empty()).ok()?;
    let is_error = i32::from(u16::from_ne_bytes([reply[4], reply[5]])) == libc::NLMSG_ERROR;
    reply.get(NLMSGHDR..len).filter(|_| !is_error).map(<[u8]>::to_vec)
}

/// Returns the bytes from the start of an attribute's value.
fn attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let (len, rest) = attributes.split_first_chunk()?;
        let (kind, value) = rest.split_first_chunk()?;
        if u16::from_ne_bytes(*kind) == wanted {
            return Some(value);
        }
        let len = usize::from(u16::from_ne_bytes(*len));
        attributes = attributes.get(len.max(4).next_multiple_of(4)..)?;
    }
}

fn number(bytes: &[u8]) -> Option<u32> {
    bytes.first_chunk().copied().map(u32::from_ne_bytes)
}

fn open() -> nix::Result<OwnedFd> {
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkRoute)
}
