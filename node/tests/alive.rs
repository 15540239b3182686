//! Until when a partition counts as alive. After all memory is lost, this is the only trace of when its users were online.

use crate::single_home::{DEADLINE, SingleHome, open, write};
use futures::future::BoxFuture;
use rollcall_cluster::{
    NotHosted, NotLeader, Observer as _, Partition, PartitionReport, ProposeError, Role, View,
    backup::{BackupPage, BackupReader, ReadBackupError},
};
use rollcall_node::home::{
    group::RaftGroup,
    partition::{HomeConfig, HomePartition},
};
use rollcall_presence::{
    Command, CommandReply, Intent, Ledger, NodeName, Outcome, PartitionId, SessionId, UnixMs, UserId, Visibility,
    command::HISTORY_AGE_NEVER,
};
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicUsize, Ordering},
};
use tokio::sync::{oneshot, watch};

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

async fn until(what: &str, condition: impl AsyncFn() -> bool) {
    let met = async {
        while !condition().await {
            tokio::task::yield_now().await;
        }
    };
    assert!(tokio::time::timeout(DEADLINE, met).await.is_ok(), "never: {what}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_is_not_heard_again_holds_up_a_new_home_for_less_than_a_minute() {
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
async fn replicas_know_that_a_partition_is_alive_although_nobody_is_heard_for_long() {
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

/// A partition's group that runs a function right after a new home has read its first users. The read before that is of the revision.
struct Read {
    inner: Arc<Partition>,
    reads: AtomicUsize,
    then: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

impl RaftGroup for Read {
    fn id(&self) -> PartitionId {
        self.inner.id()
    }

    fn role(&self) -> watch::Receiver<Role> {
        self.inner.role()
    }

    fn set_leader_hint(&self, _: Option<NodeName>) {}

    fn propose(self: Arc<Self>, _: Command) -> BoxFuture<'static, Result<Arc<Outcome>, ProposeError>> {
        Box::pin(std::future::ready(Err(ProposeError::Busy)))
    }

    fn confirm(&self) -> BoxFuture<'_, Result<u64, NotLeader>> {
        Box::pin(self.inner.confirm())
    }

    fn view(&self, read: &mut dyn FnMut(&View<'_>)) -> Result<(), NotHosted> {
        self.inner.read(|view| read(view))?;
        let is_later = self.reads.fetch_add(1, Ordering::Relaxed) > 0;
        let then = self.then.lock().unwrap().take_if(|_| is_later);
        if let Some(then) = then {
            then();
        }
        Ok(())
    }

    fn begin_backup(&self, _: u64, _: UnixMs) -> Result<BackupReader, NotHosted> {
        Err(NotHosted)
    }

    fn read_backup(&self, reader: &mut BackupReader) -> Result<BackupPage, ReadBackupError> {
        self.inner.read_backup(reader)
    }

    fn status(&self) -> Option<PartitionReport> {
        None
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_ends_while_a_home_takes_over_is_not_waited_for() {
    let mut single_home = online().await;
    let inner = single_home.cluster.partition(PartitionId(0)).clone();
    let group = Arc::new(Read { inner, reads: AtomicUsize::new(0), then: Mutex::default() });
    let (reported, ended) = oneshot::channel();
    let fanout = single_home.fanout.clone();
    let prepare = |_: &Arc<HomePartition>| {
        let intent = Intent::DeleteUser;
        let command = Command { user: alice(), term: 1, at: 0, key: None, intent };
        let nothing = Outcome::unchanged(&Ledger::default(), &command, Ok(CommandReply::Done));
        let outcome = Outcome { ended: vec![SessionId::new("a-session").unwrap()], ..nothing };
        *group.then.lock().unwrap() = Some(Box::new(move || {
            fanout.applied(PartitionId(0), 1, &[Arc::new(outcome)]);
            reported.send(()).unwrap();
        }));
    };
    single_home.take_over(group.clone(), prepare).await;
    tokio::time::timeout(DEADLINE, ended).await.unwrap().unwrap();
    assert!(single_home.home.leader_term().is_some() && single_home.home.last_seen(true).await.is_empty());
    single_home.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sweeps_that_are_requested_during_a_takeover_read_the_users_once() {
    let mut single_home = online().await;
    let inner = single_home.cluster.partition(PartitionId(0)).clone();
    let group = Arc::new(Read { inner, reads: AtomicUsize::new(0), then: Mutex::default() });
    let (reported, requested) = oneshot::channel();
    let prepare = |home: &Arc<HomePartition>| {
        let home = home.clone();
        *group.then.lock().unwrap() = Some(Box::new(move || {
            (0..10).for_each(|_| home.sweep());
            reported.send(()).unwrap();
        }));
    };
    single_home.take_over(group.clone(), prepare).await;
    tokio::time::timeout(DEADLINE, requested).await.unwrap().unwrap();
    until("the sweep has ended", async || group.reads.load(Ordering::Relaxed) >= 5).await;
    // Another sweep would begin in the same turn of the actor.
    single_home.settle().await;
    assert_eq!(
        group.reads.load(Ordering::Relaxed),
        5,
        "the revision, and two steps each for the takeover and one sweep"
    );
    single_home.stop().await;
}
