//! A node without a secret gets made-up names for a year.

use std::{collections::BTreeSet, time::Duration};

use super::*;
use crate::model::budget::{NEW_NAME_INTERVAL, UNPROVEN_NAMES};

const YEAR: u64 = 365 * 86_400;

/// Sends a new name as often as the node may accept one, and fails each dial. Returns the names
/// that it dialled, each of which has become an atom.
fn forge_for_a_year(host: &mut Host) -> BTreeSet<NodeName> {
    let mut dialled = BTreeSet::new();
    let step = usize::try_from(NEW_NAME_INTERVAL.as_secs()).expect("a few seconds");
    for s in (10..YEAR).step_by(step) {
        host.receive(secs(s), &from(66), &format!("forged{s}@host"));
        while let Some(node) = host.node.next_announcement(secs(s + 9)) {
            host.node.report(secs(s + 9), &node, Report::Unreachable);
            dialled.insert(node);
        }
        host.node.take_log();
    }
    dialled
}

#[test]
fn they_cost_a_limited_number_of_atoms_and_real_nodes_still_join() {
    let mut host = Host::with(Config { max_peers: 64, ..Config::default() }, |_| {});
    host.advance(secs(0));
    host.live(secs(1));
    host.meet(secs(1), "known@host");
    assert!(!host.node.status(secs(1)).are_names_used_up);

    let dialled = forge_for_a_year(&mut host);
    assert_eq!(u32::try_from(dialled.len()), Ok(UNPROVEN_NAMES));

    let now = secs(YEAR + 86_400);
    let refused = Received::Refused(Refusal::OverLimit);
    assert_eq!(host.receive(now, &from(7), "new@host"), refused);
    assert!(host.node.status(now).are_names_used_up);
    assert_matches!(
        host.node.take_log()[..],
        [Event::PacketsRefused { cause: Refusal::OverLimit, are_names_used_up: true, .. }]
    );
    assert_matches!(host.receive(now, &from(9), "known@host"), Received::Peer(_));

    // A newcomer that lists this node as its seed gets a heartbeat back, and so can dial it.
    let source = (from(7).source.ip(), 50_000).into();
    let call = RecvMeta { source, destination: Some(eth0().address), ..from(7) };
    host.advance(now);
    assert_eq!(host.receive(now, &call, "new@host"), refused);
    let sent = host.run(now.time + Duration::from_secs(10));
    assert!(sent.iter().any(|(_, call)| call.contains("10.0.0.7")), "{sent:?}");

    let now = secs(YEAR + 86_410);
    host.node.report(now, &name("new@host"), Report::Watched);
    assert_matches!(host.receive(now, &from(7), "new@host"), Received::Peer(_));
    assert_eq!(host.receive(now, &from(66), "forged@host"), refused);
}
