//! Histories that the checker must accept, and one that it must reject for each rule.

use super::{Delivery, RoomChange, RoomEventHistory, Stay, ViolationKind, ViolationKind::*, check};
use serde_json::json;

fn stay(user: &str, from_s: u64, to_s: Option<u64>) -> Stay {
    let (seat, requested_at) = (("call".into(), user.into()), from_s * 1_000);
    Stay { seat, requested_at, joined_at: Some(requested_at + 10), ended_at: to_s.map(|s| s * 1_000) }
}

fn change(version: u64, at_s: u64, user: &str, present: bool, users: usize) -> Delivery {
    let change = RoomChange { room: "call".into(), user: user.into(), present, users, at: at_s * 1_000 + 50, version };
    Delivery { at: 900_000, body: json!({"type": "room.changed", "data": {"changes": [change]}}), is_accepted: true }
}

fn marker(kind: &str) -> Delivery {
    Delivery { at: 900_000, body: json!({"type": kind, "data": {}}), is_accepted: true }
}

/// Ann stays. Bob visits twice, and is gone at the end.
fn correct() -> RoomEventHistory {
    let stays = vec![stay("ann", 10, None), stay("bob", 20, Some(30)), stay("bob", 40, Some(50))];
    let deliveries = vec![
        change(10, 10, "ann", true, 1),
        change(20, 20, "bob", true, 2),
        change(30, 30, "bob", false, 1),
        change(40, 40, "bob", true, 2),
        change(50, 50, "bob", false, 1),
    ];
    RoomEventHistory { stays, deliveries, linger_ms: 60_000 }
}

fn violations(edit: impl FnOnce(&mut RoomEventHistory)) -> Vec<ViolationKind> {
    let mut history = correct();
    edit(&mut history);
    let mut kinds: Vec<ViolationKind> = check(&history).violations.iter().map(|violation| violation.kind).collect();
    kinds.sort_unstable();
    kinds.dedup();
    kinds
}

#[test]
fn late_repeated_and_skipped_deliveries_are_correct() {
    let report = check(&correct());
    assert_eq!((report.joins, report.exits, report.exact_counts, report.violations.len()), (3, 2, 5, 0));
    assert_eq!(violations(|h| h.deliveries.reverse()), []);
    assert_eq!(violations(|h| h.deliveries.extend_from_within(..4)), []);
    assert_eq!(violations(|h| drop(h.deliveries.drain(1..4))), []);
}

#[test]
fn an_exit_during_a_stay_is_false_even_if_it_is_corrected_or_rejected() {
    for is_accepted in [true, false] {
        let flap = [Delivery { is_accepted, ..change(60, 60, "ann", false, 0) }, change(61, 61, "ann", true, 1)];
        assert_eq!(violations(|h| h.deliveries.extend(flap)), [FalseExit]);
    }
    // Bob's two visits are one if he rejoined within the grace period.
    assert_eq!(violations(|h| h.stays = vec![stay("ann", 10, None), stay("bob", 20, Some(50))]), [FalseExit]);
}

#[test]
fn an_exit_just_after_a_join_is_excused_only_by_an_unreported_leave() {
    let late = || change(39, 40, "bob", false, 1);
    assert_eq!(violations(|h| h.deliveries[2] = late()), []);
    assert_eq!(violations(|h| h.deliveries.push(late())), [FalseExit]);
    assert_eq!(violations(|h| h.deliveries[2..4].fill(change(45, 45, "bob", false, 1))), [FalseExit]);
}

#[test]
fn a_sync_that_omits_a_present_user_is_a_false_exit() {
    let (reset, synced, ann) = (|| marker("room.reset"), || marker("room.synced"), || change(10, 10, "ann", true, 1));
    assert_eq!(violations(|h| h.deliveries.extend([reset(), ann(), synced()])), []);
    assert_eq!(violations(|h| h.deliveries.extend([reset(), synced(), ann()])), [FalseExit]);
}

#[test]
fn the_receiver_must_end_with_the_truth() {
    assert_eq!(violations(|h| h.deliveries.truncate(4)), [LostExit]);
    assert_eq!(violations(|h| h.deliveries[4].is_accepted = false), [LostExit]);
    assert_eq!(violations(|h| h.stays.push(stay("cy", 70, None))), [LostJoin]);
    assert_eq!(violations(|h| h.deliveries.push(change(60, 60, "eve", false, 1))), [Phantom]);
}

#[test]
fn a_wrong_count_is_detected() {
    for users in [1, 3] {
        assert_eq!(violations(|h| h.deliveries[1] = change(20, 20, "bob", true, users)), [WrongCount]);
    }
    assert_eq!(violations(|h| h.deliveries[4] = change(50, 50, "bob", false, 0)), [WrongCount, WrongFinalCount]);
}

#[test]
fn versions_must_rise_and_have_one_content() {
    assert!(violations(|h| h.deliveries[3] = change(25, 40, "bob", true, 2)).contains(&VersionFell));
    assert!(violations(|h| h.deliveries[1] = change(5, 20, "bob", true, 1)).contains(&VersionFell));
    assert_eq!(violations(|h| h.deliveries.push(change(20, 30, "bob", false, 1))), [VersionReused]);
    assert!(violations(|h| h.deliveries[1] = change(10, 20, "bob", true, 2)).contains(&VersionReused));
}
