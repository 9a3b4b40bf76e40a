//! The options that `NativeGossip.Options` has validated.

use std::time::Duration;

use native_gossip_core::{
    Authentication, Config, Glob, InterfaceSelection, InterfaceSelector, NetworkConfig, Secret,
};
use rustler::{Atom, Binary, Decoder, NifMap, NifResult, Term};

use crate::terms::Ip;

mod atoms {
    rustler::atoms! { all, required }
}

#[derive(NifMap)]
#[rustler(decode)]
pub(crate) struct Options<'a> {
    port: u16,
    if_addr: Ip,
    multicast_if: Interfaces,
    multicast_addr: Ip,
    multicast_ttl: u8,
    broadcast_only: bool,
    broadcast_fallback: bool,
    warn_interfaces: bool,
    secret: Vec<Binary<'a>>,
    seal: bool,
    authentication: Atom,
    cluster: Option<String>,
    allow: Vec<String>,
    heartbeat_interval: u64,
    down_after: Option<u64>,
    max_peers: usize,
    receive_limit: u32,
}

/// `nil`, `:all`, or a list of names and addresses.
struct Interfaces(InterfaceSelection);

impl<'a> Decoder<'a> for Interfaces {
    fn decode(term: Term<'a>) -> NifResult<Self> {
        Ok(Self(match term.decode::<Atom>() {
            Ok(all) if all == atoms::all() => InterfaceSelection::All,
            Ok(_nil) => InterfaceSelection::Routed,
            Err(_) => {
                let listed = term.decode::<Vec<Term<'_>>>()?.into_iter().map(selector);
                InterfaceSelection::Listed(listed.collect::<NifResult<_>>()?)
            }
        }))
    }
}

fn selector(term: Term<'_>) -> NifResult<InterfaceSelector> {
    match term.decode() {
        Ok(Ip(address)) => Ok(InterfaceSelector::Address(address)),
        Err(_) => term.decode().map(InterfaceSelector::Name),
    }
}

impl Options<'_> {
    pub(crate) fn config(&self, refresh_interval: Option<Duration>) -> Config {
        Config {
            secrets: self.secret.iter().map(|secret| Secret(secret.to_vec())).collect(),
            seal: self.seal,
            authentication: if self.authentication == atoms::required() {
                Authentication::Required
            } else {
                Authentication::Compatible
            },
            cluster: self.cluster.clone(),
            allow: self.allow.iter().map(|glob| Glob::new(glob)).collect(),
            heartbeat_interval: Duration::from_millis(self.heartbeat_interval),
            down_after: self.down_after.map(Duration::from_millis),
            beam_id: None,
            max_peers: self.max_peers,
            refresh_interval,
        }
    }

    pub(crate) fn network(self) -> NetworkConfig {
        NetworkConfig {
            port: self.port,
            if_addr: self.if_addr.0,
            multicast_if: self.multicast_if.0,
            multicast_addr: self.multicast_addr.0,
            multicast_ttl: self.multicast_ttl,
            broadcast_only: self.broadcast_only,
            broadcast_fallback: self.broadcast_fallback,
            warn_interfaces: self.warn_interfaces,
            receive_limit: self.receive_limit,
        }
    }
}
