//! A node and its peers as terms, with the fields of `NativeGossip.Status` and `NativeGossip.Peer`.

use native_gossip_core::status::{
    LastRefused, LastingFault, MembershipStatus, PeerProblem, PeerState, PeerStatus, Place,
    Readiness, SocketStatus, Status,
};
use rustler::{Atom, Encoder, Env, Term};

use crate::{
    events::fault_map,
    terms::{Ip, atom, endpoint, millis},
};

mod atoms {
    rustler::atoms! { since_ms }
}

pub(crate) fn status_map<'a>(env: Env<'a>, status: &Status) -> Term<'a> {
    let memberships = status.memberships.iter().map(|membership| membership_map(env, membership));
    let refused = status.last_refused.iter();
    let faults = status.faults.iter().map(|fault| lasting_fault_map(env, fault));
    let problems = status.census.problems.iter().map(|problem| problem_map(env, problem));
    let unheard = status.census.unheard.iter().map(|node| atom(env, node.as_str()));
    let early_faults = status.early_faults.iter().map(|fault| fault_map(env, fault));
    map!(env, {
        node: status.identity.as_ref().map(|node| atom(env, node.as_str())),
        incarnation: status.incarnation,
        draining: status.is_draining,
        heartbeat_form: atom(env, status.form.name()),
        socket: socket_map(env, &status.socket),
        memberships: memberships.collect::<Vec<_>>(),
        echo_ms: status.echoed_ago.map(millis),
        heard_seeds: status.heard_seeds.iter().copied().map(Ip).collect::<Vec<_>>(),
        counters: named(env, status.counters.named()),
        last_refused: named(env, refused.map(|last| (last.cause.name(), refused_map(env, last)))),
        send_failures: status.send_failures,
        interval_ms: millis(status.longest_gap),
        overloaded: status.is_overloaded,
        names_used_up: status.are_names_used_up,
        readiness: readiness_map(env, &status.readiness),
        peers: named(env, status.census.states.iter().copied()),
        heard: status.census.heard,
        unheard: unheard.collect::<Vec<_>>(),
        unconnected: status.census.unconnected,
        problems: problems.collect::<Vec<_>>(),
        faults: faults.collect::<Vec<_>>(),
        early_faults: early_faults.collect::<Vec<_>>(),
        twin: status.twin.map(|twin| map!(env, {
            source: endpoint(&twin.source),
            waiting: twin.is_waiting,
        })),
    })
}

pub(crate) fn readiness_map<'a>(env: Env<'a>, readiness: &Readiness) -> Term<'a> {
    map!(env, { unsigned: readiness.unsigned, signed: readiness.signed })
}

pub(crate) fn peer_map<'a>(env: Env<'a>, peer: &PeerStatus) -> Term<'a> {
    let state = atom(env, peer.state.name());
    map!(env, {
        name: peer.node.as_str(),
        state: match &peer.state {
            PeerState::BackingOff { remaining, failures } => {
                (state, millis(*remaining), failures).encode(env)
            }
            _ => state.encode(env),
        },
        address: peer.source.map(|source| Ip(source.ip())),
        port: peer.source.map(|source| source.port()),
        interface: peer.interface,
        heard_ms: millis(peer.heard_ago),
        heartbeat_form: atom(env, peer.form.name()),
        // The docs count secrets from 1.
        secret: peer.secret_index.map(|index| index + 1),
        loss: peer.loss.map(|loss| loss.percent()),
        received: peer.total.map(|total| total.received),
        missing: peer.total.map(|total| total.missing),
        clock_ms: peer.clock_off_ms,
        unreachable: peer.is_unreachable,
        shared_ms: peer.shared_ago.map(millis),
        lost_ms: peer.lost_ago.map(millis),
    })
}

pub(crate) fn place_map<'a>(env: Env<'a>, place: &Place) -> Term<'a> {
    map!(env, {
        addresses: place.addresses.iter().copied().map(Ip).collect::<Vec<_>>(),
        port: place.port,
        source: place.source.map(Ip),
        gone: place.is_gone,
        unreachable: place.is_unreachable,
    })
}

fn problem_map<'a>(env: Env<'a>, PeerProblem { problem, lasted, peer }: &PeerProblem) -> Term<'a> {
    map!(env, {
        problem: atom(env, problem.name()),
        lasted_ms: millis(*lasted),
        peer: peer_map(env, peer),
        in_group: peer.was_in_group,
        received: peer.loss.map(|loss| loss.received),
        missing: peer.loss.map(|loss| loss.missing),
    })
}

fn socket_map<'a>(env: Env<'a>, socket: &SocketStatus) -> Term<'a> {
    map!(env, {
        address: endpoint(&socket.address),
        target: endpoint(&socket.target),
        broadcast: socket.is_broadcast,
        hears_groups: socket.hears_groups,
        open: socket.is_open,
        fault: socket.fault.as_ref().map(|fault| lasting_fault_map(env, fault)),
    })
}

fn membership_map<'a>(env: Env<'a>, membership: &MembershipStatus) -> Term<'a> {
    map!(env, {
        name: membership.name,
        index: membership.index,
        address: membership.address.map(Ip),
        joined: membership.is_joined,
        broadcast: membership.broadcast.map(Ip),
        echo_ms: membership.echoed_ago.map(millis),
        heard_ms: membership.heard_ago.map(millis),
        faults: membership.faults.iter().map(|fault| fault_map(env, fault)).collect::<Vec<_>>(),
    })
}

fn refused_map<'a>(env: Env<'a>, last: &LastRefused) -> Term<'a> {
    map!(env, { source: endpoint(&last.source), interface: last.interface, ms: millis(last.ago) })
}

fn lasting_fault_map<'a>(env: Env<'a>, lasting: &LastingFault) -> Term<'a> {
    let fault = fault_map(env, &lasting.fault);
    fault.map_put(atoms::since_ms(), millis(lasting.since)).expect("a map")
}

/// Converts pairs of a name and a value to a keyword list.
fn named<T>(env: Env<'_>, pairs: impl Iterator<Item = (&'static str, T)>) -> Vec<(Atom, T)> {
    pairs.map(|(name, value)| (atom(env, name), value)).collect()
}
