//! The functions of `NativeGossip.Native`, which documents them.

use std::{collections::HashMap, io, net::SocketAddr, time::Duration};

use native_gossip_core::{Glob, Report};
use native_gossip_net::Command;
use rustler::{Atom, Env, Error, NifResult, ResourceArc, Term, types::atom::ok};

use crate::{
    events,
    gossip_loop::{self, GossipLoop},
    options::Options,
    status,
    terms::{self, Ip, atom},
};

mod atoms {
    rustler::atoms! { dynamic, serving, stopped }
}

#[rustler::nif]
fn open(
    env: Env<'_>,
    options: Options<'_>,
    refresh_ms: Option<u64>,
) -> NifResult<ResourceArc<GossipLoop>> {
    let refresh_interval = refresh_ms.map(Duration::from_millis);
    GossipLoop::open(env, options.config(refresh_interval), options.network()).map_err(raise)
}

#[rustler::nif(schedule = "DirtyIo")]
fn serve<'a>(
    env: Env<'a>,
    gossip_loop: ResourceArc<GossipLoop>,
    node: Term<'a>,
    debug: bool,
    slice_ms: u64,
) -> NifResult<(Atom, Vec<Term<'a>>)> {
    let (identity, slice) = (terms::node_name(node)?, Duration::from_millis(slice_ms));
    gossip_loop.with_driver(|driver| driver.set_dynamic(atoms::dynamic() == node));
    let events = gossip_loop.serve(env, identity, debug, slice).map_err(raise)?;
    let is_stopped = gossip_loop.handle.is_stopped();
    let state = if is_stopped { atoms::stopped() } else { atoms::serving() };
    Ok((state, events.iter().map(|event| events::event_term(env, event)).collect()))
}

#[rustler::nif]
fn interrupt(gossip_loop: ResourceArc<GossipLoop>) -> Atom {
    gossip_loop.handle.send(Command::EndSlice);
    ok()
}

#[rustler::nif]
fn report(
    gossip_loop: ResourceArc<GossipLoop>,
    node: Term<'_>,
    outcome: Term<'_>,
) -> NifResult<Atom> {
    let report = match outcome.atom_to_string()?.as_str() {
        "connected" => Report::Connected,
        "watched" => Report::Watched,
        "unreachable" => Report::Unreachable,
        "down" => Report::Down,
        "timed_out" => Report::TimedOut,
        "down_after" => Report::Unresponsive,
        "new_address" => Report::Moved,
        _ => return Err(Error::BadArg),
    };
    if let Some(node) = terms::node_name(node)? {
        #[cfg(feature = "fault_injection")]
        crate::fault_injection::panic_if_named("panic-report@", &node);
        gossip_loop.handle.send(Command::Report(node, report));
    }
    Ok(ok())
}

#[rustler::nif]
fn set_seeds(gossip_loop: ResourceArc<GossipLoop>, entries: Vec<Vec<(Ip, u16)>>) -> Atom {
    let address = |(Ip(address), port)| SocketAddr::new(address, port);
    let seeds = entries.into_iter().map(|entry| entry.into_iter().map(address).collect()).collect();
    gossip_loop.handle.send(Command::Seeds(seeds));
    ok()
}

#[rustler::nif]
fn set_port(gossip_loop: ResourceArc<GossipLoop>, port: u16) -> Atom {
    gossip_loop.handle.send(Command::Port(port));
    ok()
}

#[rustler::nif]
fn set_unicast(gossip_loop: ResourceArc<GossipLoop>, takes_unicast: bool) -> Atom {
    gossip_loop.handle.send(Command::Unicast(takes_unicast));
    ok()
}

#[rustler::nif]
fn drain(gossip_loop: ResourceArc<GossipLoop>) -> Atom {
    gossip_loop.handle.send(Command::Drain);
    ok()
}

#[rustler::nif]
fn counters(env: Env<'_>, gossip_loop: ResourceArc<GossipLoop>) -> HashMap<Atom, u64> {
    let counters = gossip_loop.handle.counters();
    counters.named().map(|(name, count)| (atom(env, name), count)).collect()
}

#[rustler::nif]
fn readiness(env: Env<'_>, gossip_loop: ResourceArc<GossipLoop>) -> Term<'_> {
    status::readiness_map(env, &gossip_loop.handle.readiness())
}

// This and `peers` need a dirty scheduler, because visiting thousands of peers takes milliseconds.
// The process that serves the loop calls them, so they use the same kind as `serve`. If it had to
// wait for a dirty CPU scheduler, a long NIF of the application would stop the heartbeats.
#[rustler::nif(schedule = "DirtyIo")]
fn status(env: Env<'_>, gossip_loop: ResourceArc<GossipLoop>) -> NifResult<Term<'_>> {
    let status = gossip_loop.with_driver(|driver| driver.status()).ok_or(Error::BadArg)?;
    Ok(status::status_map(env, &status))
}

#[rustler::nif(schedule = "DirtyIo")]
fn peers(env: Env<'_>, gossip_loop: ResourceArc<GossipLoop>) -> NifResult<Vec<Term<'_>>> {
    let peers = gossip_loop.with_driver(|driver| driver.peers()).ok_or(Error::BadArg)?;
    Ok(peers.iter().map(|peer| status::peer_map(env, peer)).collect())
}

#[rustler::nif]
fn roll_call(env: Env<'_>, gossip_loop: ResourceArc<GossipLoop>) -> Vec<(Atom, u64)> {
    let peers = gossip_loop.with_driver(|driver| driver.roll_call()).unwrap_or_default();
    peers.iter().map(|(node, ago)| (atom(env, node.as_str()), terms::millis(*ago))).collect()
}

#[rustler::nif]
fn place<'a>(env: Env<'a>, gossip_loop: ResourceArc<GossipLoop>, name: &str) -> Option<Term<'a>> {
    let place = gossip_loop.handle.places().get(name)?;
    Some(status::place_map(env, &place))
}

#[rustler::nif]
fn forget_if_gone(gossip_loop: ResourceArc<GossipLoop>, name: &str) -> Atom {
    gossip_loop.handle.places().forget_if_gone(name);
    ok()
}

#[rustler::nif(name = "waiting?")]
fn is_waiting(gossip_loop: ResourceArc<GossipLoop>) -> bool {
    gossip_loop.handle.places().is_waiting()
}

#[rustler::nif]
fn loops() -> usize {
    gossip_loop::loops()
}

#[rustler::nif]
fn log_pause(lines: u32) -> u64 {
    terms::millis(native_gossip_core::log_pause(lines))
}

#[rustler::nif(name = "matches?")]
fn matches(pattern: &str, name: &str) -> bool {
    Glob::new(pattern).matches(name)
}

#[rustler::nif]
fn names(env: Env<'_>) -> Term<'_> {
    events::names(env)
}

/// Raises `{code, text}`. `NativeGossip.Topology.Loop` turns that into a readable error message.
fn raise(error: io::Error) -> Error {
    Error::RaiseTerm(Box::new((error.raw_os_error(), error.to_string())))
}
