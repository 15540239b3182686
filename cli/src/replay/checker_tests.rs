//! Tests the checker: each test injects a bug, which the checker must detect.

use super::*;
use Status::{Away, Offline, Online};

const ALICE: UserIx = 0;
const BOB: UserIx = 1;

fn shown(version: u64, status: Status) -> Shown {
    Shown { version, status, stale: false, digest: Some(version as u32) }
}

/// Alice and Bob are contacts. Bob is connected, and was shown Alice as never seen.
fn bob_watches(strictness: Strictness) -> (Checker, ConnectionId) {
    let mut checker = Checker::new(strictness, Arc::new(Friends::of_pairs(3, &[(ALICE, BOB)])), &[0, 0, 0]);
    checker.begin(BOB, Online, 0);
    let connection = checker.arriving(BOB);
    checker.snapshot(connection, &[(ALICE, shown(0, Offline))], false);
    checker.done(BOB, shown(1, Online), 10);
    (checker, connection)
}

/// Alice goes online as version 4 and offline as version 9.
fn alice_moves(checker: &mut Checker, mut show: impl FnMut(&mut Checker, u64, Status)) {
    for (version, status) in [(4, Online), (9, Offline)] {
        checker.begin(ALICE, status, 10);
        show(checker, version, status);
        checker.done(ALICE, shown(version, status), 10);
    }
}

fn leave(checker: &mut Checker, connection: ConnectionId) -> Verdict {
    let due = checker.due(connection);
    checker.left(connection, Some(&due));
    checker.verdict()
}

#[test]
fn each_transition_received_once_is_no_violation() {
    for strictness in [Strictness::EachTransition, Strictness::LatestState] {
        let (mut checker, connection) = bob_watches(strictness);
        alice_moves(&mut checker, |checker, version, status| {
            let last = checker.change(connection, &[(ALICE, shown(version, status))], 20);
            assert_eq!(last, strictness == Strictness::EachTransition);
            assert!(checker.all_seen());
        });
        let verdict = leave(&mut checker, connection);
        assert_eq!((verdict.expected, verdict.received, verdict.violations()), (2, 2, 0), "{:?}", verdict.notes);
        assert_eq!(checker.latency().count(), 2);
    }
}

#[test]
fn a_missing_last_notification_is_detected() {
    for strictness in [Strictness::EachTransition, Strictness::LatestState] {
        let (mut checker, connection) = bob_watches(strictness);
        alice_moves(&mut checker, |checker, version, status| {
            if version == 4 {
                checker.change(connection, &[(ALICE, shown(version, status))], 20);
            }
        });
        assert!(!checker.caught_up(connection, &checker.due(connection)));
        let verdict = leave(&mut checker, connection);
        assert_eq!((verdict.expected, verdict.received, verdict.missing), (2, 1, 1), "{:?}", verdict.notes);
    }
}

#[test]
fn a_skipped_notification_is_missing_in_lockstep_and_superseded_otherwise() {
    for strictness in [Strictness::EachTransition, Strictness::LatestState] {
        let (mut checker, connection) = bob_watches(strictness);
        alice_moves(&mut checker, |checker, version, status| {
            if version == 9 {
                checker.change(connection, &[(ALICE, shown(version, status))], 20);
            }
        });
        let verdict = leave(&mut checker, connection);
        let wanted = if strictness == Strictness::EachTransition { (2, 1, 1, 0) } else { (2, 1, 0, 1) };
        assert_eq!((verdict.expected, verdict.received, verdict.missing, verdict.superseded), wanted);
    }
}

#[test]
fn a_duplicate_notification_is_detected_unless_only_its_stale_flag_changed() {
    let (mut checker, connection) = bob_watches(Strictness::EachTransition);
    alice_moves(&mut checker, |checker, version, status| {
        checker.change(connection, &[(ALICE, shown(version, status))], 20);
        checker.change(connection, &[(ALICE, Shown { stale: true, digest: None, ..shown(version, status) })], 20);
        checker.change(connection, &[(ALICE, Shown { stale: true, digest: None, ..shown(version, status) })], 20);
    });
    let verdict = leave(&mut checker, connection);
    assert_eq!((verdict.duplicated, verdict.restated, verdict.violations()), (2, 2, 2), "{:?}", verdict.notes);
}

#[test]
fn an_out_of_order_notification_is_detected() {
    let (mut checker, connection) = bob_watches(Strictness::LatestState);
    alice_moves(&mut checker, |_, _, _| {});
    checker.change(connection, &[(ALICE, shown(9, Offline))], 20);
    checker.change(connection, &[(ALICE, shown(4, Online))], 20);
    let verdict = leave(&mut checker, connection);
    assert_eq!((verdict.out_of_order, verdict.superseded, verdict.violations()), (1, 1, 1), "{:?}", verdict.notes);
}

#[test]
fn a_wrong_version_or_status_or_byte_is_detected() {
    for strictness in [Strictness::EachTransition, Strictness::LatestState] {
        for injected in [shown(5, Online), shown(4, Away), Shown { digest: Some(0), ..shown(4, Online) }] {
            let (mut checker, connection) = bob_watches(strictness);
            alice_moves(&mut checker, |checker, version, status| {
                let recorded = if version == 4 { injected } else { shown(version, status) };
                checker.change(connection, &[(ALICE, recorded)], 20);
            });
            let verdict = leave(&mut checker, connection);
            assert!(verdict.wrong > 0, "{injected:?} {verdict:?}");
        }
    }
}

#[test]
fn a_spurious_event_is_detected() {
    for strictness in [Strictness::EachTransition, Strictness::LatestState] {
        let (mut checker, connection) = bob_watches(strictness);
        checker.change(connection, &[(ALICE, shown(3, Offline))], 20);
        checker.change(connection, &[(2, shown(3, Offline))], 20);
        let verdict = leave(&mut checker, connection);
        assert!(verdict.wrong >= 2, "{verdict:?}");
    }
}

#[test]
fn a_snapshot_older_than_an_acknowledged_write_or_missing_a_contact_is_detected() {
    for snapshot in [&[(ALICE, shown(0, Offline))][..], &[]] {
        let (mut checker, connection) = bob_watches(Strictness::LatestState);
        checker.left(connection, None);
        alice_moves(&mut checker, |_, _, _| {});
        let connection = checker.arriving(BOB);
        checker.snapshot(connection, snapshot, false);
        assert_eq!(checker.verdict().wrong, 1);
    }
}

#[test]
fn a_resumed_watcher_must_receive_exactly_the_newer_presences() {
    let resume = |snapshot: &[(UserIx, Shown)]| {
        let (mut checker, connection) = bob_watches(Strictness::EachTransition);
        checker.left(connection, None);
        alice_moves(&mut checker, |_, _, _| {});
        let connection = checker.resuming(BOB);
        assert_eq!(checker.known(connection), [(ALICE, 0)]);
        checker.snapshot(connection, snapshot, false);
        leave(&mut checker, connection)
    };
    assert_eq!(resume(&[(ALICE, shown(9, Offline))]).violations(), 0);
    let nothing = resume(&[]);
    assert_eq!((nothing.wrong, nothing.missing), (1, 2), "{:?}", nothing.notes);
    assert_eq!(resume(&[(ALICE, shown(0, Offline))]).duplicated, 1);
}

#[test]
fn a_final_state_that_differs_from_a_read_is_detected() {
    let (mut checker, _) = bob_watches(Strictness::LatestState);
    let (bob, carol) = (shown(1, Online), shown(0, Offline));
    assert_eq!(checker.compare(&[shown(0, Offline), bob, carol]), 1);
    assert_eq!(checker.verdict().violations(), 0);
    checker.compare(&[shown(4, Online), bob, carol]);
    assert!(checker.verdict().missing == 1);
}

#[test]
fn giving_up_on_a_notification_counts_as_a_violation() {
    let (mut checker, connection) = bob_watches(Strictness::EachTransition);
    checker.begin(ALICE, Online, 0);
    assert!(!checker.all_seen());
    assert_eq!(checker.give_up(), 1);
    assert!(checker.all_seen());
    checker.change(connection, &[(ALICE, shown(4, Online))], 20);
    checker.done(ALICE, shown(4, Online), 10);
    assert!(leave(&mut checker, connection).wrong >= 1);
}
