//! Every change passes through the user's actor, which exists only while the user is active. Sessions live in the partition's actor.

use crate::single_home::{DEADLINE, SingleHome, observed::ObservedGroup, open_as, status, until, write};
use futures::{FutureExt as _, future::join_all};
use rollcall_node::{
    base::limits::{ACTOR_IDLE_MS, EXPIRIES_MIN, LAST_SEEN_INTERVAL_MS},
    home::{
        partition::{HomeConfig, HomePartition},
        storage::expiry,
    },
    requests::{request::serve, writes::Heartbeat},
    time::clock::Clock as _,
    wire::error::HomeError,
};
use rollcall_presence::{
    Activity, PartitionId, Rejection, SessionId, SessionStatus, SessionStatusKind, SessionUpdate, UserId, Visibility,
};
use std::sync::Arc;
use tokio::sync::oneshot;

const TTL_MS: u64 = 30_000;
const HISTORY_AGE_MS: u64 = 3_600_000;
/// More users than a home recovers in one step.
const MANY: usize = 150;

fn user(number: usize) -> UserId {
    UserId::new(&format!("user-{number:04}")).unwrap()
}

fn session(number: usize) -> SessionId {
    SessionId::new(&format!("session-{number}")).unwrap()
}

fn heartbeat(number: usize, activity: Option<Activity>) -> Heartbeat {
    let update = SessionUpdate { activity, ..SessionUpdate::default() };
    Heartbeat { user: user(number), session: session(number), update, key: None }
}

fn heartbeat_with(number: usize, status: SessionStatusKind) -> Heartbeat {
    let update =
        SessionUpdate { session_status: Some(SessionStatus { status, text: None }), ..SessionUpdate::default() };
    Heartbeat { user: user(number), session: session(number), update, key: None }
}

/// A home that has taken over users with one HTTP session each.
struct Online {
    node: SingleHome,
    home: Arc<HomePartition>,
    group: Arc<ObservedGroup>,
}

impl Online {
    async fn new(users: usize) -> Self {
        Self::prepared(users, |_, _| ()).await
    }

    async fn prepared(users: usize, prepare: impl FnOnce(&Arc<HomePartition>, &ObservedGroup)) -> Self {
        let config = HomeConfig {
            visibility: Some(Visibility::Everyone),
            session_ttl_ms: TTL_MS,
            grace_ms: 1_000,
            history_age_ms: HISTORY_AGE_MS,
            room_members: 1,
        };
        let mut node = SingleHome::start(config).await;
        let first = &node.home;
        write(first, &user(users), status(86_400)).await; // waits for the election
        join_all((0..users).map(|n| async move { write(first, &user(n), open_as(session(n))).await })).await;
        let group = ObservedGroup::new(node.cluster.partition(PartitionId(0)).clone());
        node.take_over(group.clone(), |home| prepare(home, &group)).await;
        let home = node.home.clone();
        until("all sessions are recovered", async || home.last_seen(true).await.concat().len() == users).await;
        Self { node, home, group }
    }

    /// Lets time pass, and returns once the partition's actor has handled it.
    async fn pass(&self, ms: u64) {
        for _ in 0..ms / 1_000 {
            self.node.advance(1_000);
            self.home.tick();
        }
        self.home.room_counts().await;
    }

    /// The reads, the proposals and the running user actors.
    fn work(&self) -> (usize, usize, usize) {
        (self.group.reads(), self.group.proposed(), self.home.user_actors())
    }

    fn sessions(&self) -> u64 {
        self.node.cluster.partition(PartitionId(0)).read(|view| view.ledger().sessions).unwrap()
    }

    /// Whether the heartbeat succeeds without a proposal.
    async fn is_done(&self, request: Heartbeat) -> bool {
        let proposed = self.group.proposed();
        serve(&self.home, None, request).await.is_ok() && self.group.proposed() == proposed
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_heartbeat_starts_no_actor_reads_nothing_and_proposes_nothing() {
    let online = Online::new(1).await;
    let reads = online.group.reads();
    for request in
        [heartbeat(0, None), heartbeat(0, Some(Activity::Active)), heartbeat_with(0, SessionStatusKind::Online)]
    {
        online.pass(TTL_MS - 1_000).await;
        assert!(online.is_done(request.clone()).await);
        assert_eq!(online.work(), (reads, 0, 0), "{request:?}");
    }
    let unknown = serve(&online.home, None, heartbeat(7, None)).await;
    assert!(matches!(unknown, Err(HomeError::Rejected(Rejection::UnknownSession))), "{unknown:?}");
    online.pass(TTL_MS).await;
    until("the session ends without heartbeats", async || online.sessions() == 0).await;
    online.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_activates_the_actor_and_heartbeats_do_not_keep_it() {
    let online = Online::new(1).await;
    let changes = [
        heartbeat(0, Some(Activity::Idle)),
        heartbeat(0, Some(Activity::Active)),
        heartbeat_with(0, SessionStatusKind::Dnd),
        heartbeat_with(0, SessionStatusKind::Online),
    ];
    for (proposed, change) in (1..).zip(changes) {
        serve(&online.home, None, change.clone()).await.unwrap();
        assert_eq!((online.group.proposed(), online.home.user_actors()), (proposed, 1), "{change:?}");
        for _ in 0..3 * ACTOR_IDLE_MS / 1_000 {
            assert!(online.is_done(change.clone()).await);
            online.pass(1_000).await;
        }
        until("the actor is passivated", async || online.home.user_actors() == 0).await;
        let reads = online.group.reads();
        assert!(online.is_done(change).await);
        assert_eq!((online.work(), online.sessions()), ((reads, proposed, 0), 1));
    }
    online.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_history_is_deleted_through_the_actor() {
    let online = Online::new(0).await;
    online.group.is_stalled.send_replace(true);
    online.node.advance(2 * HISTORY_AGE_MS);
    let deleting = tokio::spawn(expiry::drop_expired(vec![online.home.clone()]));
    until("the deletion is proposed", async || online.group.proposed() > 0).await;
    until("the user has an actor", async || online.home.user_actors() == 1).await;
    deleting.abort();
    online.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_heartbeat_that_overtakes_the_recovery_counts_and_starts_no_actor() {
    let (sent, pending) = oneshot::channel();
    let online = Online::prepared(MANY, |home, group| {
        let home = home.clone();
        group.during_recovery(move || {
            let mut serving = async move { serve(&home, None, heartbeat(MANY - 1, None)).await }.boxed();
            assert!((&mut serving).now_or_never().is_none(), "it waits in the mailbox, ahead of the next step");
            assert!(sent.send(serving).is_ok());
        });
    })
    .await;
    let reply = tokio::time::timeout(DEADLINE, pending.await.unwrap()).await.unwrap();
    assert!(matches!(reply, Ok(())), "{reply:?}");
    assert_eq!((online.group.proposed(), online.home.user_actors()), (0, 0));
    let seen = online.home.last_seen(true).await.concat();
    let heard: Vec<_> = seen.into_iter().filter(|seen| seen.at > 0).map(|seen| seen.user).collect();
    assert_eq!(heard, [user(MANY - 1)]);
    online.node.stop().await;
}

/// Watchers and readers can learn of the end before the user's actor does.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_heartbeat_is_rejected_as_soon_as_the_end_of_its_session_is_applied() {
    let online = Online::new(1).await;
    online.group.delays_outcomes.send_replace(true);
    online.pass(2 * TTL_MS).await;
    until("the session has ended", async || online.home.last_seen(true).await.concat().is_empty()).await;
    assert_eq!((online.sessions(), online.home.user_actors()), (0, 1));
    for request in [heartbeat(0, None), heartbeat(0, Some(Activity::Active))] {
        let reply = serve(&online.home, None, request).await;
        assert!(matches!(reply, Err(HomeError::Rejected(Rejection::UnknownSession))), "{reply:?}");
    }
    online.group.delays_outcomes.send_replace(false);
    online.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_partition_actor_reports_a_heartbeat_to_the_replicas() {
    let online = Online::new(3).await;
    online.pass(LAST_SEEN_INTERVAL_MS).await;
    online.node.replicated.lock().unwrap().clear();
    assert!(online.is_done(heartbeat(1, None)).await);
    let at = online.node.hands.unix_ms();
    online.pass(LAST_SEEN_INTERVAL_MS).await;
    let reported = online.node.replicated.lock().unwrap().clone();
    assert_eq!(Vec::from_iter(reported.into_iter().map(|seen| (seen.user, seen.at))), [(user(1), at)]);
    online.node.stop().await;
}

/// The end of each announcement requests a sweep.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sweeps_read_no_user() {
    let online = Online::new(MANY).await;
    let reads = online.group.reads();
    for _ in 0..2_000 {
        online.home.sweep();
        online.pass(0).await;
    }
    assert_eq!(online.work(), (reads, 0, 0));
    online.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mass_expiry_waits_for_its_commits() {
    let online = Online::new(EXPIRIES_MIN + 50).await;
    online.group.is_stalled.send_replace(true);
    online.pass(2 * TTL_MS).await;
    assert_eq!(online.home.user_actors(), EXPIRIES_MIN);
    online.group.is_stalled.send_replace(false);
    let have_ended = async || {
        online.home.tick();
        online.home.room_counts().await;
        online.sessions() == 0 && online.home.user_actors() == 0
    };
    until("all sessions have ended", have_ended).await;
    online.node.stop().await;
}
