//! One partition at its home: the actors of its users, its timers, its watch table, and the responses to requests from nodes.
//!
//! Everything here is soft state beside the Raft group. It is dropped when this node loses the leadership, and rebuilt when it gets it.

use super::{
    actors::{
        failures::Failures,
        messages::{PartitionMsg, UserMsg, UserTimer},
    },
    background::drop_in_background,
    connections::UserConnections,
    current_leader_term::CurrentLeaderTerm,
    effective_settings::EffectiveSettings,
    grace::LostSessions,
    group::RaftGroup,
    last_seen::LastSeenTable,
    recent_changes::RecentChanges,
    rooms::PartitionRooms,
    watch_table::WatchTable,
    webhook_progress::WebhookTable,
};
use crate::{
    clock::{Clock, ClockJumpDetector},
    limits::{CONFIRM_MS, TICK_MS},
    messages::{
        leader_term::LeaderTerm,
        peer::UpdateBatch,
        request::{HomeError, HomeReply, HomeRequest},
    },
};
use parking_lot::{Mutex, RwLock};
use ractor::ActorRef;
use rollcall_cluster::Role;
use rollcall_presence::{NodeInstance, PartitionId, UserId, Visibility, deadline::Deadlines};
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, task::JoinSet};

/// The operator's settings for a home.
#[derive(Debug, Clone, Copy)]
pub struct HomeConfig {
    /// The initial [`EffectiveSettings::visibility`].
    pub visibility: Option<Visibility>,
    /// How long an HTTP session lasts without a heartbeat, ms.
    pub session_ttl_ms: u64,
    /// How long a WebSocket session lasts after its connection is lost, ms.
    pub grace_ms: u64,
    /// The initial [`EffectiveSettings::history_age_ms`].
    pub history_age_ms: u64,
    /// The most listed members of a room.
    pub room_members: u32,
}

/// The nodes of the cluster, as a home sees them.
pub trait Nodes: Send + Sync + 'static {
    /// This node.
    fn this(&self) -> &NodeInstance;
    /// Sends `instance` a batch. Batches arrive in order, but are lost while the node cannot be reached.
    fn send(&self, instance: &NodeInstance, batch: UpdateBatch);
    /// The live nodes of the cluster that this node has had contact with recently. A node that has just died is not among them, although it
    /// is not declared dead yet.
    fn reachable(&self) -> Vec<NodeInstance>;
    /// The nodes that have not been declared dead, including this one.
    fn live(&self) -> Vec<NodeInstance>;
    /// Whether `instance` is a live node of the cluster.
    fn is_live(&self, instance: &NodeInstance) -> bool;
    /// Whether `instance` is a member of the cluster, even if it is down. An earlier incarnation of a member's node does not count.
    fn is_member(&self, instance: &NodeInstance) -> bool;
    /// Whether no later incarnation of the same node is known.
    fn is_current_incarnation(&self, instance: &NodeInstance) -> bool;
    /// Notifies all live nodes that this node is now the home of `partition`.
    fn term_started(&self, partition: PartitionId, leader_term: &LeaderTerm);
}

/// The actor of a user.
pub(super) struct UserEntry {
    pub(super) actor: ActorRef<UserMsg>,
    /// Counts the messages in its mailbox.
    pub(super) queued: Arc<AtomicU32>,
    /// Idle checks since its last request.
    pub(super) idle_checks: AtomicU32,
}

/// A partition at its home. It exists on every node, and is active where the node leads the partition.
pub struct HomePartition {
    pub(super) group: Arc<dyn RaftGroup>,
    pub(super) config: HomeConfig,
    pub(super) effective: RwLock<EffectiveSettings>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) nodes: Arc<dyn Nodes>,
    pub(super) watch_table: WatchTable,
    pub(super) connections: UserConnections,
    pub(super) current_leader_term: Mutex<CurrentLeaderTerm>,
    pub(super) last_seen: Mutex<LastSeenTable>,
    pub(super) changes: RecentChanges,
    /// Scans of all users that were started for the change feed.
    pub(super) full_scans: AtomicU64,
    pub(super) webhooks: WebhookTable,
    /// The rooms whose home this is.
    pub(super) rooms: Mutex<PartitionRooms>,
    pub(super) lost_sessions: Mutex<LostSessions>,
    pub(super) deadlines: Mutex<Deadlines<(UserId, UserTimer)>>,
    /// Whether the home could not confirm its lease at the last check. Deadlines are paused while this is set.
    pub(super) lacks_quorum: AtomicBool,
    /// When manual statuses expire. This uses the wall clock, as the API guarantees, so a pause of this process does not delay them.
    pub(super) expiries: Mutex<Deadlines<UserId>>,
    pub(super) clock_jumps: Mutex<ClockJumpDetector>,
    role: watch::Receiver<Role>,
    pub(super) users: Mutex<HashMap<UserId, UserEntry>>,
    /// When the last idle check ran, ms of the monotonic clock.
    pub(super) idle_checked_at: AtomicU64,
    /// The partition's actor; `None` while it is restarted or suspended.
    pub(super) supervisor: Mutex<Option<ActorRef<PartitionMsg>>>,
    /// Whether a sweep is in that actor's mailbox.
    pub(super) is_sweep_queued: AtomicBool,
    pub(super) failures: Failures,
}

impl HomePartition {
    /// The home side of `group`.
    #[must_use]
    pub fn new(
        group: Arc<dyn RaftGroup>,
        config: HomeConfig,
        clock: Arc<dyn Clock>,
        nodes: Arc<dyn Nodes>,
    ) -> Arc<Self> {
        let deadlines = Mutex::new(Deadlines::new(clock.monotonic_ms(), TICK_MS));
        Arc::new(Self {
            role: group.role(),
            group,
            config,
            effective: RwLock::new(EffectiveSettings {
                visibility: config.visibility,
                history_age_ms: config.history_age_ms,
            }),
            clock,
            nodes,
            watch_table: WatchTable::default(),
            connections: UserConnections::default(),
            current_leader_term: Mutex::default(),
            last_seen: Mutex::default(),
            changes: RecentChanges::default(),
            full_scans: AtomicU64::new(0),
            webhooks: WebhookTable::default(),
            rooms: Mutex::default(),
            lost_sessions: Mutex::default(),
            deadlines,
            lacks_quorum: AtomicBool::new(false),
            expiries: Mutex::new(wall_clock_deadlines()),
            clock_jumps: Mutex::default(),
            users: Mutex::default(),
            idle_checked_at: AtomicU64::new(0),
            supervisor: Mutex::default(),
            is_sweep_queued: AtomicBool::new(false),
            failures: Failures::default(),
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

    /// Sets the actor that supervises the users' actors.
    pub(super) fn set_supervisor(&self, supervisor: ActorRef<PartitionMsg>) {
        *self.supervisor.lock() = Some(supervisor);
        self.is_sweep_queued.store(false, Ordering::SeqCst); // the previous actor's mailbox is gone
    }

    pub(super) fn supervisor(&self) -> Option<ActorRef<PartitionMsg>> {
        self.supervisor.lock().clone()
    }

    /// How many users have an actor here.
    #[must_use]
    pub fn user_actors(&self) -> usize {
        self.users.lock().len()
    }

    /// How many users have live sessions or work in flight here. The actors of idle ones may be stopped.
    #[must_use]
    pub fn live_users(&self) -> u64 {
        let online = self.leader_term().and_then(|_| self.group.read(|view| view.ledger().online).ok());
        online.unwrap_or_default().max(self.user_actors() as u64)
    }

    /// Serves a node's request.
    ///
    /// # Errors
    /// [`HomeError`]. A write may still take effect only after `Unknown`.
    pub async fn serve(self: &Arc<Self>, request: HomeRequest) -> Result<HomeReply, HomeError> {
        if self.is_suspended() || self.lacks_visibility_for(&request) {
            return Err(HomeError::NoHome);
        }
        match request {
            HomeRequest::Write { user, intent, key } => {
                self.call_actor(user, |reply| UserMsg::Write { intent, key, reply }).await
            }
            HomeRequest::Heartbeat { user, session, activity, key } => {
                // A heartbeat usually proposes nothing, so nothing else would reveal that this home is cut off. It would accept
                // heartbeats while another home ends the session.
                self.confirm_lease().await?;
                if key.is_none() && self.accept_heartbeat(&user, &session, activity) {
                    return Ok(HomeReply::Done);
                }
                self.call_actor(user, |reply| UserMsg::Heartbeat {
                    session,
                    activity,
                    session_status: None,
                    key,
                    reply,
                })
                .await
            }
            HomeRequest::HeartbeatWithStatus { user, session, activity, session_status, key } => {
                self.confirm_lease().await?; // as above
                let session_status = Some(session_status);
                self.call_actor(user, |reply| UserMsg::Heartbeat { session, activity, session_status, key, reply })
                    .await
            }
            HomeRequest::Connect { user, at, wanted } => {
                self.call_actor(user, |reply| UserMsg::Connect { at, wanted, reply }).await
            }
            HomeRequest::Follow { user, at } => self.call_actor(user, |reply| UserMsg::Follow { at, reply }).await,
            HomeRequest::Sessions(user) => {
                self.confirm_lease().await?;
                self.call_actor(user, UserMsg::Sessions).await
            }
            HomeRequest::UsersByStatus { statuses, after, limit } => {
                // In a task of its own: the reads would hold up everything else on the link of the requesting node. The task ends with
                // the request.
                let (home, mut reading) = (self.clone(), JoinSet::new());
                reading.spawn(async move { home.users_by_status(&statuses, after, limit).await });
                reading.join_next().await.and_then(Result::ok).unwrap_or(Err(HomeError::NoHome))
            }
            HomeRequest::FollowManualStatuses { instance, connections } => {
                self.follow_manual_statuses(&instance, &connections).await
            }
            HomeRequest::Room(request) => self.serve_room(*request).await,
            HomeRequest::Grace(request) => self.serve_grace(*request).await,
            HomeRequest::Changes(request) => {
                let (home, mut reading) = (self.clone(), JoinSet::new()); // as above
                reading.spawn(async move { home.serve_changes(request).await });
                reading.join_next().await.and_then(Result::ok).unwrap_or(Err(HomeError::NoHome))
            }
            HomeRequest::Disconnect { .. } | HomeRequest::Touch { .. } | HomeRequest::Unsubscribe { .. } => {
                self.handle_message(request);
                Ok(HomeReply::Done)
            }
            read => self.read(read).await,
        }
    }

    /// Handles a request that needs no response.
    pub fn handle_message(self: &Arc<Self>, request: HomeRequest) {
        match request {
            HomeRequest::Disconnect { user, at } => self.connections.remove(&user, &at),
            HomeRequest::Touch { user, session, at } => {
                // After a takeover the user may have no actor yet, but its sessions are alive.
                self.touch_known(&session, at);
                self.notify_actor(&user, UserMsg::Touch { session, at });
            }
            HomeRequest::Unsubscribe { instance, subjects } => self.watch_table.remove(&instance, &subjects),
            other => {
                tracing::debug!(partition = %self.id(), ?other, "dropped a request that needs a response but arrived as a one-way message")
            }
        }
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

    /// Stops all users' actors and drops the soft state, because another node is the home now.
    pub(super) fn retire(&self) {
        let entries = std::mem::take(&mut *self.users.lock());
        for entry in entries.into_values() {
            entry.actor.stop(Some("the home moved".into()));
        }
        let deadlines =
            std::mem::replace(&mut *self.deadlines.lock(), Deadlines::new(self.clock.monotonic_ms(), TICK_MS));
        if !deadlines.is_empty() {
            drop_in_background(deadlines);
        }
        *self.expiries.lock() = wall_clock_deadlines();
        self.watch_table.clear();
        self.connections.clear();
        self.last_seen.lock().reset();
        *self.rooms.lock() = PartitionRooms::default();
        *self.lost_sessions.lock() = LostSessions::default();
        self.changes.end();
        self.current_leader_term.lock().reset();
    }
}

/// Deadlines that are not moved when ticks come late.
fn wall_clock_deadlines() -> Deadlines<UserId> {
    Deadlines::new(0, u64::MAX)
}
