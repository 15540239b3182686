//! The handle of a partition that all tasks share: its Raft group, its role, and the way to its actor.
//!
//! The soft state of a leader term belongs to that actor. What is here is immutable, outlives leader terms, or is a copy that the actor
//! publishes.

pub use super::nodes::{HomeConfig, Nodes};

use super::{
    actors::{mailbox::Mailbox, messages::PartitionMsg, tick_schedule::TickSchedule},
    change_feed::feed::ChangeFeed,
    effective_settings::EffectiveSettings,
    raft_group::RaftGroup,
    reads::Reads,
    replica::Replica,
    rooms::{Moment, RoomCounts},
    sessions::last_seen::ReportedLastSeen,
    subscriptions::rows::StoredRows,
    term::TermEvent,
    webhooks::store::WebhookStore,
};
use crate::{
    time::clock::{Clock, ClockJumpDetector},
    wire::{error::HomeError, leader_term::LeaderTerm, message::SessionSeen, room::Orphan, user_state::UserSnapshot},
};
use futures::FutureExt as _;
use parking_lot::Mutex;
use rollcall_api::stats::UsersByStatus;
use rollcall_cluster::{NotHosted, panic_text};
use rollcall_presence::{NodeInstance, UnixMs, UserId, Visibility};
use std::{
    collections::HashSet,
    ops::Deref,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};

/// A partition at its home. It exists on every node, and is active where the node leads the partition.
pub struct HomePartition {
    replica: Arc<Replica>,
    pub(super) config: HomeConfig,
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) reads: Reads,
    /// The users that have changed.
    pub change_feed: ChangeFeed,
    pub(crate) webhooks: Arc<WebhookStore>,
    /// How many leader terms have begun on this node.
    terms: AtomicU64,
    /// Runs on followers too: a new home must know of a recent jump.
    clock_jumps: Mutex<ClockJumpDetector>,
    pub(super) reported: Mutex<ReportedLastSeen>,
    pub(super) ticks: TickSchedule,
    pub(super) user_actors: AtomicUsize,
    pub(super) guests_deleted: AtomicU64,
    pub(super) users_by_status: Mutex<UsersByStatus>,
}

impl Deref for HomePartition {
    type Target = Replica;

    fn deref(&self) -> &Replica {
        &self.replica
    }
}

impl HomePartition {
    /// The home side of `group`. It needs a running [`PartitionActor`](super::actors::partition_actor::PartitionActor).
    #[must_use]
    pub fn new(group: Arc<dyn RaftGroup>, config: HomeConfig, clock: Arc<dyn Clock>) -> Arc<Self> {
        let effective = EffectiveSettings {
            visibility: config.visibility,
            history_age_ms: config.history_age_ms,
            history_max: u32::MAX,
        };
        let (replica, mailbox) = (Replica::new(group, clock), Arc::new(Mailbox::new()));
        let webhooks = Arc::new(WebhookStore::new(replica.clone(), mailbox.clone()));
        Arc::new(Self {
            reads: Reads::new(replica.clone(), effective),
            change_feed: ChangeFeed::new(replica.clone(), mailbox.clone(), webhooks.clone()),
            replica,
            config,
            mailbox,
            webhooks,
            terms: AtomicU64::new(0),
            clock_jumps: Mutex::default(),
            reported: Mutex::default(),
            ticks: TickSchedule::default(),
            guests_deleted: AtomicU64::new(0),
            user_actors: AtomicUsize::new(0),
            users_by_status: Mutex::default(),
        })
    }

    /// The current leader term; `None` if another node is the home, or if this node has not begun its leader term yet.
    pub fn leader_term(&self) -> Option<LeaderTerm> {
        let term = self.term()?;
        self.mailbox.leader_term().filter(|leader_term| leader_term.term == term)
    }

    /// Reads users at one revision. No entry is applied during the read, so keep it short.
    pub(crate) fn read_rows<T>(&self, read: impl FnOnce(&StoredRows<'_>) -> T) -> Result<T, NotHosted> {
        let is_public = self.visibility() == Some(Visibility::Everyone);
        self.group.read(|view| read(&StoredRows { view, is_public }))
    }

    /// The effective visibility, once it is known.
    pub(crate) fn visibility(&self) -> Option<Visibility> {
        self.reads.effective.read().visibility
    }

    pub fn user_actors(&self) -> usize {
        self.user_actors.load(Ordering::Relaxed)
    }

    /// The users of the current leader term. After a failover, they are complete once all sessions are recovered.
    pub(crate) fn users_by_status(&self) -> UsersByStatus {
        *self.users_by_status.lock()
    }

    /// How many users have live sessions or work in flight here. The actors of idle ones may be stopped.
    pub fn live_users(&self) -> u64 {
        let online = self.leader_term().and_then(|_| self.group.read(|view| view.ledger().online).ok());
        online.unwrap_or_default().max(self.user_actors() as u64)
    }

    /// A new leader term of the node `this`, if it leads the partition.
    pub(super) fn next_leader_term(&self, this: &NodeInstance) -> Option<LeaderTerm> {
        let term = self.term()?;
        Some(LeaderTerm { instance: this.clone(), term, number: self.terms.fetch_add(1, Ordering::Relaxed) + 1 })
    }

    /// Runs work for this partition alone. If it panics, the partition is restarted, and other partitions are not affected.
    pub(crate) fn guard(&self, what: &str, work: impl FnOnce()) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(work)) {
            self.fail(format!("{what} panicked: {}", panic_text(&*panic)));
        }
    }

    /// The same for asynchronous work.
    pub(crate) async fn guard_async(&self, what: &str, work: impl Future<Output = ()>) {
        if let Err(panic) = AssertUnwindSafe(work).catch_unwind().await {
            self.fail(format!("{what} panicked: {}", panic_text(&*panic)));
        }
    }

    /// Makes the actor fail. If it has failed already, its restart covers this failure too.
    pub(super) fn fail(&self, reason: String) {
        self.mailbox.post(PartitionMsg::Fail(reason));
    }

    /// Advances the partition's timers. Call it every [`TICK_MS`](crate::base::limits::TICK_MS), even if nothing is due.
    pub fn tick(&self) {
        let Moment { unix_ms, monotonic_ms } = self.now();
        let is_trusted = self.clock_jumps.lock().is_trusted(unix_ms, monotonic_ms, self.clock.is_confirmed());
        // A follower's actor has no timers.
        let is_due = self.term().is_some() && (self.ticks.admit(unix_ms, monotonic_ms) || !self.group.is_confirmed());
        if is_due || self.mailbox.has_watch_changes() {
            self.mailbox.post(PartitionMsg::Tick { unix_ms, monotonic_ms, is_trusted });
        }
    }

    /// Checks whether this home can receive liveness signals. It cannot while it is unable to confirm its lease, and that time does not
    /// count as silence. Call it every [`QUORUM_CHECK_MS`](crate::base::limits::QUORUM_CHECK_MS).
    pub async fn check_quorum(&self) {
        if self.term().is_none() || self.ticks.is_idle() {
            return;
        }
        let asking = self.mailbox.ask(|state, _| state.sessions.has_timers() || state.rooms.has_timers());
        let has_timers = match asking.await {
            Ok(has_timers) => has_timers,
            Err(HomeError::Busy) => true,
            Err(_) => return,
        };
        let has_quorum = !has_timers || self.confirm_lease().await.is_ok();
        self.mailbox.event(TermEvent::QuorumChecked { has_quorum });
    }

    /// Looks for sessions without a connection. Needed after a node was declared dead, and after an announcement. It reads nothing from
    /// the store, and looks only at the sessions of those nodes.
    pub fn sweep(&self) {
        self.mailbox.event(TermEvent::Sweep);
        self.ticks.request_tick(); // it looks for the gateways of dead nodes
    }

    /// Until when the partition is known to have been alive. At its home that is usually now. At a replica it is what the home reported
    /// last.
    pub async fn alive_until(&self) -> UnixMs {
        let now = self.mailbox.ask(|state, cx| state.sessions.is_alive(cx.now).then_some(cx.now.unix_ms)).await;
        let mut reported = self.reported.lock();
        if let Ok(Some(now)) = now {
            reported.alive_until = now;
        }
        reported.alive_until
    }

    /// Restores the time until which the partition was alive, as this node had written it to disk before it started.
    pub fn restore_alive_until(&self, until: UnixMs) {
        self.reported.lock().restore_alive_until(until, self.clock.unix_ms());
    }

    /// When the sessions at this home were last seen, in parts that fit a message. Without `all` it is a single session, which tells the
    /// replicas until when the partition was alive. The partition's actor sends them new times by itself.
    pub async fn last_seen(&self, all: bool) -> Vec<Vec<SessionSeen>> {
        if !all {
            let alive_until = self.alive_until().await;
            let report = self.mailbox.ask(move |state, _| state.sessions.alive_report(alive_until)).await;
            return report.ok().flatten().map(|seen| vec![seen]).into_iter().collect();
        }
        // One page at a time, so that the actor handles other messages in between.
        let (mut parts, mut next) = (Vec::new(), Some(0));
        while let Some(from) = next {
            let page;
            (page, next) =
                self.mailbox.ask(move |state, cx| state.sessions.page(from, cx.now)).await.unwrap_or_default();
            parts.extend((!page.is_empty()).then_some(page));
        }
        parts
    }

    /// Merges last-seen times from the partition's home.
    pub fn merge_last_seen(&self, seen: Vec<SessionSeen>, is_transfer: bool) {
        self.reported.lock().merge(&seen, is_transfer, self.now());
        if self.leader_term().is_some() {
            self.mailbox.event(TermEvent::Reported(seen)); // the takeover was faster than this report
        }
    }

    /// How many rooms there are at this home, and how many sessions are in them.
    pub async fn room_counts(&self) -> RoomCounts {
        self.mailbox.ask(|state, _| state.rooms.counts()).await.unwrap_or_default()
    }

    /// How many sessions at this home are in their grace period.
    pub(crate) async fn sessions_in_grace(&self) -> usize {
        self.mailbox.ask(|state, _| state.sessions.in_grace()).await.unwrap_or_default()
    }

    /// The same, and how many sessions have lost their connection without a resume in this leader term.
    pub(crate) async fn resume_backlog(&self) -> Option<(usize, usize)> {
        self.mailbox.ask(|state, _| (state.sessions.in_grace(), state.sessions.unresumed())).await.ok()
    }

    /// The listed members whose node is dead or unreachable. Only this home can apply changes of their users.
    /// `users` limits them to some users.
    pub(crate) async fn room_orphans(&self, users: Option<Arc<HashSet<UserId>>>) -> Vec<Orphan> {
        let is_due = move |user: &UserId| users.as_ref().is_none_or(|users| users.contains(user));
        self.mailbox.ask(move |state, cx| state.rooms.orphans(&cx.nodes.reachable(), is_due)).await.unwrap_or_default()
    }

    /// Hides, shows or removes an orphan according to the current state of its user.
    pub(crate) fn update_room_orphan(&self, orphan: Orphan, user: UserSnapshot) {
        self.mailbox.event(TermEvent::OrphanRead { orphan, user });
    }

    /// Applies new settings. A known visibility stays until another one is known.
    pub fn set_effective(&self, new: EffectiveSettings) {
        let mut effective = self.reads.effective.write();
        *effective = EffectiveSettings { visibility: new.visibility.or(effective.visibility), ..new };
    }
}
