//! Executes what each [`PartitionSync`] decides: announces to the homes, compares with them, and marks presences as stale.
//!
//! Events may come from any task. They only change values under a lock; the resulting work runs in tasks of its own, with a limited
//! number of announcements at once.

use super::{
    partition_sync::{PartitionSync, SyncEffect, SyncEvent},
    settings::follow_settings,
};
use crate::{
    bounds::{
        ANNOUNCED_AT_ONCE, AWAKE_AFTER_MS, ENTRIES_PER_PAGE, SUBJECTS_PER_REQUEST, SYNC_DEADLINE_MS, TAKEN_FOR_DEAD_MS,
    },
    clock::Clock,
    messages::{
        announcement::{ConnectionCorrection, ConnectionFix},
        peer::{AnnouncementStep, PeerQuestion, PeerReply, UpdateBatch},
        request::{HomeReply, HomeRequest},
        tenure::Tenure,
    },
    planted::{self, PlantedFault},
    routing::homes::Homes,
    sockets::{home_updates::Announcement, latest::KnownDecisions, outbox::Outbox, registry::Sockets, slot::Decision},
};
use futures::FutureExt as _;
use parking_lot::Mutex;
use rollcall_api::service::GoodbyeReason;
use rollcall_cluster::{Role, panic_text};
use rollcall_presence::{ConnectionRef, NodeName, PartitionId, UserId, visibility::viewer_allows};
use std::{
    collections::HashSet,
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::Semaphore;

/// Keeps all homes informed about this node's connections and watches.
pub struct HomeSync {
    partitions: Mutex<Vec<PartitionSync>>,
    /// Users that homes sent presences of, although no connection here watches them. The homes are notified.
    strangers: Mutex<HashSet<UserId>>,
    pub(super) homes: Arc<Homes>,
    pub(super) sockets: Arc<Sockets>,
    clock: Arc<dyn Clock>,
    at_once: Arc<Semaphore>,
    /// Whether this node was unreachable, paused or declared dead, and has not announced everything since.
    was_cut_off: AtomicBool,
    /// The time of the last tick in ms, by the monotonic clock and by the wall clock: the monotonic clock stands still while a machine is
    /// suspended.
    ticked_at: [AtomicU64; 2],
    /// When this node last noticed that it had been paused or declared dead, ms of the monotonic clock.
    woke_at: AtomicU64,
    /// How often this node had been declared dead at the last check.
    deaths: AtomicU64,
}

/// The home changed or was lost before the announcement was complete.
pub(super) struct HomeLost;

/// Runs `work`, and returns `None` if it panics. The partition's sync must learn the end of everything that it started, or it would wait
/// forever.
async fn unless_it_panics<T>(partition: PartitionId, work: impl Future<Output = T>) -> Option<T> {
    let done = AssertUnwindSafe(work).catch_unwind().await;
    done.inspect_err(|panic| {
        tracing::error!(%partition, why = panic_text(&**panic), "connection and watch sync panicked; retrying");
    })
    .ok()
}

impl HomeSync {
    /// Nothing is announced yet.
    #[must_use]
    pub fn new(homes: Arc<Homes>, sockets: Arc<Sockets>, clock: Arc<dyn Clock>) -> Arc<Self> {
        let (now, unix_ms) = (clock.monotonic_ms(), clock.unix_ms());
        let count = homes.partitions().len() as u64;
        let spread = |n: u64| crate::bounds::COMPARE_EVERY_MS * n / count.max(1);
        Arc::new(Self {
            partitions: Mutex::new((0..count).map(|n| PartitionSync::new(now, spread(n))).collect()),
            strangers: Mutex::default(),
            homes,
            sockets,
            clock,
            at_once: Arc::new(Semaphore::new(ANNOUNCED_AT_ONCE)),
            was_cut_off: AtomicBool::new(false),
            ticked_at: [AtomicU64::new(now), AtomicU64::new(unix_ms)],
            woke_at: AtomicU64::new(0),
            deaths: AtomicU64::new(0),
        })
    }

    fn on(self: &Arc<Self>, partition: PartitionId, event: SyncEvent) {
        let mut partitions = self.partitions.lock();
        let Some(sync) = partitions.get_mut(usize::from(partition.0)) else { return };
        // Still under the lock, so that effects are executed in the order in which they were decided.
        for effect in sync.on(event, self.clock.monotonic_ms()) {
            self.carry_out(partition, effect);
        }
    }

    /// How much this node knows of the decisions that the home had made before it sent a batch; `None` if the batch is outdated.
    fn decisions(&self, partition: PartitionId, tenure: &Tenure, number: u64) -> Option<KnownDecisions> {
        let partitions = self.partitions.lock();
        let sync = partitions.get(usize::from(partition.0)).filter(|sync| !sync.is_outdated(tenure, number))?;
        Some(if sync.has_all_decisions(tenure, number) { KnownDecisions::Complete } else { KnownDecisions::Partial })
    }

    fn on_all(self: &Arc<Self>, event: &SyncEvent) {
        for partition in self.homes.partitions() {
            self.on(partition.id(), event.clone());
        }
    }

    /// Handles a batch from a home.
    pub fn receive(self: &Arc<Self>, batch: UpdateBatch) {
        tracing::trace!(target: "rollcall::path", hop = "HomeSync::receive");
        let UpdateBatch { partition, tenure, number, updates } = batch;
        if number > 0 {
            self.on(partition, SyncEvent::UpdateBatch(tenure.clone(), number));
        }
        let Some(decisions) = self.decisions(partition, &tenure, number) else { return };
        let strangers: Vec<UserId> =
            updates.into_iter().filter_map(|update| self.sockets.deliver(update, decisions)).collect();
        if decisions == KnownDecisions::Partial
            && self.decisions(partition, &tenure, number) != Some(KnownDecisions::Partial)
        {
            self.sockets.complete_decisions(partition); // the missing part has arrived in the meantime
        }
        if !strangers.is_empty() {
            self.strangers.lock().extend(strangers);
        }
    }

    /// A node reports that it is now the home of a partition.
    pub fn taken_up(self: &Arc<Self>, partition: PartitionId, tenure: Tenure) {
        self.on(partition, SyncEvent::TakenUp(tenure));
    }

    /// Has this node's own home of `partition` check all watches here again.
    pub fn visibility_changed(self: &Arc<Self>, partition: PartitionId) {
        self.on(partition, SyncEvent::VisibilityChanged);
    }

    /// The link to a node was established or lost.
    pub fn linked(self: &Arc<Self>, peer: &NodeName, is: bool) {
        let peer = peer.clone();
        self.on_all(&if is { SyncEvent::Linked(peer) } else { SyncEvent::Unlinked(peer) });
    }

    /// This node reaches a majority of the cluster again, or no longer does.
    pub fn set_reaches_majority(self: &Arc<Self>, is: bool) {
        if !is {
            self.was_cut_off.store(true, Ordering::Release);
        }
        self.on_all(&SyncEvent::ReachesMajority(is));
    }

    /// Makes the next comparison with every home due now.
    pub fn compare_soon(self: &Arc<Self>) {
        self.on_all(&SyncEvent::CompareSoon);
    }

    /// Whether everything is announced, to homes that could confirm their lease.
    #[must_use]
    pub fn are_settled(&self) -> bool {
        self.partitions.lock().iter().all(PartitionSync::is_settled)
    }

    /// Advances the time. Call it every [`TICK_MS`](crate::bounds::TICK_MS).
    pub fn tick(self: &Arc<Self>) {
        let now = self.clock.monotonic_ms();
        let clocks = [now, self.clock.unix_ms()];
        let passed =
            clocks.iter().zip(&self.ticked_at).map(|(now, at)| now.saturating_sub(at.swap(*now, Ordering::Relaxed)));
        // `fold` instead of `any`, so that both times are updated.
        if passed.fold(0, u64::max) > TAKEN_FOR_DEAD_MS {
            self.wakes(now);
        }
        self.look_for_death();
        for partition in self.homes.partitions() {
            let leader = match partition.role() {
                Role::Leader { .. } => Some(self.sockets.instance().node.clone()),
                Role::Follower { leader } => leader,
            };
            let (id, in_use) = (partition.id(), self.sockets.has_any_of(partition.id()));
            self.on(id, SyncEvent::Leader(leader));
            if self.sockets.take_doubt(id) {
                self.on(id, SyncEvent::Doubted);
            }
            self.on(id, SyncEvent::Tick { in_use });
        }
        // After a pause, this node first has to find out which links are gone.
        let has_looked = now.saturating_sub(self.woke_at.load(Ordering::Relaxed)) >= AWAKE_AFTER_MS;
        if self.was_cut_off.load(Ordering::Acquire) && has_looked && self.are_settled() {
            self.was_cut_off.store(false, Ordering::Release);
        }
        for stranger in std::mem::take(&mut *self.strangers.lock()) {
            self.sockets.subjects().unless_watched(&stranger, || {
                let (instance, subjects) = (self.sockets.instance().clone(), vec![stranger.clone()]);
                self.homes.tell(&stranger, HomeRequest::Unsubscribe { instance, subjects });
            });
        }
    }

    /// Other nodes may have declared this node dead. Until everything is announced, sessions that ended may have ended because of that,
    /// not because their clients ended them.
    fn wakes(&self, now: u64) {
        self.woke_at.store(now, Ordering::Relaxed);
        self.was_cut_off.store(true, Ordering::Release);
    }

    /// Checks whether this node was declared dead. Its own clocks cannot tell.
    fn look_for_death(&self) {
        let deaths = self.homes.peers().links().deaths();
        if self.deaths.swap(deaths, Ordering::AcqRel) != deaths {
            tracing::warn!(
                "this node was declared dead; clients that lost their sessions will be instructed to reconnect"
            );
            self.wakes(self.clock.monotonic_ms());
        }
    }

    /// The reason to give to a connection whose session no longer exists. A client whose session was revoked must not reconnect. A client
    /// whose session ended because this node was declared dead must reconnect. This node may see the effects before it learns that it was
    /// declared dead, so catch up with the placement first.
    async fn ended(&self) -> GoodbyeReason {
        let was_cut_off = || self.was_cut_off.load(Ordering::Acquire);
        if !was_cut_off() {
            let is_told = self.homes.peers().links().catch_up().await;
            self.look_for_death();
            if is_told && !was_cut_off() {
                return GoodbyeReason::Revoked;
            }
        }
        GoodbyeReason::Isolated
    }

    fn carry_out(self: &Arc<Self>, partition: PartitionId, effect: SyncEffect) {
        match effect {
            SyncEffect::Stale(stale) => {
                tracing::debug!(%partition, stale, "partition staleness changed");
                self.sockets.set_stale(partition, stale);
            }
            SyncEffect::Decided => self.sockets.complete_decisions(partition),
            SyncEffect::Announce => {
                let this = self.clone();
                tokio::spawn(async move {
                    let Ok(_room) = this.at_once.clone().acquire_owned().await else { return };
                    let announced = unless_it_panics(partition, this.announce(partition)).await;
                    this.on(partition, announced.and_then(Result::ok).unwrap_or(SyncEvent::NotAnnounced));
                });
            }
            SyncEffect::Compare => {
                let this = self.clone();
                tokio::spawn(async move {
                    let compared = unless_it_panics(partition, this.compare(partition)).await;
                    this.on(partition, compared.unwrap_or(SyncEvent::NotCompared));
                });
            }
        }
    }

    pub(super) async fn ask(&self, partition: PartitionId, question: PeerQuestion) -> Result<PeerReply, HomeLost> {
        let asked = self.homes.ask_once(partition, &question, Duration::from_millis(SYNC_DEADLINE_MS));
        asked.await.ok_or(HomeLost)
    }

    async fn compare(&self, partition: PartitionId) -> SyncEvent {
        let (instance, digest) = (self.sockets.instance().clone(), self.sockets.digest(partition));
        match self.ask(partition, PeerQuestion::Compare { partition, instance, digest }).await {
            Ok(PeerReply::Compared { tenure, number, same, stale }) => {
                SyncEvent::Compared { tenure, number, same, stale }
            }
            _ => SyncEvent::NotCompared,
        }
    }

    async fn announce(self: &Arc<Self>, partition: PartitionId) -> Result<SyncEvent, HomeLost> {
        let instance = self.sockets.instance().clone();
        let step = |step| PeerQuestion::Announce { partition, instance: instance.clone(), step };
        let PeerReply::Begun { tenure, number, mut stale } = self.ask(partition, step(AnnouncementStep::Begin)).await?
        else {
            return Err(HomeLost);
        };
        if planted::is(PlantedFault::ReAnnounceDropped) {
            return Ok(SyncEvent::Announced { tenure, number, stale });
        }
        // Read the state only after `Begin`: it includes every earlier watch, and every later watch goes to a home that has begun to record
        // them.
        let Announcement { pages, below } = self.sockets.announcement(partition);
        let mut left = Vec::new();
        for page in pages {
            let told = page.subjects.clone();
            let PeerReply::Corrected(corrections) =
                self.ask(partition, step(AnnouncementStep::Page(tenure.clone(), page))).await?
            else {
                return Err(HomeLost);
            };
            stale |= corrections.stale;
            let has_ended = corrections.connections.iter().any(|correction| correction.what == ConnectionFix::Revoked);
            let ended = if has_ended { self.ended().await } else { GoodbyeReason::Revoked };
            left.extend(self.sockets.correct(told, corrections, ended));
        }
        let PeerReply::Done = self.ask(partition, step(AnnouncementStep::End(tenure.clone(), below))).await? else {
            return Err(HomeLost);
        };
        self.announce_rooms(partition, &tenure).await?;
        // Before the viewers' blocks are checked one by one, so that the partition's users do not wait for that.
        self.on(partition, SyncEvent::Decided { tenure: tenure.clone(), number, stale });
        for connections in self.sockets.told_settings(partition).chunks(ENTRIES_PER_PAGE) {
            follow_settings(&self.homes, &self.sockets, connections).await.map_err(|_| HomeLost)?;
        }
        self.correct(left).await?;
        Ok(SyncEvent::Announced { tenure, number, stale })
    }

    /// Sends the requests that corrections of connections still need.
    async fn correct(&self, left: Vec<ConnectionCorrection>) -> Result<(), HomeLost> {
        for ConnectionCorrection { number, what } in left {
            let Some(outbox) = self.sockets.outbox(number) else { continue };
            match what {
                ConnectionFix::Vet => self.vet(&outbox).await?,
                ConnectionFix::Follow => {
                    let user = outbox.viewer().user.clone();
                    let at = ConnectionRef { instance: self.sockets.instance().clone(), number };
                    let request = HomeRequest::Follow { user: user.clone(), at };
                    let Ok(HomeReply::Contacts { contacts, revision }) = self.homes.ask(&user, request).await else {
                        return Err(HomeLost);
                    };
                    if !outbox.follow_all(contacts, revision) {
                        return Err(HomeLost); // a change has overtaken the response: announce everything again
                    }
                }
                ConnectionFix::Revoked | ConnectionFix::Replaced => {}
            }
        }
        Ok(())
    }

    /// Checks again with the viewer's home which of the watched users the viewer blocks.
    async fn vet(&self, outbox: &Outbox) -> Result<(), HomeLost> {
        let viewer = outbox.viewer();
        if viewer.service {
            return Ok(());
        }
        for subjects in outbox.watched().chunks(SUBJECTS_PER_REQUEST) {
            let request = HomeRequest::Vet { viewer: viewer.user.clone(), subjects: subjects.to_vec() };
            let answer = self.homes.ask(&viewer.user, request).await;
            // A replica may not know of a block yet, so a stale response is not enough.
            let Ok(HomeReply::Vetted { blocked, revision, stale: false }) = answer else {
                return Err(HomeLost);
            };
            for (subject, blocked) in subjects.iter().zip(blocked) {
                let allowed = viewer_allows(subject, viewer, blocked);
                outbox.viewer_decides(subject, Decision { allowed, revision });
            }
        }
        Ok(())
    }
}
