//! When a partition's sync announces, compares, and marks presences as stale.

use super::*;
use crate::edge::sync::comparison::{OVERTAKING_DIGESTS_MAX, SAME_DIFFERENCES_MAX};
use rollcall_presence::NodeInstance;

fn node(name: &str) -> NodeName {
    NodeName::new(name).unwrap()
}

fn leader_term(name: &str, number: u64) -> LeaderTerm {
    LeaderTerm { instance: NodeInstance { node: node(name), generation: 1 }, term: number, number }
}

const TICK: SyncEvent = SyncEvent::Tick { in_use: true };
const ANNOUNCE: SyncEffect = SyncEffect::Announce;

/// A digest from n1, which has sent `number` batches. `difference` is that of the first bucket.
fn compared(number: u64, difference: u64) -> SyncEvent {
    let mut buckets = BucketDigest::default();
    buckets.0[0] = difference;
    SyncEvent::Compared(Box::new(Compared {
        leader_term: leader_term("n1", 1),
        number,
        difference: buckets,
        stale: false,
    }))
}

/// A sync that has announced everything to n1 at time 0.
fn settled() -> PartitionSync {
    let mut sync = PartitionSync::new(0, 0);
    sync.on(SyncEvent::Leader(Some(node("n1"))), 0);
    assert_eq!(sync.on(TICK, 0), [ANNOUNCE]);
    sync.on(SyncEvent::Subscribed(leader_term("n1", 1), 0), 0);
    let announced = SyncEvent::Announced { leader_term: leader_term("n1", 1), number: 0, stale: false };
    // This also makes presences fresh that came from a replica.
    assert_eq!(sync.on(announced, 0), [SyncEffect::Stale(false)]);
    assert!(sync.is_settled());
    sync
}

#[test]
fn everything_is_announced_to_a_new_home_once() {
    let mut sync = settled();
    assert!(sync.on(TICK, 1).is_empty());
    sync.on(SyncEvent::TermStarted(leader_term("n2", 2)), 1);
    sync.on(SyncEvent::Leader(Some(node("n2"))), 1);
    assert_eq!(sync.on(TICK, 1), [ANNOUNCE]);
    assert!(sync.on(TICK, 2).is_empty(), "one at a time");
    sync.on(SyncEvent::Announced { leader_term: leader_term("n2", 2), number: 0, stale: false }, 3);
    sync.on(SyncEvent::TermStarted(leader_term("n2", 2)), 4);
    assert!(sync.on(TICK, 5).is_empty(), "it is known already");
}

#[test]
fn a_reminder_from_a_deposed_home_causes_no_announcement() {
    let mut sync = settled();
    sync.on(SyncEvent::TermStarted(leader_term("n2", 0)), 1);
    assert!(sync.is_settled());
}

#[test]
fn only_a_lease_lapse_of_the_current_home_starts_a_comparison() {
    let mut sync = settled();
    sync.on(SyncEvent::LeaseLapsed(NodeName::new("n2").unwrap()), 1);
    assert!(sync.on(TICK, 2).is_empty());
    sync.on(SyncEvent::LeaseLapsed(NodeName::new("n1").unwrap()), 3);
    assert_eq!(sync.on(TICK, 4), [SyncEffect::Compare]);
}

#[test]
fn a_lease_lapse_does_not_speed_up_a_comparison_in_progress() {
    let mut sync = settled();
    sync.on(compared(0, 1), 1);
    sync.on(SyncEvent::LeaseLapsed(NodeName::new("n1").unwrap()), 2);
    assert!(sync.on(TICK, 3).is_empty());
}

#[test]
fn a_reminder_does_not_repeat_an_announcement_in_flight() {
    let mut sync = settled();
    sync.on(SyncEvent::TermStarted(leader_term("n2", 2)), 1);
    assert_eq!(sync.on(TICK, 1), [ANNOUNCE]);
    sync.on(SyncEvent::TermStarted(leader_term("n2", 2)), 2);
    sync.on(SyncEvent::Announced { leader_term: leader_term("n2", 2), number: 0, stale: false }, 3);
    assert!(sync.is_settled());
}

#[test]
fn a_home_that_restarts_within_the_same_term_gets_a_full_announcement() {
    let mut sync = settled();
    sync.on(SyncEvent::TermStarted(LeaderTerm { number: 2, ..leader_term("n1", 1) }), 1);
    assert_eq!(sync.on(TICK, 1), [ANNOUNCE]);
}

#[test]
fn a_gap_between_batches_causes_an_announcement_and_a_duplicate_does_not() {
    let mut sync = settled();
    for number in [1, 2, 3, 3] {
        sync.on(SyncEvent::UpdateBatch(leader_term("n1", 1), number), 1);
    }
    assert!(sync.on(TICK, 1).is_empty());
    sync.on(SyncEvent::UpdateBatch(leader_term("n1", 1), 5), 1);
    assert_eq!(sync.on(TICK, 1), [ANNOUNCE]);
}

#[test]
fn a_gap_while_announcing_is_repaired_too() {
    let mut sync = settled();
    sync.on(SyncEvent::Linked(node("n1")), 1);
    assert_eq!(sync.on(TICK, 1), [ANNOUNCE]);
    sync.on(SyncEvent::UpdateBatch(leader_term("n1", 1), 7), 1);
    let announced = sync.on(SyncEvent::Announced { leader_term: leader_term("n1", 1), number: 5, stale: false }, 1);
    assert_eq!(announced, [], "what is held may be older than 6, and is not to be called fresh");
    assert_eq!(sync.on(TICK, 1 + SYNC_RETRY_MS), [ANNOUNCE], "6 is missing");
    sync.on(SyncEvent::UpdateBatch(leader_term("n1", 1), 8), 2);
    sync.on(SyncEvent::Announced { leader_term: leader_term("n1", 1), number: 7, stale: false }, 2);
    assert!(sync.on(TICK, 2 + SYNC_RETRY_MS).is_empty());
}

#[test]
fn a_lost_last_batch_is_detected_when_digests_are_compared() {
    let mut sync = settled();
    let mut now = COMPARE_INTERVAL_MS;
    for _ in 0..OVERTAKING_DIGESTS_MAX {
        assert_eq!(sync.on(TICK, now), [SyncEffect::Compare]);
        sync.on(compared(1, 0), now);
        now += COMPARE_RETRY_MS;
    }
    assert_eq!(sync.on(TICK, now), [ANNOUNCE]);
}

#[test]
fn equal_digests_cause_no_announcement() {
    let mut sync = settled();
    assert_eq!(sync.on(TICK, COMPARE_INTERVAL_MS), [SyncEffect::Compare]);
    sync.on(compared(0, 0), COMPARE_INTERVAL_MS);
    assert!(sync.on(TICK, COMPARE_INTERVAL_MS + COMPARE_RETRY_MS).is_empty());
    assert!(settled().on(SyncEvent::Tick { in_use: false }, COMPARE_INTERVAL_MS).is_empty(), "nothing is in use");
}

#[test]
fn presences_are_stale_while_their_home_is_lost_and_fresh_after_an_announcement() {
    let mut sync = settled();
    sync.on(SyncEvent::Unlinked(node("n2")), 10);
    assert!(sync.on(TICK, 10 + HOME_LOST_MS).is_empty(), "another node's link");
    sync.on(SyncEvent::Unlinked(node("n1")), 20);
    assert!(sync.on(TICK, 19 + HOME_LOST_MS).is_empty(), "a home may move meanwhile");
    assert_eq!(sync.on(TICK, 20 + HOME_LOST_MS), [SyncEffect::Stale(true)]);
    sync.on(SyncEvent::Linked(node("n1")), 9_000);
    assert_eq!(sync.on(TICK, 9_000), [ANNOUNCE]);
    let announced = SyncEvent::Announced { leader_term: leader_term("n1", 1), number: 0, stale: false };
    assert_eq!(sync.on(announced, 9_001), [SyncEffect::Stale(false)]);
}

#[test]
fn an_isolated_node_trusts_no_home_not_even_itself() {
    let mut sync = settled();
    sync.on(SyncEvent::ReachesMajority(false), 0);
    sync.on(SyncEvent::Leader(Some(node("n3"))), 1);
    assert_eq!(sync.on(TICK, 1), [ANNOUNCE]);
    assert!(sync.on(SyncEvent::Announced { leader_term: leader_term("n3", 1), number: 0, stale: false }, 2).is_empty());
    assert!(sync.on(SyncEvent::Tick { in_use: false }, HOME_LOST_MS).contains(&SyncEffect::Stale(true)));
    sync.on(SyncEvent::ReachesMajority(true), HOME_LOST_MS);
    sync.on(SyncEvent::NotAnnounced, HOME_LOST_MS);
    assert_eq!(sync.on(TICK, HOME_LOST_MS + SYNC_RETRY_MS), [ANNOUNCE]);
    let announced = SyncEvent::Announced { leader_term: leader_term("n3", 1), number: 0, stale: false };
    assert_eq!(sync.on(announced, 9_000), [SyncEffect::Stale(false)]);
}

#[test]
fn a_home_that_cannot_confirm_its_lease_is_retried() {
    let mut sync = settled();
    sync.on(SyncEvent::Linked(node("n1")), 0);
    assert_eq!(sync.on(TICK, 0), [ANNOUNCE]);
    sync.on(SyncEvent::Announced { leader_term: leader_term("n1", 1), number: 0, stale: true }, 0);
    assert!(!sync.is_settled());
    assert_eq!(sync.on(TICK, COMPARE_RETRY_MS), [ANNOUNCE]);
}

#[test]
fn an_unconfirmed_presence_causes_an_announcement_and_is_fresh_afterwards() {
    let mut sync = settled();
    sync.on(SyncEvent::Unconfirmed, 5);
    assert!(!sync.is_settled());
    assert_eq!(sync.on(TICK, 5 + SYNC_RETRY_MS), [ANNOUNCE]);
    let announced = SyncEvent::Announced { leader_term: leader_term("n1", 1), number: 0, stale: false };
    assert_eq!(sync.on(announced, 400), [SyncEffect::Stale(false)]);
}

#[test]
fn the_whole_partition_turns_stale_if_no_home_confirms_it_in_time() {
    let mut sync = settled();
    sync.on(SyncEvent::Unconfirmed, 5);
    assert_eq!(sync.on(TICK, 5 + SYNC_RETRY_MS), [ANNOUNCE]);
    sync.on(SyncEvent::NotAnnounced, 400);
    assert!(sync.on(TICK, 5 + HOME_LOST_MS).contains(&SyncEffect::Stale(true)));
}

#[test]
fn a_relinked_node_triggers_a_comparison_because_it_may_be_the_new_home() {
    let mut sync = settled();
    sync.on(SyncEvent::Linked(node("n2")), 10);
    assert_eq!(sync.on(TICK, 10), [SyncEffect::Compare]);
}

#[test]
fn announcements_to_an_unknown_home_are_retried_at_an_interval() {
    let mut sync = settled();
    sync.on(SyncEvent::Leader(None), 10);
    assert!(sync.on(TICK, 9 + SYNC_RETRY_MS).is_empty());
    assert_eq!(sync.on(TICK, 10 + SYNC_RETRY_MS), [ANNOUNCE]);
    sync.on(SyncEvent::NotAnnounced, 1_000);
    assert!(sync.on(TICK, 999 + SYNC_RETRY_MS).is_empty());
    assert_eq!(sync.on(TICK, 1_000 + SYNC_RETRY_MS), [ANNOUNCE]);
    let announced = SyncEvent::Announced { leader_term: leader_term("n2", 2), number: 0, stale: false };
    assert_eq!(sync.on(announced, 1_400), [SyncEffect::Stale(false)]);
    assert!(sync.is_settled());
}

#[test]
fn presences_received_while_stale_are_marked_stale_when_the_home_is_lost_again() {
    let mut sync = settled();
    sync.on(SyncEvent::Unlinked(node("n1")), 0);
    assert_eq!(sync.on(TICK, HOME_LOST_MS), [SyncEffect::Stale(true)]);
    // The home is back and serves requests, but is lost again before the announcement to it is complete.
    sync.on(SyncEvent::Linked(node("n1")), 3_000);
    sync.on(SyncEvent::Unlinked(node("n1")), 3_050);
    assert_eq!(sync.on(TICK, 3_100), [ANNOUNCE]);
    assert!(sync.on(TICK, 3_049 + HOME_LOST_MS).is_empty());
    assert_eq!(sync.on(TICK, 3_050 + HOME_LOST_MS), [SyncEffect::Stale(true)]);
    assert!(sync.on(TICK, 3_051 + HOME_LOST_MS).is_empty(), "once a loss");
    sync.on(SyncEvent::NotAnnounced, 6_000);
    assert!(sync.on(TICK, 6_000 + HOME_LOST_MS).contains(&SyncEffect::Stale(true)), "it is lost still");
}

fn position(sync: &PartitionSync) -> Option<u64> {
    sync.position().map(|position| position.number)
}

#[test]
fn no_barrier_passes_after_a_gap_until_the_home_has_confirmed_all_views() {
    let (mut sync, home) = (settled(), leader_term("n1", 1));
    sync.on(SyncEvent::UpdateBatch(home.clone(), 1), 1);
    assert_eq!(position(&sync), Some(1));
    sync.on(SyncEvent::UpdateBatch(home.clone(), 3), 1);
    assert_eq!(position(&sync), None, "2 is missing");
    assert_eq!(sync.on(TICK, 1), [ANNOUNCE]);
    // Another batch is lost after the home has said how many it had sent.
    sync.on(SyncEvent::UpdateBatch(home.clone(), 5), 2);
    sync.on(SyncEvent::Subscribed(home.clone(), 3), 2);
    assert_eq!(position(&sync), None, "4 is missing");
    sync.on(SyncEvent::Announced { leader_term: home.clone(), number: 3, stale: false }, 2);
    assert_eq!(sync.on(TICK, 2 + SYNC_RETRY_MS), [ANNOUNCE]);
    sync.on(SyncEvent::Subscribed(home.clone(), 5), 400);
    sync.on(SyncEvent::UpdateBatch(home, 6), 400);
    assert_eq!(position(&sync), Some(6));
}

#[test]
fn a_batch_that_could_not_be_applied_counts_as_lost() {
    let (mut sync, home) = (settled(), leader_term("n1", 1));
    sync.on(SyncEvent::Linked(node("n1")), 1);
    assert_eq!(sync.on(TICK, 1), [ANNOUNCE]);
    sync.on(SyncEvent::UnusableBatch(home.clone(), 1), 1);
    sync.on(SyncEvent::Subscribed(home.clone(), 0), 2);
    assert_eq!(position(&sync), None);
    assert_eq!(sync.on(SyncEvent::Announced { leader_term: home, number: 0, stale: false }, 2), []);
    assert_eq!(sync.on(TICK, 2 + SYNC_RETRY_MS), [ANNOUNCE]);
}

#[test]
fn a_new_home_is_current_after_the_announcement_and_batches_of_the_old_one_are_outdated() {
    let (mut sync, old, new) = (settled(), leader_term("n1", 1), leader_term("n2", 2));
    sync.on(SyncEvent::TermStarted(new.clone()), 1);
    assert_eq!(sync.on(TICK, 1), [ANNOUNCE]);
    sync.on(SyncEvent::UpdateBatch(new.clone(), 1), 1);
    assert_eq!(position(&sync), None);
    sync.on(SyncEvent::Subscribed(new.clone(), 0), 2);
    assert_eq!(sync.position(), Some(StreamPosition { term: new.id(), number: 1 }));
    sync.on(SyncEvent::Announced { leader_term: new.clone(), number: 0, stale: false }, 2);
    assert!(sync.is_outdated(&old) && sync.is_superseded(&old) && !sync.is_outdated(&new));
    sync.on(SyncEvent::UpdateBatch(old, 9), 3);
    assert!(sync.on(TICK, 3).is_empty(), "nothing is missing");
    sync.on(SyncEvent::UpdateBatch(new, 2), 4);
    assert_eq!(position(&sync), Some(2));
}

#[test]
fn differences_that_come_and_go_cause_no_announcement() {
    let mut sync = settled();
    for round in 0..20 {
        let now = COMPARE_INTERVAL_MS + round * COMPARE_RETRY_MS;
        assert_eq!(sync.on(TICK, now), [SyncEffect::Compare]);
        sync.on(compared(0, 1 + round), now);
    }
    assert!(sync.is_settled());
}

#[test]
fn a_lasting_difference_causes_an_announcement() {
    let mut sync = settled();
    (0..SAME_DIFFERENCES_MAX).for_each(|_| drop(sync.on(compared(0, 1), 2)));
    assert_eq!(sync.on(TICK, 2), [ANNOUNCE]);
}
