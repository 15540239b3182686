//! Executes what each [`PartitionSync`] decides: announces to the homes, compares with them, and marks presences as stale.
//!
//! Events may come from any task. They only change values under their partition's lock; the resulting work runs in tasks of its own, with a
//! limited number of announcements at once.

use super::{
    partition_sync::{Compared, PartitionSync, SyncEffect, SyncEvent},
    stale_marks::StaleMarks,
};
use crate::{
    base::limits::{ANNOUNCE_CONCURRENCY, PAUSE_RECOVERY_MS, PAUSE_THRESHOLD_MS, SYNC_LOCK_WAIT_MS},
    edge::{
        outboxes::subject::MissedEdits, registry::connections::ConnectionRegistry, rosters::directory::GroupDirectory,
    },
    routing::homes::Homes,
    time::clock::Clock,
    wire::{
        announcement_step::{AnnouncementReply, AnnouncementStep},
        digest::HomeDigest,
        leader_term::LeaderTerm,
        subscription::StreamPosition,
        update::{Update, UpdateBatch},
        user_view::UserUpdate,
    },
};
use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::{Mutex, MutexGuard};
use rollcall_api::service::GoodbyeReason;
use rollcall_cluster::{Pressure, Role, off_worker, panic_text, spawn_boxed};
use rollcall_presence::{NodeName, PartitionId, UserId, Visibility};
use std::{
    collections::HashSet,
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{Notify, Semaphore},
    time::timeout,
};

/// Announces this node's room members to the home of a partition, and returns whether it has them all. Rooms are a higher layer.
pub(crate) type AnnounceRooms = Box<dyn Fn(PartitionId, LeaderTerm) -> BoxFuture<'static, bool> + Send + Sync>;

/// Keeps all homes informed about this node's connections and subscriptions.
pub struct HomeSync {
    /// One lock each, so that no partition holds up the batches of the others.
    partitions: Vec<Mutex<PartitionSync>>,
    /// For each partition: is notified after every batch.
    received: Vec<Notify>,
    /// Users that homes sent presences of, although no connection here watches them. The homes are notified.
    unwatched_users: Mutex<HashSet<UserId>>,
    pub(super) stale_marks: StaleMarks,
    pub(crate) directory: GroupDirectory,
    pub(crate) homes: Arc<Homes>,
    pub(crate) registry: Arc<ConnectionRegistry>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(super) announce_rooms: AnnounceRooms,
    announce_permits: Arc<Semaphore>,
    /// Whether this node was unreachable, paused or declared dead, and has not announced everything since.
    was_isolated: AtomicBool,
    /// The time of the last tick in ms, by the monotonic clock and by the wall clock: the monotonic clock stands still while a machine is
    /// suspended.
    ticked_at: [AtomicU64; 2],
    /// When this node last noticed that it had been paused or declared dead, ms of the monotonic clock.
    resumed_at: AtomicU64,
    /// How often this node had been declared dead at the last check.
    deaths: AtomicU64,
    /// The announcements that were completed: the first one for each partition, and the later ones.
    pub(super) full_announcements: AtomicU64,
    pub(super) resumed_announcements: AtomicU64,
}

/// The home changed or was lost before the announcement was complete.
pub(crate) struct HomeLost;

/// Runs `work`, and returns `None` if it panics. The partition's sync must learn the end of everything that it started, or it would wait
/// forever.
async fn catch_panic<T>(partition: PartitionId, work: impl Future<Output = T>) -> Option<T> {
    let done = AssertUnwindSafe(work).catch_unwind().await;
    done.inspect_err(|panic| {
        tracing::error!(%partition, why = panic_text(&**panic), "connection and watch sync panicked; retrying");
    })
    .ok()
}

/// The holder of this lock may be passing over all watched users of the partition, so a worker waits for it only briefly.
fn lock(sync: &Mutex<PartitionSync>) -> MutexGuard<'_, PartitionSync> {
    sync.try_lock_for(Duration::from_millis(SYNC_LOCK_WAIT_MS)).unwrap_or_else(|| off_worker(|| sync.lock()))
}

impl HomeSync {
    /// Nothing is announced yet.
    pub(crate) fn new(
        homes: Arc<Homes>,
        registry: Arc<ConnectionRegistry>,
        directory: GroupDirectory,
        clock: Arc<dyn Clock>,
        announce_rooms: AnnounceRooms,
    ) -> Arc<Self> {
        let (now, unix_ms) = (clock.monotonic_ms(), clock.unix_ms());
        let count = homes.partitions().len() as u64;
        let spread = |n: u64| crate::base::limits::COMPARE_INTERVAL_MS * n / count.max(1);
        Arc::new(Self {
            partitions: (0..count).map(|n| Mutex::new(PartitionSync::new(now, spread(n)))).collect(),
            received: (0..count).map(|_| Notify::new()).collect(),
            unwatched_users: Mutex::default(),
            directory,
            stale_marks: StaleMarks::default(),
            homes,
            registry,
            clock,
            announce_rooms,
            announce_permits: Arc::new(Semaphore::new(ANNOUNCE_CONCURRENCY)),
            was_isolated: AtomicBool::new(false),
            ticked_at: [AtomicU64::new(now), AtomicU64::new(unix_ms)],
            resumed_at: AtomicU64::new(0),
            deaths: AtomicU64::new(0),
            full_announcements: AtomicU64::new(0),
            resumed_announcements: AtomicU64::new(0),
        })
    }

    pub(super) fn partition_ids(&self) -> impl Iterator<Item = PartitionId> + use<> {
        (0..).take(self.partitions.len()).map(PartitionId)
    }

    pub(super) fn lock(&self, partition: PartitionId) -> Option<MutexGuard<'_, PartitionSync>> {
        self.partitions.get(usize::from(partition.0)).map(lock)
    }

    pub(super) fn on(self: &Arc<Self>, partition: PartitionId, event: SyncEvent) {
        let Some(mut sync) = self.lock(partition) else { return };
        // Still under the lock, so that effects are executed in the order in which they were decided.
        for effect in sync.on(event, self.clock.monotonic_ms()) {
            self.execute(partition, effect);
        }
    }

    fn on_all(self: &Arc<Self>, event: &SyncEvent) {
        for partition in self.homes.partitions() {
            self.on(partition.id(), event.clone());
        }
    }

    /// Handles a batch from a home.
    pub fn receive(self: &Arc<Self>, UpdateBatch { partition, leader_term, number, updates }: UpdateBatch) {
        tracing::trace!(target: "rollcall::path", hop = "HomeSync::receive");
        let Some(sync) = self.lock(partition) else { return };
        // This node's own earlier term can lag behind a whole announcement to the next home.
        if sync.is_outdated(&leader_term) && leader_term.instance == *self.registry.instance() {
            return;
        }
        let (is_superseded, registry, mut is_usable) = (sync.is_superseded(&leader_term), &self.registry, true);
        drop(sync);
        for update in updates {
            match update {
                Update::User(_) if is_superseded => {}
                Update::User(update) => is_usable &= self.apply_user_update(partition, *update).is_ok(),
                Update::Sample { user, version, at } => registry.sample_delivery(user, version, at),
                Update::Room(update) => registry.rooms().update(*update),
                Update::Replaced { number } => registry.close_connection(number, GoodbyeReason::Replaced),
                Update::Displaced { number } => registry.close_connection(number, GoodbyeReason::Displaced),
                Update::Revoked { number } => registry.close_connection(number, GoodbyeReason::Revoked),
                Update::Lost { number } => registry.close_connection(number, GoodbyeReason::Isolated),
                Update::Restricted { number } => registry.restrict_observer(number),
            }
        }
        // Only now, because a barrier relies on the batch having been applied.
        self.on(
            partition,
            if is_usable { SyncEvent::UpdateBatch } else { SyncEvent::UnusableBatch }(leader_term, number),
        );
        self.received[usize::from(partition.0)].notify_waiters();
    }

    /// Applies a user's update. If this node has no use for it, an unsubscribe was lost, and is repeated.
    fn apply_user_update(&self, partition: PartitionId, update: UserUpdate) -> Result<(), MissedEdits> {
        self.directory.apply_update(partition, &update, |group| self.homes.unsubscribe_group(partition, group));
        let only_for_watchers =
            (update.blocks.is_none() && update.private.is_none()).then(|| update.view.user().clone());
        if !self.registry.apply_user_update(partition, update)? {
            self.unwatched_users.lock().extend(only_for_watchers);
        }
        Ok(())
    }

    /// Whether the home's batches keep this node's views of a partition current, as far as it knows.
    pub(crate) fn is_current(&self, partition: PartitionId) -> bool {
        self.lock(partition).is_some_and(|sync| sync.position().is_some() && !sync.is_lost())
    }

    /// Whether all batches up to `barrier` have been applied, and nothing is missing before them; `None` if that may yet happen.
    pub(crate) fn has_passed(&self, partition: PartitionId, barrier: StreamPosition) -> Option<bool> {
        match self.lock(partition).and_then(|sync| sync.position()) {
            Some(position) if position.term == barrier.term => (position.number >= barrier.number).then_some(true),
            _ => Some(false),
        }
    }

    /// The same, but waits up to `wait_ms` for batches that are in flight.
    pub(crate) async fn await_barrier(
        self: &Arc<Self>,
        partition: PartitionId,
        barrier: StreamPosition,
        wait_ms: u64,
    ) -> bool {
        let waiting = async {
            loop {
                let received = self.received[usize::from(partition.0)].notified();
                match self.has_passed(partition, barrier) {
                    Some(has_passed) => return has_passed,
                    None => received.await,
                }
            }
        };
        timeout(Duration::from_millis(wait_ms), waiting).await.unwrap_or_else(|_| {
            self.on(partition, SyncEvent::BarrierMissed);
            false
        })
    }

    /// A node reports that it is now the home of a partition.
    pub fn term_started(self: &Arc<Self>, partition: PartitionId, leader_term: LeaderTerm) {
        self.on(partition, SyncEvent::TermStarted(leader_term));
    }

    /// `sender` reports that it leads a partition without a read lease.
    pub(crate) fn lease_lapsed(self: &Arc<Self>, partition: PartitionId, sender: &NodeName) {
        self.on(partition, SyncEvent::LeaseLapsed(sender.clone()));
        // Also without clients here, because the successor's rooms wait for this node's announcement.
        self.homes.search_successor(partition);
    }

    /// Applies the effective visibility to all watches.
    pub fn set_visibility(&self, visibility: Visibility) {
        if self.registry.subjects().set_visibility(visibility) {
            self.stale_marks.request_sweep();
        }
    }

    /// The link to a node was established or lost.
    pub fn set_linked(self: &Arc<Self>, peer: &NodeName, is: bool) {
        let peer = peer.clone();
        self.on_all(&if is { SyncEvent::Linked(peer) } else { SyncEvent::Unlinked(peer) });
    }

    /// This node reaches a majority of the cluster again, or no longer does.
    pub fn set_reaches_majority(self: &Arc<Self>, is: bool) {
        if !is {
            self.was_isolated.store(true, Ordering::Release);
        }
        self.on_all(&SyncEvent::ReachesMajority(is));
    }

    /// Makes the next comparison with every home due now.
    pub fn compare_soon(self: &Arc<Self>) {
        self.on_all(&SyncEvent::CompareSoon);
    }

    /// Whether everything is announced, to homes that could confirm their lease.
    pub fn is_settled(&self) -> bool {
        self.partitions.iter().all(|sync| lock(sync).is_settled())
    }

    /// Schedules an announcement, without casting doubt on the partition's presences.
    pub(crate) fn announce_soon(&self, partition: PartitionId) {
        if let Some(mut sync) = self.lock(partition) {
            sync.announce_soon(self.clock.monotonic_ms());
        }
    }

    /// Whether the updates of a partition's home have failed to arrive.
    pub(crate) fn is_cut_off(&self, partition: PartitionId) -> bool {
        self.lock(partition).is_some_and(|sync| sync.is_lost())
    }

    /// Whether the cluster may have run without this node, which has not caught up yet.
    pub(crate) fn may_have_been_absent(&self) -> bool {
        let since_tick = self.clock.monotonic_ms().saturating_sub(self.ticked_at[0].load(Ordering::Relaxed));
        since_tick > PAUSE_THRESHOLD_MS || self.was_isolated.load(Ordering::Acquire)
    }

    /// Whether this process has just continued after a pause, or has just learned that it was declared dead.
    pub(crate) fn was_frozen(&self) -> bool {
        let (now, resumed_at) = (self.clock.monotonic_ms(), self.resumed_at.load(Ordering::Relaxed));
        now.saturating_sub(self.ticked_at[0].load(Ordering::Relaxed)) > PAUSE_THRESHOLD_MS
            || (resumed_at > 0 && now < resumed_at + PAUSE_RECOVERY_MS)
    }

    /// To how many partitions this node has completed a first announcement.
    pub fn full_announcements(&self) -> u64 {
        self.full_announcements.load(Ordering::Relaxed)
    }

    /// How many later announcements this node has completed.
    pub fn resumed_announcements(&self) -> u64 {
        self.resumed_announcements.load(Ordering::Relaxed)
    }

    /// Advances the time. Call it every [`TICK_MS`](crate::base::limits::TICK_MS).
    pub fn tick(self: &Arc<Self>) {
        let now = self.clock.monotonic_ms();
        let clocks = [now, self.clock.unix_ms()];
        let passed =
            clocks.iter().zip(&self.ticked_at).map(|(now, at)| now.saturating_sub(at.swap(*now, Ordering::Relaxed)));
        // `fold` instead of `any`, so that both times are updated.
        if passed.fold(0, u64::max) > PAUSE_THRESHOLD_MS {
            self.mark_resumed(now);
        }
        self.check_declared_dead();
        for partition in self.homes.partitions() {
            let leader = match partition.role() {
                Role::Leader { .. } => Some(self.registry.instance().node.clone()),
                Role::Follower { leader } => leader,
            };
            let (id, in_use) = (partition.id(), self.registry.has_any_of(partition.id()));
            self.on(id, SyncEvent::Leader(leader));
            if self.registry.take_unconfirmed(id) {
                self.on(id, SyncEvent::Unconfirmed);
            }
            self.on(id, SyncEvent::Tick { in_use });
            if self.is_cut_off(id) {
                self.homes.search_successor(id);
            }
        }
        self.stale_marks.tick(&self.registry);
        self.directory.tick(|group| self.partition_ids().for_each(|id| self.homes.unsubscribe_group(id, group)));
        // After a pause, this node first has to find out which links are gone.
        if self.was_isolated.load(Ordering::Acquire) && !self.was_frozen() && self.is_settled() {
            self.was_isolated.store(false, Ordering::Release);
        }
        for unwatched_user in std::mem::take(&mut *self.unwatched_users.lock()) {
            self.registry.subjects().unless_watched(&unwatched_user, || self.homes.queue_unsubscribe(&unwatched_user));
        }
        self.homes.flush_queues();
    }

    /// Other nodes may have declared this node dead, so it counts as absent until everything is announced.
    fn mark_resumed(&self, now: u64) {
        self.resumed_at.store(now, Ordering::Relaxed);
        self.was_isolated.store(true, Ordering::Release);
    }

    /// Checks whether this node was declared dead. Its own clocks cannot detect that.
    pub(crate) fn check_declared_dead(&self) {
        let deaths = self.homes.peers().links().deaths();
        if self.deaths.swap(deaths, Ordering::AcqRel) != deaths {
            tracing::warn!(
                "this node was declared dead; clients that lost their sessions will be instructed to reconnect"
            );
            self.mark_resumed(self.clock.monotonic_ms());
            self.registry.rooms().declare_dead();
        }
    }

    fn execute(self: &Arc<Self>, partition: PartitionId, effect: SyncEffect) {
        match effect {
            SyncEffect::Stale(stale) => {
                tracing::debug!(%partition, stale, "partition staleness changed");
                self.stale_marks.set(&self.registry, partition, stale);
            }
            SyncEffect::Announce => {
                let this = self.clone();
                spawn_boxed(async move {
                    // With little memory, only one partition has its pages built at a time.
                    let has_room = this.homes.peers().links().memory().pressure() == Pressure::Normal;
                    let permits = if has_room { 1 } else { ANNOUNCE_CONCURRENCY as u32 };
                    let Ok(_permit) = this.announce_permits.acquire_many(permits).await else { return };
                    let announced = catch_panic(partition, this.announce(partition)).await.and_then(Result::ok);
                    this.on(partition, announced.unwrap_or(SyncEvent::NotAnnounced));
                });
            }
            SyncEffect::Compare => {
                let this = self.clone();
                spawn_boxed(async move {
                    let compared = catch_panic(partition, this.compare(partition)).await.flatten();
                    this.on(partition, compared.map(Box::new).map_or(SyncEvent::NotCompared, SyncEvent::Compared));
                });
            }
        }
    }

    async fn compare(&self, partition: PartitionId) -> Option<Compared> {
        let own = self.registry.digest(partition);
        let AnnouncementReply::Digest(reply) = self.send_step(partition, AnnouncementStep::Digest).await.ok()? else {
            return None;
        };
        let HomeDigest { leader_term, number, digest, stale } = *reply;
        Some(Compared { leader_term, number, difference: own.difference(&digest), stale })
    }
}
