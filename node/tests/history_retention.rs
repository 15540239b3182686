//! History entries that are too old are not shown, and are deleted from the disk even if their user does nothing more.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

use crate::single_home::{self, DEADLINE, SingleHome, open, write};
use rollcall_node::{
    home::{partition::HomeConfig, storage::expiry::drop_expired},
    requests::{request::serve, users::ReadHistory, writes::Write},
};
use rollcall_presence::{
    HistoryEntry, Intent, PartitionId, RequestKey, UserId, Visibility, limits::GROUP_MARK_RETENTION_S,
};
use std::sync::atomic::Ordering;

const AGE_MS: u64 = 100_000;

fn rules() -> HomeConfig {
    HomeConfig {
        visibility: Some(Visibility::Everyone),
        session_ttl_ms: 86_400_000,
        grace_ms: 1_000,
        history_age_ms: AGE_MS,
        room_members: 1_000,
    }
}

fn alice() -> UserId {
    UserId::new("alice").unwrap()
}

async fn page(single_home: &SingleHome, before: Option<u64>, limit: u32) -> Vec<u64> {
    let request = ReadHistory { user: alice(), from: 0, to: u64::MAX, before, limit };
    serve(&single_home.home, None, request).await.unwrap().into_iter().map(|entry| entry.seq).collect()
}

/// All stored entries, including those that are not shown.
fn stored(single_home: &SingleHome) -> Vec<HistoryEntry> {
    let partition = single_home.cluster.partition(PartitionId(0));
    partition.read(|view| view.history(&alice(), 0, u64::MAX, None, 1_000).unwrap()).unwrap()
}

/// A home with a history of which one part is older than the rest.
async fn with_history() -> SingleHome {
    let single_home = SingleHome::start(rules()).await;
    write(&single_home.home, &alice(), open()).await;
    for expires_in_s in 1_000..1_005 {
        write(&single_home.home, &alice(), single_home::status(expires_in_s)).await;
    }
    single_home.advance(AGE_MS / 2);
    for expires_in_s in 2_000..2_003 {
        write(&single_home.home, &alice(), single_home::status(expires_in_s)).await;
    }
    single_home
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_pages_omit_expired_entries() {
    let single_home = with_history().await;
    assert_eq!(page(&single_home, None, 100).await, [8, 7, 6, 5, 4, 3, 2, 1, 0]);
    single_home.advance(AGE_MS / 2);
    assert_eq!(stored(&single_home).len(), 9, "nothing was dropped yet");
    assert_eq!(page(&single_home, None, 2).await, [8, 7]);
    assert_eq!(page(&single_home, Some(7), 2).await, [6]);
    assert_eq!(page(&single_home, Some(6), 2).await, [] as [u64; 0]);
    single_home.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sweep_drops_only_the_expired_history_of_inactive_users() {
    let single_home = with_history().await;
    single_home.advance(AGE_MS / 2);
    let sweeping = tokio::spawn(drop_expired(vec![single_home.home.clone()]));
    until("half is dropped", || stored(&single_home).len() <= 3).await;
    assert_eq!(page(&single_home, None, 100).await, [8, 7, 6]);
    sweeping.abort();
    single_home.stop().await;
}

/// Waits until `condition` holds.
async fn until(what: &str, condition: impl Fn() -> bool) {
    let holds = async {
        while !condition() {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(DEADLINE, holds).await.unwrap_or_else(|_| panic!("not in time: {what}"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_history_expires_while_the_clock_is_unconfirmed() {
    let single_home = with_history().await;
    let hands = single_home.hands.clone();
    hands.is_unsure.store(true, Ordering::Relaxed);
    hands.ahead_ms.store(AGE_MS * 9, Ordering::Relaxed);
    let sweeping = tokio::spawn(drop_expired(vec![single_home.home.clone()]));
    until("two looks", || hands.checks.load(Ordering::Relaxed) >= 2).await;
    assert_eq!(stored(&single_home).len(), 9);
    hands.is_unsure.store(false, Ordering::Relaxed);
    until("all is too old", || stored(&single_home).is_empty()).await;
    sweeping.abort();
    single_home.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sweep_corrects_future_timestamps_without_any_client_write() {
    let single_home = SingleHome::start_with_one_clock(rules()).await;
    let partition = single_home.cluster.partition(PartitionId(0));
    let ahead_until = || partition.read(|view| view.ahead_until()).unwrap();
    write(&single_home.home, &alice(), open()).await;
    single_home.hands.ahead_ms.store(AGE_MS / 2, Ordering::Relaxed);
    write(&single_home.home, &alice(), single_home::status(2)).await;
    single_home.hands.ahead_ms.store(0, Ordering::Relaxed);
    until("time is put right", || ahead_until() > 0).await;
    let sweeping = tokio::spawn(drop_expired(vec![single_home.home.clone()]));
    until("nothing is ahead", || ahead_until() == 0).await;
    let (time, record) = partition.read(|view| (view.ledger().now, view.record(&alice()).unwrap().unwrap())).unwrap();
    assert!(record.setting.expires_at <= Some(time + 2_000) && record.shown.since <= Some(time));
    assert!(stored(&single_home).iter().all(|entry| entry.at <= time));
    sweeping.abort();
    single_home.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_idempotency_key_and_the_mark_of_a_deletion_are_dropped_when_they_expire() {
    let single_home = with_history().await;
    let key = Some(RequestKey::new("a-key", [1; 32]));
    serve(&single_home.home, None, Write { user: alice(), intent: Intent::DeleteUser, key }).await.unwrap();
    let now = || {
        single_home
            .cluster
            .partition(PartitionId(0))
            .read(|view| view.expired(None, 10, u64::MAX, 1, u32::MAX).unwrap())
    };
    assert_eq!(now().unwrap().remains, [alice()], "its row remains for a repeated request");
    single_home.advance(GROUP_MARK_RETENTION_S * 1_000);
    let sweeping = tokio::spawn(drop_expired(vec![single_home.home.clone()]));
    until("its row is gone", || now().unwrap().last.is_none()).await;
    sweeping.abort();
    single_home.stop().await;
}
