//! A panic in the work for one partition affects only that partition, and only for a short time. A panic in work for all partitions ends
//! the node.

use super::{
    client::{Client, Services, status},
    stage::{PARTITIONS, Stage},
};
use rollcall_api::service::{Caller, ServiceError, prelude::*};
use rollcall_node::{
    home::partition::HomePartition,
    requests::{request::serve, writes::Heartbeat},
};
use rollcall_presence::{Activity, Device, ListKind, PartitionId, SessionId, SessionSpec, UserId, partition_of};
use std::sync::{Arc, atomic::Ordering};

/// Two users whose home is node 0, in different partitions.
fn neighbours() -> (UserId, UserId) {
    let alice = Stage::user_at(0, 0);
    let mut others = (1..).map(|nth| Stage::user_at(0, nth));
    let other = others.find(|other| partition_of(other, PARTITIONS) != partition_of(&alice, PARTITIONS)).unwrap();
    (alice, other)
}

fn home_of<'a>(stage: &'a Stage, user: &UserId) -> &'a Arc<HomePartition> {
    stage.group_home(0, partition_of(user, PARTITIONS))
}

/// Makes something fail at the home of `user`, and waits until the home has started again.
async fn fail(stage: &Stage, user: &UserId, breaking: impl FnOnce()) {
    let home = home_of(stage, user);
    let before = home.leader_term().unwrap();
    breaking();
    let is_anew = || home.leader_term().is_some_and(|now| now.is_after(&before));
    stage.until("the partition was taken up anew", is_anew).await;
}

/// Makes the partition's actor panic `times` times. The actor reads its group for a heartbeat of an unknown session, and whenever it
/// starts as the home.
fn break_its_actor(stage: &Stage, user: &UserId, times: u32) {
    stage.group(0, user).breaks.store(times, Ordering::Relaxed);
    let (home, session) = (home_of(stage, user).clone(), SessionId::new("unknown").unwrap());
    let heartbeat = Heartbeat { user: user.clone(), session, update: Default::default(), key: None };
    tokio::spawn(async move { serve(&home, None, heartbeat).await });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_whose_actor_panicked_is_restarted_and_no_update_is_lost() {
    let stage = Stage::new().await;
    let (alice, bob) = (Stage::user_at(0, 0), Stage::user_at(1, 0));
    stage.list(0, &alice, ListKind::Contacts, &[&bob], &[]).await;
    let mut friend = Client::connect(&stage, 1, &bob).await;
    friend.watch(&[&alice]).await;
    let online = Client::connect(&stage, 2, &alice).await;
    friend.until("online", |c| c.sees(&alice, "status", "online")).await;
    fail(&stage, &alice, || break_its_actor(&stage, &alice, 1)).await;
    stage.put(2, &alice, "after it").await;
    friend.until("what came after", |c| c.sees(&alice, "text", "after it")).await;
    assert_eq!(stage.service(1).sessions(&Caller::EXEMPT, &alice).await.unwrap().len(), 1);
    drop(online);
    friend.until("its session ends", |c| c.sees(&alice, "status", "offline")).await;
    assert_eq!(friend.offlines(), 1, "{:?}", friend.reported);
    drop(friend);
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_failures_in_a_minute_make_only_that_partition_unhealthy_until_it_recovers() {
    let stage = Stage::new().await;
    let (alice, neighbour) = neighbours();
    let unhealthy = async || -> Vec<PartitionId> {
        let status = stage.service(1).cluster_status().await;
        assert_eq!(status.healthy, status.partitions.iter().all(|p| p.healthy));
        status.partitions.iter().filter(|p| !p.healthy).map(|p| p.id).collect()
    };
    assert_eq!(unhealthy().await, []);
    break_its_actor(&stage, &alice, u32::MAX);
    stage.until("it is given up", || home_of(&stage, &alice).is_suspended()).await;
    for at in 0..2 {
        let rejected = stage.write(at, &alice, status("lost")).await;
        assert!(matches!(rejected, Err(ServiceError::Unavailable { .. })), "{rejected:?}");
        stage.put(at, &neighbour, "as ever").await;
    }
    assert_eq!(unhealthy().await, [partition_of(&alice, PARTITIONS)]);
    assert!(stage.service(0).ready().await.is_ok(), "the others are served");

    stage.group(0, &alice).breaks.store(0, Ordering::Relaxed);
    stage.nodes[0].clock.missed_ms.store(60_000, Ordering::Relaxed);
    stage.until("it is taken up again", || home_of(&stage, &alice).leader_term().is_some()).await;
    stage.put(1, &alice, "back").await;
    assert_eq!(unhealthy().await, []);
    assert_eq!(*stage.nodes[0].fatal.lock().unwrap(), [] as [String; 0]);
    stage.end().await;
}

/// The lease checks of all partitions run in one task.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_one_partition_does_not_stop_the_maintenance_of_the_others() {
    let stage = Stage::new().await;
    let (alice, neighbour) = neighbours();
    for user in [&alice, &neighbour] {
        // Leases are checked only for homes with deadlines, so open a session.
        let session = SessionId::new(&format!("of-{user}")).unwrap();
        let open = SessionSpec::Http(session, Device::new("web").unwrap(), Activity::Active.into()).into();
        stage.write(0, user, open).await.unwrap();
        fail(&stage, user, || stage.group(0, user).breaks_confirming.store(true, Ordering::Relaxed)).await;
        stage.put(0, user, "well").await;
    }
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_a_task_shared_by_all_partitions_stops_the_node_with_the_reason() {
    let stage = Stage::new().await;
    stage.nodes[0].clock.is_broken.store(true, Ordering::Relaxed);
    let reasons = || stage.nodes[0].fatal.lock().unwrap().clone();
    let is_told = || reasons().iter().any(|why| why.contains("advancing timers") && why.contains("planned"));
    stage.until("the node ends", is_told).await;
    stage.nodes[0].clock.is_broken.store(false, Ordering::Relaxed);
    stage.end().await;
}
