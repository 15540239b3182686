//! Tests the checker's rules for `--through-faults`: each test injects a bug, which the checker must detect.

use super::*;
use crate::replay::{
    checker::*,
    ledger::{Entry, Reason},
};
use Disturbance::{Lost, Unknown};
use Reason::{Connected, Disconnected, NodeLost};
use Status::{Away, Offline, Online};

const ALICE: UserIx = 0;
const BOB: UserIx = 1;
const CAROL: UserIx = 2;

fn shown(version: u64, status: Status) -> Shown {
    Shown { version, status, stale: false, digest: Some(version as u32) }
}

fn stale(version: u64, status: Status) -> Shown {
    Shown { stale: true, digest: None, ..shown(version, status) }
}

fn history(entries: &[(u64, Status, Reason)]) -> History {
    let entries = entries.iter().map(|&(version, status, reason)| Entry { version, status, reason }).collect();
    History { entries, complete: true }
}

const CAME: (u64, Status, Reason) = (4, Online, Connected);
const WENT: (u64, Status, Reason) = (9, Offline, Disconnected);

/// Alice and Bob are contacts. Bob is connected, and was shown Alice as never seen.
fn bob_watches(strictness: Strictness) -> (Checker, ConnectionId) {
    let mut checker = Checker::new(strictness, Arc::new(Friends::of_pairs(3, &[(ALICE, BOB)])), &[0, 0, 0]);
    checker.begin(BOB, Online, 0);
    let connection = checker.arriving(BOB);
    checker.snapshot(connection, &[(ALICE, shown(0, Offline))], false);
    checker.done(BOB, shown(1, Online), 0);
    (checker, connection)
}

/// Alice goes online as version 4 and offline as version 9, both acknowledged.
fn alice_moves(checker: &mut Checker) {
    for (version, status, _) in [CAME, WENT] {
        checker.begin(ALICE, status, 10);
        checker.done(ALICE, shown(version, status), 10);
    }
}

/// Bob loses his connection and reconnects.
fn bob_again(checker: &mut Checker, connection: ConnectionId, snapshot: &[(UserIx, Shown)]) -> ConnectionId {
    checker.left(connection, None);
    checker.disturb(BOB, Lost, 20);
    let connection = checker.resuming(BOB);
    checker.snapshot(connection, snapshot, false);
    connection
}

/// Bob leaves, and every user's history is read.
fn finish(checker: &mut Checker, connection: ConnectionId, alice: &[(u64, Status, Reason)]) -> Verdict {
    let due = checker.due(connection);
    checker.left(connection, Some(&due));
    checker.apply_history(ALICE, &history(alice));
    checker.apply_history(BOB, &history(&[(1, Online, Connected)]));
    checker.apply_history(CAROL, &history(&[]));
    checker.verdict()
}

/// The verdict when Bob sees Alice come online, is away while she goes offline, and is shown `snapshot` when he is back.
fn back_to(snapshot: &[(UserIx, Shown)]) -> Verdict {
    let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
    alice_moves(&mut checker);
    checker.change(connection, &[(ALICE, shown(4, Online))], 20);
    let connection = bob_again(&mut checker, connection, snapshot);
    finish(&mut checker, connection, &[CAME, WENT])
}

#[test]
fn a_reconnect_that_receives_exactly_the_newer_presences_is_no_violation() {
    let verdict = back_to(&[(ALICE, shown(9, Offline))]);
    let counts = (verdict.expected, verdict.received, verdict.covered, verdict.violations());
    assert_eq!(counts, (1, 1, 1, 0), "{:?}", verdict.notes);
}

#[test]
fn a_version_that_decreases_across_a_reconnect_is_detected() {
    for fallen in [shown(0, Offline), shown(3, Online), stale(3, Online)] {
        let verdict = back_to(&[(ALICE, fallen)]);
        assert!(verdict.out_of_order == 1, "{fallen:?}: {verdict:?}");
    }
    let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
    checker.change(connection, &[(ALICE, shown(4, Online))], 20);
    let connection = bob_again(&mut checker, connection, &[(ALICE, shown(0, Offline))]);
    checker.change(connection, &[(ALICE, shown(4, Online))], 30);
    assert_eq!(checker.verdict().duplicated, 1, "a client keeps the higher version");
    // A later connection that knows nothing must not be shown less than an earlier one either, even if it was not
    // acknowledged.
    let later = |seen: Shown| {
        let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
        checker.begin(ALICE, Online, 10);
        checker.change(connection, &[(ALICE, shown(4, Online))], 20);
        checker.left(connection, None);
        checker.arriving(BOB); // this attempt fails before its snapshot
        let connection = checker.arriving(BOB);
        checker.snapshot(connection, &[(ALICE, seen)], false);
        checker.done(ALICE, shown(4, Online), 30);
        checker.change(connection, &[(ALICE, shown(4, Online))], 40);
        finish(&mut checker, connection, &[CAME])
    };
    assert_eq!(later(shown(0, Offline)).out_of_order, 1);
    assert_eq!(later(stale(0, Offline)).violations(), 0, "a node that is cut off says that it cannot know");
    assert_eq!(later(stale(0, Offline)).out_of_order, 0);
}

#[test]
fn a_version_that_decreases_within_a_connection_is_detected() {
    let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
    alice_moves(&mut checker);
    checker.change(connection, &[(ALICE, shown(9, Offline))], 20);
    checker.change(connection, &[(ALICE, shown(4, Online))], 20);
    assert_eq!(finish(&mut checker, connection, &[CAME, WENT]).out_of_order, 1);
}

#[test]
fn a_snapshot_that_repeats_a_known_version_is_detected_unless_its_stale_flag_changed() {
    let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
    alice_moves(&mut checker);
    checker.change(connection, &[(ALICE, shown(9, Offline))], 20);
    let connection = bob_again(&mut checker, connection, &[(ALICE, shown(9, Offline))]);
    let connection = bob_again(&mut checker, connection, &[(ALICE, stale(9, Offline))]);
    let verdict = finish(&mut checker, connection, &[CAME, WENT]);
    assert_eq!((verdict.duplicated, verdict.restated, verdict.violations()), (1, 1, 1), "{:?}", verdict.notes);
}

#[test]
fn a_version_known_before_a_reconnect_may_be_repeated_once() {
    let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
    alice_moves(&mut checker);
    checker.change(connection, &[(ALICE, shown(9, Offline))], 20);
    let connection = bob_again(&mut checker, connection, &[]);
    checker.change(connection, &[(ALICE, shown(9, Offline))], 30);
    checker.change(connection, &[(ALICE, shown(9, Offline))], 40);
    let verdict = finish(&mut checker, connection, &[CAME, WENT]);
    assert_eq!((verdict.duplicated, verdict.restated), (1, 1), "{:?}", verdict.notes);
}

#[test]
fn a_change_in_neither_the_snapshot_nor_a_later_notification_counts_as_missing() {
    let verdict = back_to(&[]);
    assert_eq!((verdict.missing, verdict.violations()), (1, 1), "{:?}", verdict.notes);
    let between = back_to(&[(ALICE, shown(5, Online))]);
    assert!(between.out_of_order == 1 && between.wrong == 1, "older than what was acknowledged, and of no history");
}

#[test]
fn an_acknowledged_transition_missing_from_the_history_is_detected() {
    for lost in [&[CAME][..], &[WENT], &[]] {
        let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
        checker.disturb(ALICE, Unknown, 5);
        alice_moves(&mut checker);
        checker.change(connection, &[(ALICE, shown(9, Offline))], 20);
        assert!(finish(&mut checker, connection, lost).wrong >= 1, "{lost:?}");
    }
}

#[test]
fn a_status_or_version_that_is_not_in_the_history_is_detected() {
    for injected in [shown(4, Away), shown(5, Online), shown(9, Online)] {
        let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
        alice_moves(&mut checker);
        checker.change(connection, &[(ALICE, injected)], 20);
        let connection = bob_again(&mut checker, connection, &[]);
        assert!(finish(&mut checker, connection, &[CAME, WENT]).wrong >= 1, "{injected:?}");
    }
}

#[test]
fn a_spurious_offline_is_explained_only_by_a_fault_affecting_that_user() {
    let ended = [CAME, (6, Offline, NodeLost), (7, Online, Connected), WENT];
    for disturbed in [ALICE, CAROL] {
        let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
        checker.begin(ALICE, Online, 10);
        checker.done(ALICE, shown(4, Online), 10);
        checker.disturb(disturbed, Lost, 15);
        checker.begin(ALICE, Offline, 20);
        checker.done(ALICE, shown(9, Offline), 20);
        for (version, status, _) in ended {
            checker.change(connection, &[(ALICE, shown(version, status))], 30);
        }
        let verdict = finish(&mut checker, connection, &ended);
        let wanted = if disturbed == ALICE { (2, 0) } else { (0, 2) };
        assert_eq!((verdict.explained, verdict.violations()), wanted, "{:?}", verdict.notes);
        assert_eq!((verdict.expected, verdict.received), (4, 4));
    }
}

#[test]
fn a_read_that_differs_from_the_notification_of_the_same_version_is_detected() {
    let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
    checker.begin(ALICE, Online, 10);
    checker.change(connection, &[(ALICE, Shown { digest: Some(0), ..shown(4, Online) })], 20);
    checker.done(ALICE, shown(4, Online), 30);
    assert_eq!(finish(&mut checker, connection, &[CAME]).wrong, 1);
}

#[test]
fn an_acknowledged_version_that_decreases_is_detected() {
    let (mut checker, connection) = bob_watches(Strictness::ThroughFaults);
    alice_moves(&mut checker);
    checker.change(connection, &[(ALICE, shown(9, Offline))], 20);
    checker.begin(ALICE, Online, 30);
    checker.done(ALICE, shown(4, Online), 30);
    assert!(finish(&mut checker, connection, &[CAME, WENT]).wrong >= 1);
}

#[test]
fn counting_differences_records_no_violation_until_the_states_are_compared() {
    let (mut checker, _) = bob_watches(Strictness::ThroughFaults);
    let truth = |alice| [alice, shown(1, Online), shown(0, Offline)];
    assert_eq!(checker.differences(&truth(shown(0, Offline))), 0);
    assert_eq!(checker.differences(&truth(shown(4, Online))), 1);
    assert_eq!(checker.verdict().violations(), 0, "looking is no verdict");
    checker.compare(&truth(shown(4, Online)));
    assert!(checker.verdict().missing == 1);
}

#[test]
fn without_expected_faults_a_version_missing_after_a_reconnect_is_a_violation() {
    let (mut checker, connection) = bob_watches(Strictness::LatestState);
    alice_moves(&mut checker);
    let connection = bob_again(&mut checker, connection, &[]);
    let due = checker.due(connection);
    checker.left(connection, Some(&due));
    assert_eq!(checker.verdict().wrong, 1, "{:?}", checker.verdict().notes);
}
