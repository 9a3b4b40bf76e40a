use super::*;

const HEARD: Input = Input::Heard { head_start: Duration::ZERO };
const CONNECTED: Input = Input::Connected { is_watched: true, recheck: Recheck::Never };
const UNREACHABLE: Input = Input::Unreachable { usual_gap: Duration::from_secs(2) };
const CLOSED: Input = Input::Ended(DisconnectReason::Closed);

fn millis(millis: u64) -> Time {
    Time::after(Duration::from_millis(millis))
}

/// A connection after these inputs, which all come at 1 s.
fn after(inputs: &[Input]) -> Connection {
    let mut connection = Connection::default();
    for input in inputs {
        connection.apply(millis(1000), *input);
    }
    connection
}

#[test]
fn a_peer_is_dialled_after_its_head_start_and_only_once() {
    let heard = Input::Heard { head_start: Duration::from_millis(500) };
    assert_eq!(
        after(&[heard, HEARD]).turn(),
        Some(Turn { at: millis(1500), yields: true, is_retry: false })
    );
    assert_eq!(after(&[HEARD, Input::Turn, HEARD]).state(), State::Dialling);
}

#[test]
fn a_retry_waits_for_a_heartbeat_and_for_its_pause_unless_it_is_hurried() {
    let mut connection = after(&[HEARD, Input::Turn, UNREACHABLE]);
    assert_eq!(connection.turn(), None);
    connection.apply(millis(1000), HEARD);
    assert_eq!(connection.turn(), Some(Turn { at: millis(1050), yields: false, is_retry: true }));
    connection.apply(millis(1010), Input::Hurry);
    assert_eq!(connection.turn(), Some(Turn { at: millis(1010), yields: false, is_retry: true }));
}

#[test]
fn a_peer_that_restarts_begins_without_a_pause_and_one_that_leaves_is_not_dialled() {
    let restarted = after(&[UNREACHABLE, HEARD, Input::Restarted, HEARD]);
    assert_eq!(restarted.turn(), Some(Turn { at: millis(1000), yields: false, is_retry: false }));
    assert_eq!(after(&[HEARD, Input::Goodbye]).turn(), None);
}

#[test]
fn a_recheck_waits_for_its_time_and_for_a_heartbeat() {
    let recheck = Recheck::After(millis(6000));
    let mut connection = after(&[Input::Connected { is_watched: false, recheck }, HEARD]);
    assert_eq!(connection.turn(), None);
    connection.apply(millis(7000), HEARD);
    assert_eq!(connection.turn(), Some(Turn { at: millis(6000), yields: false, is_retry: true }));
    connection.apply(millis(7000), Input::Turn);
    connection.apply(millis(7000), HEARD);
    assert!(connection.is_up() && connection.turn().is_none());
}

#[test]
fn a_connection_begins_and_ends_once_however_often_that_is_reported() {
    let mut connection = Connection::default();
    let changes = [CONNECTED, CONNECTED, CLOSED, CLOSED].map(|it| connection.apply(millis(1), it));
    let ended = Change::Ended(DisconnectReason::Closed);
    assert_eq!(changes, [Some(Change::Began), None, Some(ended), None]);
}

#[test]
fn a_lost_peer_is_only_dialled_without_a_heartbeat_if_we_know_where_it_is() {
    assert_eq!(after(&[CONNECTED, CLOSED]).turn(), None);
    let moved = after(&[CONNECTED, Input::Ended(DisconnectReason::Moved)]);
    assert_eq!(moved.turn().map(|turn| turn.at), Some(millis(1000)));
    let rebooted = after(&[CONNECTED, Input::Restarted, CLOSED]);
    assert_eq!(rebooted.turn(), moved.turn());
}

#[test]
fn a_peer_that_left_is_not_missed() {
    assert_eq!(after(&[CONNECTED, CLOSED]).lost_at(), Some(millis(1000)));
    assert_eq!(after(&[CONNECTED, Input::Ended(DisconnectReason::Left)]).lost_at(), None);
}

#[test]
fn a_connection_that_outlasts_the_restart_of_its_peer_ends_like_any_other() {
    let mut connection = after(&[CONNECTED, Input::Restarted]);
    connection.apply(millis(2000), CLOSED);
    assert_eq!(connection.turn(), None);
}
