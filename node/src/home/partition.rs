//! The handle of a partition that all tasks share: its Raft group, its role, and the way to its actor.
//!
//! The soft state of a leader term belongs to that actor. What is here is immutable, outlives leader terms, or is a copy that the actor
//! publishes.

pub use super::nodes::{HomeConfig, Nodes};

use super::{
    actors::{mailbox::Mailbox, messages::PartitionMsg},
    effective_settings::EffectiveSettings,
    raft_group::RaftGroup,
    rooms::{Moment, Orphan, RoomCounts},
    sessions::last_seen::ReportedLastSeen,
    term::TermEvent,
    webhooks::table::WebhookTable,
};
use crate::{
    base::limits::CONFIRM_MS,
    time::clock::Clock,
    wire::{
        leader_term::LeaderTerm,
        peer::SessionSeen,
        request::{HomeError, HomeRequest},
        user_state::UserSnapshot,
    },
};
use futures::FutureExt as _;
use parking_lot::{Mutex, RwLock};
use rollcall_cluster::{Role, panic_text};
use rollcall_presence::{NodeInstance, PartitionId, UnixMs, Visibility};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::watch;

/// A partition at its home. It exists on every node, and is active where the node leads the partition.
pub struct HomePartition {
    pub(super) group: Arc<dyn RaftGroup>,
    pub(super) config: HomeConfig,
    pub(super) clock: Arc<dyn Clock>,
    role: watch::Receiver<Role>,
    effective: RwLock<EffectiveSettings>,
    pub(super) mailbox: Mailbox,
    /// How many leader terms have begun on this node.
    terms: AtomicU64,
    is_suspended: AtomicBool,
    pub(super) reported: Mutex<ReportedLastSeen>,
    pub(super) webhooks: WebhookTable,
    pub(super) user_actors: AtomicUsize,
    /// Scans of all users that were started for the change feed.
    pub(super) full_scans: AtomicU64,
}

impl HomePartition {
    /// The home side of `group`. It needs a running [`PartitionActor`](super::actors::partition_actor::PartitionActor).
    #[must_use]
    pub fn new(group: Arc<dyn RaftGroup>, config: HomeConfig, clock: Arc<dyn Clock>) -> Arc<Self> {
        let effective = EffectiveSettings { visibility: config.visibility, history_age_ms: config.history_age_ms };
        Arc::new(Self {
            role: group.role(),
            group,
            config,
            clock,
            effective: RwLock::new(effective),
            mailbox: Mailbox::new(),
            terms: AtomicU64::new(0),
            is_suspended: AtomicBool::new(false),
            reported: Mutex::default(),
            webhooks: WebhookTable::default(),
            user_actors: AtomicUsize::new(0),
            full_scans: AtomicU64::new(0),
        })
    }

    /// The id of the partition.
    #[must_use]
    pub fn id(&self) -> PartitionId {
        self.group.id()
    }

    /// The Raft group of the partition.
    #[must_use]
    pub fn group(&self) -> &Arc<dyn RaftGroup> {
        &self.group
    }

    /// The role of this node in the partition.
    #[must_use]
    pub fn role(&self) -> Role {
        self.role.borrow().clone()
    }

    /// The term of this home; `None` if another node is the home.
    pub(super) fn term(&self) -> Option<u64> {
        match *self.role.borrow() {
            Role::Leader { term } => Some(term),
            Role::Follower { .. } => None,
        }
    }

    /// Announces changes of the role.
    #[must_use]
    pub fn role_changes(&self) -> watch::Receiver<Role> {
        self.role.clone()
    }

    pub(super) fn now(&self) -> Moment {
        Moment { unix_ms: self.clock.unix_ms(), monotonic_ms: self.clock.monotonic_ms() }
    }

    /// The current leader term; `None` if another node is the home, or if this node has not begun its leader term yet.
    #[must_use]
    pub fn leader_term(&self) -> Option<LeaderTerm> {
        let term = self.term()?;
        self.mailbox.leader_term().filter(|leader_term| leader_term.term == term)
    }

    /// Whether the partition's actor failed too often to be restarted immediately. A suspended partition has no home.
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        self.is_suspended.load(Ordering::Acquire)
    }

    /// How many users have an actor here.
    #[must_use]
    pub fn user_actors(&self) -> usize {
        self.user_actors.load(Ordering::Relaxed)
    }

    /// How many users have live sessions or work in flight here. The actors of idle ones may be stopped.
    #[must_use]
    pub fn live_users(&self) -> u64 {
        let online = self.leader_term().and_then(|_| self.group.read(|view| view.ledger().online).ok());
        online.unwrap_or_default().max(self.user_actors() as u64)
    }

    /// Confirms that this home holds its lease: a read from now on reflects every acknowledged write.
    ///
    /// # Errors
    /// `NoHome` when it does not hold the lease, or cannot confirm it in time. A home that is cut off could wait for a majority forever.
    pub async fn confirm_lease(&self) -> Result<(), HomeError> {
        if self.is_suspended() {
            return Err(HomeError::NoHome);
        }
        if self.group.is_confirmed() {
            return Ok(());
        }
        let confirming = tokio::time::timeout(Duration::from_millis(CONFIRM_MS), self.group.confirm());
        confirming.await.ok().and_then(Result::ok).map(|_| ()).ok_or(HomeError::NoHome)
    }

    pub(super) fn set_suspended(&self, is_suspended: bool) {
        self.is_suspended.store(is_suspended, Ordering::Release);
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
        self.mailbox.post(PartitionMsg::Tick { unix_ms, monotonic_ms });
    }

    /// Checks whether this home can receive liveness signals. It cannot while it is unable to confirm its lease, and that time does not
    /// count as silence. Call it every [`QUORUM_CHECK_MS`](crate::base::limits::QUORUM_CHECK_MS).
    pub async fn check_quorum(&self) {
        let has_timers = match self.mailbox.ask(|state, _| state.sessions.has_timers()).await {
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
        self.reported.lock().merge(seen, is_transfer, self.now());
    }

    /// How many rooms there are at this home, and how many sessions are in them.
    pub async fn room_counts(&self) -> RoomCounts {
        self.mailbox.ask(|state, _| state.rooms.counts()).await.unwrap_or_default()
    }

    /// How many sessions at this home are in their grace period.
    pub(crate) async fn sessions_in_grace(&self) -> usize {
        self.mailbox.ask(|state, _| state.sessions.in_grace()).await.unwrap_or_default()
    }

    /// The listed members whose node is dead or unreachable. Only this home can apply changes of their users.
    pub(crate) async fn room_orphans(&self) -> Vec<Orphan> {
        self.mailbox.ask(|state, cx| state.rooms.orphans(&cx.nodes.reachable())).await.unwrap_or_default()
    }

    /// Hides, shows or removes an orphan according to the current state of its user.
    pub(crate) fn update_room_orphan(&self, orphan: Orphan, user: UserSnapshot) {
        self.mailbox.event(TermEvent::OrphanRead { orphan, user });
    }

    pub(super) fn visibility(&self) -> Visibility {
        self.effective.read().visibility.unwrap_or(Visibility::Contacts)
    }

    pub(super) fn knows_visibility(&self) -> bool {
        self.effective.read().visibility.is_some()
    }

    pub(super) fn history_age_ms(&self) -> u64 {
        self.effective.read().history_age_ms
    }

    /// Whether `request` depends on a visibility that is not known yet. Guessing would leak a presence, or hide a public one.
    pub(super) fn lacks_visibility_for(&self, request: &HomeRequest) -> bool {
        match request {
            HomeRequest::Presences { viewer, .. }
            | HomeRequest::Subscribe { viewer, .. }
            | HomeRequest::Profile { viewer, .. } => !viewer.service && !self.knows_visibility(),
            _ => false,
        }
    }

    /// Applies new settings. A known visibility stays until another one is known. Returns `true` if this is the home and its decisions
    /// are outdated: other nodes then announce their watches again, and the caller must make this node do the same.
    pub fn set_effective(&self, new: EffectiveSettings) -> bool {
        let changed = {
            let mut effective = self.effective.write();
            let before = effective.visibility;
            *effective = EffectiveSettings { visibility: new.visibility.or(before), ..new };
            before.is_some() && before != effective.visibility
        };
        let is_outdated = changed && self.mailbox.leader_term().is_some();
        if is_outdated {
            self.mailbox.event(TermEvent::VisibilityChanged);
        }
        is_outdated
    }
}
