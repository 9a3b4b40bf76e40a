//! The sender's addresses, in a signed trailer: each is the byte 4 or 6, and then its octets.

use std::net::IpAddr;

/// With eight IPv6 addresses and eight echoes, a trailer has 250 of its 255 bytes.
const MAX_ADDRESSES: usize = 8;

/// Any address after the eighth is left out.
pub fn write(addresses: &[IpAddr]) -> Vec<u8> {
    let field = |address: &IpAddr| match address {
        IpAddr::V4(address) => [&[4], &address.octets()[..]].concat(),
        IpAddr::V6(address) => [&[6], &address.octets()[..]].concat(),
    };
    addresses.iter().take(MAX_ADDRESSES).flat_map(field).collect()
}

/// The list ends at anything that isn't an address, such as a field of a later release.
fn read(mut bytes: &[u8]) -> impl Iterator<Item = IpAddr> + Clone {
    std::iter::from_fn(move || {
        let (address, rest) = match bytes {
            [4, rest @ ..] => rest.split_first_chunk::<4>().map(|(ip, rest)| ((*ip).into(), rest)),
            [6, rest @ ..] => rest.split_first_chunk::<16>().map(|(ip, rest)| ((*ip).into(), rest)),
            _ => None,
        }?;
        bytes = rest;
        Some(address)
    })
}

pub(crate) fn lists(listed: &[u8], address: IpAddr) -> bool {
    read(listed).any(|other| other == address)
}

/// Adds where to dial the sender, by IPv4 and by IPv6. Adds nothing unless it lists the packet's source, which anyone can
/// choose for a recording.
///
/// The source itself may be of the other family, or link-local, which Erlang can't dial. The addresses that follow it in
/// the list stand in.
pub fn add_proven(known: &mut Vec<IpAddr>, listed: &[u8], source: IpAddr) {
    let Some(place) = read(listed).position(|address| address == source) else { return };
    let mut from_source = read(listed).skip(place).chain(read(listed).take(place));
    let is_v6 = |ip: &IpAddr| matches!(ip, IpAddr::V6(ip) if !ip.is_unicast_link_local());
    for address in [from_source.clone().find(IpAddr::is_ipv4), from_source.find(is_v6)] {
        known.extend(address.filter(|new| known.len() < MAX_ADDRESSES && !known.contains(new)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn a_source_only_counts_if_it_is_listed() {
        let mut listed = write(&["10.0.0.1", "fd00::1", "fe80::2", "fd01::2", "10.1.0.2"].map(ip));
        listed.extend([9, 4, 10, 6, 6, 6]);
        let proven = |source| {
            let mut known = Vec::new();
            add_proven(&mut known, &listed, ip(source));
            known
        };
        assert_eq!(proven("10.0.0.1"), ["10.0.0.1", "fd00::1"].map(ip));
        assert_eq!(proven("fe80::2"), ["10.1.0.2", "fd01::2"].map(ip));
        assert!(proven("10.6.6.6").is_empty());
    }

    #[test]
    fn at_most_eight_addresses_are_written() {
        assert_eq!(write(&[ip("10.0.0.1"); 9]), [4, 10, 0, 0, 1].repeat(8));
    }
}
