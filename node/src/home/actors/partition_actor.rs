//! The actor of a partition. It supervises the actors of the users, starts and ends this node's time as their home, and turns deadlines
//! into messages.

use super::messages::{PartitionMsg, UserMsg, UserTimer};
use crate::{
    home::partition::HomePartition,
    injected_bugs::{self, InjectedBug},
    limits::{DUE_PER_TICK, TIMER_RETRY_MS},
};
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use rollcall_cluster::{ReadError, Role};
use rollcall_presence::{EndCause, Session, SessionKind, UserId, UserRecord};
use std::sync::{Arc, atomic::Ordering};

/// Users read in one step when a home takes over or sweeps: a millisecond or two if none is cached, during which no entry can be applied.
const RECOVERY_BATCH_USERS: usize = 64;

/// The actor of a partition.
pub struct PartitionActor;

impl Actor for PartitionActor {
    type Msg = PartitionMsg;
    type State = Arc<HomePartition>;
    type Arguments = Arc<HomePartition>;

    async fn pre_start(
        &self,
        myself: ActorRef<PartitionMsg>,
        partition: Arc<HomePartition>,
    ) -> Result<Self::State, ActorProcessingErr> {
        partition.set_supervisor(myself.clone());
        let mut role = partition.role_changes();
        role.mark_changed();
        tokio::spawn(async move {
            while role.changed().await.is_ok() {
                let now = role.borrow_and_update().clone();
                if myself.send_message(PartitionMsg::Role(now)).is_err() {
                    return;
                }
            }
        });
        Ok(partition)
    }

    async fn handle(
        &self,
        _: ActorRef<PartitionMsg>,
        message: PartitionMsg,
        partition: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            PartitionMsg::Role(Role::Leader { term }) => {
                tracing::debug!(partition = %partition.id(), term, "became the partition leader");
                if partition.begin_term(term) {
                    partition.begin_changes();
                    if partition.visit(term, HomePartition::recover_user).await {
                        partition.finish_recovery();
                    }
                }
            }
            PartitionMsg::Role(Role::Follower { leader }) => {
                tracing::debug!(partition = %partition.id(), ?leader, "became a follower of the partition");
                partition.retire();
            }
            PartitionMsg::Due(due) => partition.dispatch_timers(due),
            PartitionMsg::Sweep => {
                partition.is_sweep_queued.store(false, Ordering::SeqCst);
                if let Some(leader_term) = partition.leader_term() {
                    partition.visit(leader_term.term, HomePartition::sweep_user).await;
                }
            }
            PartitionMsg::Fail(reason) => return Err(reason.into()),
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<PartitionMsg>,
        event: SupervisionEvent,
        partition: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        // An actor that stops normally has removed itself from the table. One that fails leaves a broken entry behind.
        if let SupervisionEvent::ActorFailed(actor, error) = event {
            tracing::error!(partition = %partition.id(), %error, "user actor failed; restarting it");
            partition.restart(actor.get_id());
        }
        Ok(())
    }
}

impl HomePartition {
    /// Advances the partition's timers. Call it every [`TICK_MS`](crate::limits::TICK_MS), even if nothing is due.
    ///
    /// Time during which this home could not receive liveness signals does not count as silence.
    pub fn tick(&self) {
        let now = self.clock.monotonic_ms();
        self.resume_if_due(now);
        self.passivate_idle_actors(now);
        self.tick_rooms();
        self.changes.drop_idle_index(now);
        let mut due = {
            let mut deadlines = self.deadlines.lock();
            if self.lacks_quorum.load(Ordering::Relaxed) {
                deadlines.pause_until(now);
                Vec::new()
            } else {
                deadlines.tick(now, DUE_PER_TICK)
            }
        };
        let unix_ms = self.clock.unix_ms();
        let is_trusted = self.clock_jumps.lock().is_trusted(unix_ms, now, self.clock.is_confirmed());
        let expired = if is_trusted { self.expiries.lock().tick(unix_ms, DUE_PER_TICK) } else { Vec::new() };
        due.extend(expired.into_iter().map(|user| (user, UserTimer::ManualStatus)));
        if !due.is_empty()
            && let Some(actor) = self.supervisor()
        {
            let _ = actor.send_message(PartitionMsg::Due(due)); // a failed actor leaves no timers behind: its successor sets them again
        }
    }

    /// Checks whether this home can receive liveness signals. It cannot while it is unable to confirm its lease. Call it every
    /// [`QUORUM_CHECK_MS`](crate::limits::QUORUM_CHECK_MS).
    pub async fn check_quorum(&self) {
        let matters = self.term().is_some() && !self.deadlines.lock().is_empty();
        let lacks_quorum = matters && self.confirm_lease().await.is_err();
        self.lacks_quorum.store(lacks_quorum, Ordering::Relaxed);
        if lacks_quorum {
            self.extend_lost_node_grace();
        }
    }

    /// Passes expired timers on to the users' actors.
    fn dispatch_timers(self: &Arc<Self>, due: Vec<(UserId, UserTimer)>) {
        if self.leader_term().is_none() {
            // The home is moving away. An actor started now would outlive it, and know nothing of what the next home does. In case this
            // home goes on after all, set the timers again.
            if self.has_leader_term() {
                due.into_iter().for_each(|(user, due)| self.reschedule(user, due));
            }
            return;
        }
        for (user, due) in due {
            if matches!(&due, UserTimer::Session(session) if self.extend_http_session(&user, session)) {
                continue;
            }
            if self.send(&user, UserMsg::Due(due.clone())).is_err() {
                // The actor's mailbox is full, or the actor is being restarted. Set the timer again.
                self.reschedule(user, due);
            }
        }
    }

    /// Calls `each` for every user with live sessions, with its record from the store. Returns `false` if it stopped because this node
    /// leads in a later term than `term`: writes are rejected until the actor has begun that term, which visits all users again.
    async fn visit(&self, term: u64, each: fn(&Self, &UserId, &UserRecord)) -> bool {
        let live = self.nodes.live();
        match self.visit_all(term, each).await {
            Ok(false) => return false,
            Ok(true) => self.lost_sessions.lock().checked_against = live,
            Err(error) => tracing::error!(partition = %self.id(), %error, "failed to read live sessions"),
        }
        true
    }

    async fn visit_all(&self, term: u64, each: fn(&Self, &UserId, &UserRecord)) -> Result<bool, ReadError> {
        let mut after: Option<UserId> = None;
        while self.term().is_none_or(|current| current == term) {
            let read = self.group.read(|view| {
                let users = view.live_users(after.as_ref(), RECOVERY_BATCH_USERS)?;
                for user in &users {
                    match view.record(user) {
                        // Inside the read, while no entry can be applied: if a session ends later, what is remembered here is removed
                        // with it.
                        Ok(Some(record)) => each(self, user, &record),
                        Ok(None) => {}
                        Err(error) => tracing::error!(partition = %self.id(), %error, "failed to read a user"),
                    }
                }
                Ok::<_, ReadError>(users.into_iter().next_back())
            });
            let Ok(last) = read else { return Ok(true) }; // the replica was dropped, and the home with it
            match last? {
                Some(last) => after = Some(last),
                None => return Ok(true),
            }
            tokio::task::yield_now().await;
        }
        Ok(false)
    }

    /// Sets the timers of a user when this node becomes its home.
    fn recover_user(&self, user: &UserId, record: &UserRecord) {
        for session in &record.sessions {
            let ago_ms = if injected_bugs::is_active(InjectedBug::TtlNotRestartedAtTakeover) {
                self.clock.unix_ms().saturating_sub(session.last_contact)
            } else {
                self.recover_last_seen(user, session).unwrap_or(0)
            };
            self.schedule_session_since(user, session, ago_ms);
        }
        // The user's actor may have set a timer from a newer record already; keep that. A timer that fires too early is harmless: the
        // actor checks the time.
        let mut expiries = self.expiries.lock();
        if let Some(at) = record.setting.expires_at.filter(|_| !expiries.contains(user)) {
            expiries.set(user.clone(), at);
        }
    }

    /// Starts a timer for each session of a user that no node will end and that has no timer yet.
    fn sweep_user(&self, user: &UserId, record: &UserRecord) {
        for session in record.sessions.iter().filter(|s| s.kind == SessionKind::WebSocket) {
            let key = (user.clone(), UserTimer::Session(session.id.clone()));
            let timed = self.deadlines.lock().contains(&key);
            if !timed && let Some(grace_ms) = self.start_grace(user, session) {
                self.deadlines.lock().set(key, self.clock.monotonic_ms() + grace_ms);
            }
        }
    }

    /// Returns the grace period of a WebSocket session that no node will end, and records it if the session's node was lost.
    fn start_grace(&self, user: &UserId, session: &Session) -> Option<u64> {
        if self.orphan_cause(user, session)? == EndCause::NodeLost {
            self.start_lost_node_grace();
        }
        Some(self.config.grace_ms)
    }

    /// Why no node will end a WebSocket session: its node is dead, or has announced its connections without this one. `None` while a live
    /// node may still hold the session, since that node times it.
    pub(crate) fn orphan_cause(&self, user: &UserId, session: &Session) -> Option<EndCause> {
        let Some(at) = &session.held_by else { return Some(EndCause::Expired) };
        if !self.nodes.is_live(&at.instance) {
            return Some(EndCause::NodeLost);
        }
        (self.watch_table.has_announced(at) && !self.connections.has(user, at)).then_some(EndCause::Expired)
    }

    /// Starts the timer of a session from now: the full TTL for an HTTP session, the full grace for a WebSocket session that no node will
    /// end. Other WebSocket sessions are timed by their own node, and need no timer here.
    pub(crate) fn schedule_session(&self, user: &UserId, session: &Session) {
        self.schedule_session_since(user, session, 0);
    }

    /// The same for a session that was last seen `ago_ms` ago.
    fn schedule_session_since(&self, user: &UserId, session: &Session, ago_ms: u64) {
        let in_ms = match session.kind {
            SessionKind::Http => Some(self.config.session_ttl_ms.saturating_sub(ago_ms)),
            SessionKind::WebSocket => self.start_grace(user, session),
        };
        let key = (user.clone(), UserTimer::Session(session.id.clone()));
        match in_ms {
            Some(in_ms) => self.deadlines.lock().set(key, self.clock.monotonic_ms() + in_ms),
            None => self.deadlines.lock().clear(&key),
        }
    }

    /// Sets the timer for the expiry of the user's manual status, or clears it.
    pub(crate) fn schedule_status_expiry(&self, user: &UserId, record: &UserRecord) {
        match record.setting.expires_at {
            Some(at) => self.expiries.lock().set(user.clone(), at),
            None => self.expiries.lock().clear(user),
        }
    }

    /// Sets a timer again, a little later, because nothing could be done when it fired.
    pub(crate) fn reschedule(&self, user: UserId, due: UserTimer) {
        match due {
            UserTimer::Session(_) => self.deadlines.lock().set((user, due), self.clock.monotonic_ms() + TIMER_RETRY_MS),
            UserTimer::ManualStatus => self.expiries.lock().set(user, self.clock.unix_ms() + TIMER_RETRY_MS),
        }
    }
}
