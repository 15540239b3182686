//! Which connections a rebalance closes, and when it is rejected or stops.

use crate::multi_node::{
    client::{Client, Services},
    stage::{DEADLINE, Stage, node_name},
};
use rollcall_api::{
    service::{ConnectRequest, Connection, Delivery, GoodbyeReason, GroupScope, ServiceError, prelude::*},
    warnings::WarningCode,
};
use rollcall_cluster::{Peer, PresenceLane};
use rollcall_node::{
    process::grace_pauses::ExchangePauses,
    wire::{
        peer::{self, PeerRequest},
        rebalance::RebalanceShare,
    },
};
use rollcall_presence::{MemberState, PartitionId, Viewer};
use std::{
    cell::RefCell,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// Observers on one node. They stay after a goodbye, so a request that is retried finds the same mean.
struct Sockets(RefCell<Vec<Box<dyn Connection>>>);

impl Sockets {
    async fn open(stage: &Stage, at: usize, count: usize) -> Self {
        let mut connections = Vec::new();
        for nth in 0..count {
            let request = ConnectRequest {
                token: None,
                viewer: Viewer { user: Stage::user_at(at, nth), service: false },
                session: None,
                group_scope: GroupScope::All,
                watch_contacts: false,
                setting: false,
            };
            connections.push(stage.service(at).connect(request).await.unwrap().1);
        }
        Self(connections.into())
    }

    fn drained(&self) -> usize {
        let (mut connections, mut cx) = (self.0.borrow_mut(), Context::from_waker(Waker::noop()));
        let polls = connections.iter_mut().map(|connection| connection.poll_delivery(&mut cx));
        polls.filter(|poll| matches!(poll, Poll::Ready(Delivery::Goodbye { reason: GoodbyeReason::Drain, .. }))).count()
    }
}

/// Requests a rebalance until the result is `expected`: on a busy machine, a node can miss the deadline for its report.
async fn rebalance_until(stage: &Stage, expected: impl Fn(&Result<u64, ServiceError>) -> bool) {
    let deadline = Instant::now() + DEADLINE;
    loop {
        let result = stage.service(0).rebalance().await;
        if expected(&result) {
            return;
        }
        assert!(Instant::now() < deadline, "{result:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

async fn assert_conflict(stage: &Stage, cause: &str) {
    rebalance_until(stage, |result| matches!(result, Err(ServiceError::Conflict(why)) if why.contains(cause))).await;
}

/// Hands the first node a request from the second.
async fn peer_request<R: PeerRequest>(stage: &Stage, request: R) -> R::Reply {
    let from = Peer { name: node_name(1), raft_id: 0, generation: 1 };
    peer::decode_reply(&stage.lane(0).on_request(&from, peer::encode_request(&request)).await.unwrap()).unwrap()
}

#[tokio::test]
async fn each_node_closes_its_connections_above_the_mean() {
    let stage = Stage::new().await;
    let sockets = [Sockets::open(&stage, 0, 8).await, Sockets::open(&stage, 1, 6).await];
    stage.nodes[0].assembled.node.warnings.raise(WarningCode::MemoryNearlyFull, "test", "no obstacle above the mean");
    rebalance_until(&stage, |result| *result == Ok(0)).await;
    assert_eq!(sockets.each_ref().map(Sockets::drained), [3, 1]);
    stage.end().await;
}

#[tokio::test]
async fn a_drained_node_does_not_lower_the_mean() {
    let stage = Stage::new().await;
    let sockets = Sockets::open(&stage, 1, 6).await;
    stage.member(2, |member| member.state = MemberState::Drained);
    rebalance_until(&stage, |result| *result == Ok(0)).await;
    assert_eq!(sockets.drained(), 3);
    stage.end().await;
}

#[tokio::test]
async fn a_degraded_or_overloaded_cluster_is_not_rebalanced() {
    let stage = Stage::new().await;
    let sockets = Sockets::open(&stage, 0, 3).await;
    // Each cause is checked before the previous ones.
    let warnings = &stage.nodes[2].assembled.node.warnings;
    for (code, setting) in
        [(WarningCode::SettingsDiffer, "http.allowed_origins"), (WarningCode::KeysDiffer, "auth.keys")]
    {
        warnings.raise(code, "test", format!("{setting} differs"));
        assert_conflict(&stage, setting).await;
        warnings.clear(code, "test");
    }
    warnings.raise(WarningCode::MemoryNearlyFull, "test", "");
    assert_conflict(&stage, "n3 is low on memory").await;
    warnings.raise(WarningCode::Overloaded, "test", "");
    assert_conflict(&stage, "overloaded").await;
    stage.placement.send_modify(|placement| Arc::make_mut(placement).partitions[0].voters.clear());
    assert_conflict(&stage, "a replica is missing").await;
    stage.no_home(PartitionId(1));
    assert_conflict(&stage, "no leader").await;
    stage.make_home(PartitionId(1), 1);
    stage.member(2, |member| member.state = MemberState::Joining);
    assert_conflict(&stage, "n3 is joining").await;
    assert_eq!(sockets.drained(), 0);
    stage.end().await;
}

#[tokio::test]
async fn a_rebalance_stops_when_a_node_leaves_or_is_overloaded() {
    let stage = Stage::with(|settings| settings.presence.grace_ms = 60_000).await;
    let sockets = Sockets::open(&stage, 0, 9).await;
    let share = |per_tick| RebalanceShare { mean: 3, per_tick };
    for is_overloaded in [false, true] {
        // The runtime has one thread, and nothing yields between the start and the fault.
        assert_eq!(peer_request(&stage, share(1)).await, 6);
        if is_overloaded {
            peer_request(&stage, ExchangePauses { is_overloaded, with_past: false }).await;
        } else {
            stage.member(2, |member| member.state = MemberState::Draining);
        }
        let deadline = Instant::now() + DEADLINE;
        while peer_request(&stage, share(0)).await != 0 {
            assert!(Instant::now() < deadline, "the rebalance did not end");
            sleep(Duration::from_millis(20)).await;
        }
        assert_eq!(sockets.drained(), 0, "overloaded: {is_overloaded}");
    }
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_grace_period_that_is_too_short_for_a_resume_is_a_conflict() {
    let stage = Stage::with(|settings| settings.presence.grace_ms = 200).await;
    assert_conflict(&stage, "presence.grace_ms").await;
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_rebalance_continues_only_if_the_first_sessions_resume() {
    for (resumes, expected) in [(true, 20), (false, 4)] {
        let (stage, mut clients, mut resumed) = (Stage::new().await, Vec::new(), Vec::new());
        for user in (0..30).map(|nth| Stage::user_at(nth % 3, nth)) {
            clients.push((Client::connect(&stage, 0, &user).await, user));
        }
        assert_eq!(stage.service(0).rebalance().await, Ok(20));
        let (deadline, mut is_running) = (Instant::now() + DEADLINE, true);
        while is_running {
            assert!(Instant::now() < deadline, "the rebalance did not end");
            sleep(Duration::from_millis(50)).await;
            let query = RebalanceShare { mean: 10, per_tick: 0 };
            is_running = peer_request(&stage, query).await != 0;
            let mut cx = Context::from_waker(Waker::noop());
            for (client, user) in clients.extract_if(.., |(it, _)| it.connection.poll_delivery(&mut cx).is_ready()) {
                if resumes {
                    resumed.push(client.resume(&stage, 1, &user).await);
                }
            }
        }
        assert_eq!(30 - clients.len(), expected);
        stage.end().await;
    }
}
