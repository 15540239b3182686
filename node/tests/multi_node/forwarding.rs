//! Every node accepts every request. It takes one hop to the home, and one more if the known leader is outdated, but the response is always
//! right.

use super::{
    client::{Client, Services, status},
    links::Sent,
    stage::{PARTITIONS, Stage, node_name},
};
use rollcall_api::service::{Caller, GroupScope, ServiceError, prelude::*};
use rollcall_cluster::Role;
use rollcall_node::{
    home::raft_group::RaftGroup,
    requests::table::AnyHomeRequest,
    routing::to_home::{HomeCall, Target, ToHome},
};
use rollcall_presence::{
    Activity, Device, RequestKey, RoomId, SessionId, SessionSpec, SessionUpdate, UserId, Viewer,
    limits::KEY_RESPONSES_MAX, partition_of, partition_of_room,
};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

/// A user with an active HTTP session.
async fn http_session(stage: &Stage) -> (UserId, SessionId) {
    let (user, session) = (Stage::user_at(0, 0), SessionId::new("http").unwrap());
    let open = SessionSpec::Http(session.clone(), Device::new("web").unwrap(), Activity::Active.into()).into();
    stage.write(0, &user, open).await.unwrap();
    (user, session)
}

#[tokio::test(start_paused = true)]
async fn any_node_takes_any_request() {
    let stage = Stage::new().await;
    for home in 0..3 {
        let user = Stage::user_at(home, 0);
        for at in 0..3 {
            stage.put(at, &user, &format!("from {at}")).await;
            for reader in &stage.nodes {
                let (setting, seen) = reader.service.status(&Caller::EXEMPT, &user).await.unwrap();
                assert_eq!(setting.text.as_deref(), Some(format!("from {at}").as_str()));
                assert!(!seen.stale);
            }
        }
    }
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_stale_hint_costs_a_hop_and_never_causes_a_wrong_response() {
    let stage = Stage::new().await;
    let user = Stage::user_at(0, 0);
    let partition = partition_of(&user, PARTITIONS);
    stage.set_known_leader(partition, 2, Some(1)); // node 1 is not the home
    stage.put(2, &user, "found").await;
    let (setting, seen) = stage.nodes[2].service.status(&Caller::EXEMPT, &user).await.unwrap();
    assert_eq!((setting.text.as_deref(), seen.stale), (Some("found"), false));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_finds_the_home_even_if_the_first_replica_it_queries_does_not_know_it() {
    let stage = Stage::new().await;
    let user = Stage::user_at(1, 0);
    let partition = partition_of(&user, PARTITIONS);
    stage.group(2, &user).held.store(false, Ordering::Relaxed);
    stage.set_known_leader(partition, 0, None);
    stage.set_known_leader(partition, 2, Some(0));
    stage.put(2, &user, "found").await;
    let (setting, seen) = stage.nodes[2].service.status(&Caller::EXEMPT, &user).await.unwrap();
    assert_eq!((setting.text.as_deref(), seen.stale), (Some("found"), false));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_without_requests_still_finds_the_home_for_its_watchers() {
    let stage = Stage::new().await;
    let user = Stage::user_at(1, 0);
    let partition = partition_of(&user, PARTITIONS);
    let group = stage.group(2, &user);
    group.held.store(false, Ordering::Relaxed);
    stage.set_known_leader(partition, 2, None);
    let home = Role::Follower { leader: Some(stage.nodes[1].instance.node.clone()) };
    stage.until("the home is found", || *group.role().borrow() == home).await;
    stage.until("it has heard everything", || stage.nodes[2].assembled.home_sync.is_settled()).await;
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_replica_leaves_a_deposed_leader_that_it_still_reaches() {
    for has_watcher in [false, true] {
        let (stage, user) = (Stage::new().await, Stage::user_at(1, 0));
        let partition = partition_of(&user, PARTITIONS);
        stage.group(2, &user).held.store(false, Ordering::Relaxed);
        stage.placement.send_modify(|all| Arc::make_mut(all).partitions[usize::from(partition.0)].voters.truncate(2));
        let mut watcher = Client::connect(&stage, if has_watcher { 2 } else { 1 }, &user).await;
        watcher.watch(&[&user]).await;
        // Node 0 leads without a quorum, and a change of the placement has made it the hint again.
        stage.group(0, &user).confirms.store(false, Ordering::Relaxed);
        stage.elect(partition, 0);
        stage.until("it has begun", || stage.group_home(0, partition).leader_term().is_some()).await;
        stage.elect(partition, 1);
        tokio::time::sleep(Duration::from_secs(5)).await; // the clock is paused
        stage.set_known_leader(partition, 2, Some(0));
        if has_watcher {
            let home = Role::Follower { leader: Some(node_name(1)) };
            stage.until("the home is found", || *stage.group(2, &user).role().borrow() == home).await;
        }
        stage.service(2).sessions(&Caller::EXEMPT, &user).await.unwrap();
        stage.put(2, &user, "found").await;
        watcher.until("the text", |c| c.sees(&user, "text", "found") && c.sees(&user, "stale", false)).await;
        let mut rooms = (0..).map(|n| RoomId::new(&format!("room{n}")).unwrap());
        let room = rooms.find(|room| partition_of_room(room, PARTITIONS) == partition).unwrap();
        watcher.connection.join_room(room, None).await.unwrap();
        drop(watcher);
        stage.end().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_waits_for_a_new_home_and_is_then_executed() {
    let stage = Stage::new().await;
    let user = Stage::user_at(0, 0);
    let partition = partition_of(&user, PARTITIONS);
    stage.no_home(partition);
    let before = stage.group(2, &user).watchers();
    let writing = stage.write(2, &user, status("late"));
    let electing = async {
        stage.until("the write waits for a home", || stage.group(2, &user).watchers() > before).await;
        stage.make_home(partition, 1);
    };
    let (written, ()) = tokio::join!(writing, electing);
    written.unwrap();
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn without_a_home_presences_are_stale_and_everything_else_is_rejected() {
    let stage = Stage::new().await;
    let user = Stage::user_at(0, 0);
    stage.put(0, &user, "before").await;
    stage.no_home(partition_of(&user, PARTITIONS));
    let viewer = Viewer { user: user.clone(), service: false };
    for held in [true, false] {
        // With `held` set to `false`, node 2 has no replica, and another node's replica responds.
        stage.group(2, &user).held.store(held, Ordering::Relaxed);
        let seen = stage.nodes[2]
            .service
            .presences(&Caller::EXEMPT, &viewer, &GroupScope::All, std::slice::from_ref(&user))
            .await
            .unwrap();
        assert!(seen[0].stale, "{seen:?}");
        assert!(stage.nodes[2].service.status(&Caller::EXEMPT, &user).await.unwrap().1.stale);
        let rejected = stage.write(2, &user, status("now")).await;
        assert!(matches!(rejected, Err(ServiceError::Unavailable { .. })), "{rejected:?}");
        let rejected = stage.nodes[2].service.privacy(&Caller::EXEMPT, &user).await.map(|_| ());
        assert!(matches!(rejected, Err(ServiceError::Unavailable { .. })), "{rejected:?}");
    }
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_read_waits_for_a_home_that_briefly_cannot_confirm_its_lease() {
    let stage = Stage::new().await;
    let user = Stage::user_at(0, 0);
    stage.put(0, &user, "here").await;
    stage.group(0, &user).confirms.store(false, Ordering::Relaxed);
    let mut reading = Box::pin(stage.nodes[0].service.status(&Caller::EXEMPT, &user));
    assert!(futures::poll!(&mut reading).is_pending());
    stage.group(0, &user).confirms.store(true, Ordering::Relaxed);
    assert!(!reading.await.unwrap().1.stale);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_write_whose_response_is_lost_is_not_retried() {
    let stage = Stage::new().await;
    let user = Stage::user_at(0, 0);
    let (home, other) = (stage.nodes[0].instance.node.clone(), stage.nodes[2].instance.node.clone());
    stage.net.lose_responses(&home, &other);
    let unknown = stage.write(2, &user, status("once")).await;
    assert!(matches!(unknown, Err(ServiceError::Unavailable { .. })), "{unknown:?}");
    let reasons = stage.reasons(0, &user).await;
    assert_eq!(reasons.len(), 1, "applied {} times", reasons.len());
    stage.end().await;
}

/// Sends a write with an idempotency key to node 2, and calls `meanwhile` after its first attempt has failed. Returns whether it was
/// acknowledged, and how often it was relayed.
async fn write_with_key(stage: &Stage, user: &UserId, meanwhile: impl FnOnce()) -> (bool, usize) {
    let key = RequestKey::new("once", [7; 32]);
    let interrupting = async {
        tokio::time::sleep(Duration::from_millis(500)).await; // the clock is paused
        meanwhile();
    };
    let (written, ()) =
        tokio::join!(stage.nodes[2].service.write(&Caller::EXEMPT, user, status("once"), Some(key)), interrupting);
    assert!(matches!(written, Ok(_) | Err(ServiceError::Unavailable { .. })), "{written:?}");
    let is_relayed_write = |(_, sent): &&(_, Sent)| {
        matches!(
            sent.request(),
            Some(ToHome { target: Target::Relay(_), call: HomeCall { request: AnyHomeRequest::Write(_), .. }, .. })
        )
    };
    (written.is_ok(), stage.nodes[2].links.sent.lock().unwrap().iter().filter(is_relayed_write).count())
}

#[tokio::test(start_paused = true)]
async fn a_write_with_a_key_is_repeated_on_the_direct_path() {
    let stage = Stage::new().await;
    let user = Stage::user_at(0, 0);
    stage.net.lose_responses(&node_name(0), &node_name(2));
    assert_eq!(write_with_key(&stage, &user, || ()).await, (false, 0));
    let is_write = |(_, sent): &&(_, Sent)| matches!(sent.home_request(), Some(AnyHomeRequest::Write(_)));
    assert!(stage.nodes[2].links.sent.lock().unwrap().iter().filter(is_write).count() > 1);
    assert_eq!(stage.reasons(0, &user).await.len(), 1);
    stage.end().await;
}

fn key(name: impl ToString) -> Option<RequestKey> {
    Some(RequestKey::new(name.to_string(), [7; 32]))
}

/// Makes enough writes at node `at` to evict the response of the first.
async fn evict_responses(stage: &Stage, at: usize, user: &UserId) {
    for n in 0..=KEY_RESPONSES_MAX {
        stage.service(at).write(&Caller::EXEMPT, user, status("later"), key(n)).await.unwrap();
    }
}

fn is_unknown<T>(result: &Result<T, ServiceError>) -> bool {
    matches!(result, Err(ServiceError::Unavailable { why, .. }) if why.contains("outcome is unknown"))
}

#[tokio::test(start_paused = true)]
async fn a_nodes_retry_has_no_effect_after_its_response_was_evicted() {
    let stage = Stage::new().await;
    let ((user, session), caller) = (http_session(&stage).await, Caller::EXEMPT);
    let heartbeat = |at, activity, key| {
        let update = SessionUpdate { activity: Some(activity), ..Default::default() };
        stage.service(at).heartbeat(&caller, &user, &session, update, key)
    };
    stage.net.lose_responses(&node_name(0), &node_name(2));
    let write = stage.service(2).write(&caller, &user, status("first"), key("write"));
    let mut both = Box::pin(futures::future::join(write, heartbeat(2, Activity::Idle, key("heartbeat"))));
    assert!(tokio::time::timeout(Duration::from_millis(500), &mut both).await.is_err()); // the clock is paused
    heartbeat(0, Activity::Active, None).await.unwrap();
    evict_responses(&stage, 0, &user).await;
    stage.make_home(partition_of(&user, PARTITIONS), 1);
    let (written, beaten) = both.await;
    assert_eq!([is_unknown(&written), is_unknown(&beaten)], [true; 2], "{written:?} {beaten:?}");
    assert_eq!(stage.service(0).status(&caller, &user).await.unwrap().0.text.as_deref(), Some("later"));
    assert_eq!(stage.service(0).sessions(&caller, &user).await.unwrap()[0].activity, Activity::Active);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_first_attempt_succeeds_although_many_writes_have_overtaken_it() {
    let (stage, user, caller) = (Stage::new().await, Stage::user_at(0, 0), Caller::EXEMPT);
    stage.no_home(partition_of(&user, PARTITIONS));
    let mut write = stage.service(2).write(&caller, &user, status("slow"), key("slow"));
    assert!(tokio::time::timeout(Duration::from_millis(75), &mut write).await.is_err()); // the clock is paused
    stage.make_home(partition_of(&user, PARTITIONS), 0);
    evict_responses(&stage, 2, &user).await;
    write.await.unwrap();
    assert_eq!(stage.service(0).status(&caller, &user).await.unwrap().0.text.as_deref(), Some("slow"));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_write_without_any_response_has_an_unknown_outcome_unless_a_relay_gets_one() {
    let (stage, user) = (Stage::new().await, Stage::user_at(0, 0));
    stage.net.lose_responses(&node_name(0), &node_name(2));
    assert!(is_unknown(&stage.service(2).write(&Caller::EXEMPT, &user, status("once"), key("once")).await));
    assert_eq!(write_with_key(&stage, &user, || stage.net.cut(&node_name(2), &node_name(0))).await, (true, 1));
    assert_eq!(stage.reasons(0, &user).await.len(), 1);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_home_that_cannot_confirm_its_lease_acknowledges_no_heartbeat() {
    let stage = Stage::new().await;
    let (user, session) = http_session(&stage).await;
    stage.nodes[2].service.heartbeat(&Caller::EXEMPT, &user, &session, Default::default(), None).await.unwrap();
    stage.group(0, &user).confirms.store(false, Ordering::Relaxed);
    let rejected =
        stage.nodes[2].service.heartbeat(&Caller::EXEMPT, &user, &session, Default::default(), None).await.map(|_| ());
    assert!(matches!(rejected, Err(ServiceError::Unavailable { .. })), "{rejected:?}");
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_undoes_a_change_in_flight_and_writes_nothing_without_one() {
    let stage = Stage::new().await;
    let (user, session) = http_session(&stage).await;
    let group = stage.group(0, &user);
    let before = group.proposed.load(Ordering::Relaxed);
    let proposed = |count| move || group.proposed.load(Ordering::Relaxed) == before + count;
    let heartbeat = |activity| {
        stage.nodes[0].service.heartbeat(
            &Caller::EXEMPT,
            &user,
            &session,
            SessionUpdate { activity: Some(activity), ..Default::default() },
            None,
        )
    };
    let held = group.proposals.lock().await;
    let undone = async {
        stage.until("the change is in flight", proposed(1)).await;
        heartbeat(Activity::Active).await
    };
    let released = async {
        stage.until("both are in flight", proposed(2)).await;
        drop(held);
    };
    let (changed, undone, ()) = tokio::join!(heartbeat(Activity::Idle), undone, released);
    assert!(changed.is_ok() && undone.is_ok(), "{changed:?} {undone:?}");
    heartbeat(Activity::Active).await.unwrap();
    assert!(proposed(2)(), "what is so already is not written");
    assert_eq!(stage.nodes[0].service.sessions(&Caller::EXEMPT, &user).await.unwrap()[0].activity, Activity::Active);
    stage.end().await;
}
