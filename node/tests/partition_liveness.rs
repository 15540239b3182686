//! Until when a partition counts as alive. After all memory is lost, this is the only trace of when its users were online.

use crate::single_home::{DEADLINE, SingleHome, observed::ObservedGroup, open, until, write};
use rollcall_cluster::Observer as _;
use rollcall_node::home::partition::{HomeConfig, HomePartition};
use rollcall_presence::{
    Command, CommandReply, Intent, Ledger, Outcome, PartitionId, SessionId, UserId, Visibility,
    command::HISTORY_AGE_NEVER,
};
use std::sync::{Arc, atomic::Ordering};
use tokio::sync::oneshot;

const DAY_MS: u64 = 86_400_000;
const MINUTE_MS: u64 = 60_000;

fn alice() -> UserId {
    UserId::new("alice").unwrap()
}

/// A home with one user online, who does not have to be seen for a day.
async fn online() -> SingleHome {
    let rules = HomeConfig {
        visibility: Some(Visibility::Everyone),
        session_ttl_ms: DAY_MS,
        grace_ms: 1_000,
        history_age_ms: HISTORY_AGE_NEVER,
        room_members: 1_000,
    };
    let single_home = SingleHome::start(rules).await;
    write(&single_home.home, &alice(), open()).await;
    single_home
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_client_stalls_alive_until_on_a_new_home_for_less_than_a_minute() {
    let mut single_home = online().await;
    let group = single_home.cluster.partition(PartitionId(0)).clone();
    single_home.take_over(group, |_| ()).await;
    until("her session is known", async || !single_home.home.last_seen(true).await.is_empty()).await;
    let before = single_home.home.alive_until().await;
    let goes_on = async |for_ms| {
        for _ in (0..for_ms).step_by(500) {
            single_home.advance(500);
            single_home.home.tick();
        }
        single_home.home.alive_until().await > before
    };
    assert!(!goes_on(500).await, "she may have gone with the home before");
    assert!(goes_on(MINUTE_MS - 500).await);
    single_home.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_learn_that_a_partition_is_alive_even_without_recent_heartbeats() {
    let mut single_home = online().await;
    let home = single_home.home.clone();
    assert_eq!(home.last_seen(false).await.concat().len(), 1);
    single_home.advance(DAY_MS / 2);
    let reported = home.last_seen(false).await.concat();
    let group = single_home.cluster.partition(PartitionId(0)).clone();
    single_home.take_over(group, |replica| replica.merge_last_seen(reported, false)).await;
    assert_eq!(single_home.home.alive_until().await, home.alive_until().await);
    single_home.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_that_starts_in_1970_still_knows_until_when_its_users_were_online() {
    let mut single_home = online().await;
    let noted = single_home.home.alive_until().await;
    let group = single_home.cluster.partition(PartitionId(0)).clone();
    single_home.hands.ahead_ms.store(noted.wrapping_neg(), Ordering::Relaxed);
    single_home.take_over(group, |home| home.restore_alive_until(noted)).await;
    until("her session is known", async || !single_home.home.last_seen(true).await.is_empty()).await;
    assert_eq!(single_home.home.last_seen(true).await[0][0].at, noted);
    single_home.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_home_does_not_wait_for_a_session_that_ends_during_the_takeover() {
    let mut single_home = online().await;
    let inner = single_home.cluster.partition(PartitionId(0)).clone();
    let group = ObservedGroup::new(inner);
    let (reported, ended) = oneshot::channel();
    let fanout = single_home.fanout.clone();
    let prepare = |_: &Arc<HomePartition>| {
        let intent = Intent::DeleteUser;
        let command = Command { user: alice(), term: 1, at: 0, key: None, intent };
        let nothing = Outcome::unchanged(&Ledger::default(), &command, Ok(CommandReply::Done));
        let outcome = Outcome { ended: vec![SessionId::new("a-session").unwrap()], ..nothing };
        group.during_recovery(move || {
            fanout.applied(PartitionId(0), 1, &[Arc::new(outcome)]);
            reported.send(()).unwrap();
        });
    };
    single_home.take_over(group.clone(), prepare).await;
    tokio::time::timeout(DEADLINE, ended).await.unwrap().unwrap();
    assert!(single_home.home.leader_term().is_some() && single_home.home.last_seen(true).await.is_empty());
    single_home.stop().await;
}
