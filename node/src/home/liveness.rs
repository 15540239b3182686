//! Records the liveness signals of a user's sessions, and ends sessions that send none.
//!
//! A heartbeat only updates a number in memory, and leaves the timer alone. When the timer fires, it is set again if the session was
//! seen in the meantime. Neither starts the user's actor. All times are by the clock of the partition's deadlines, which does not count
//! pauses of this process.

use super::{
    actors::{
        messages::{AfterCommit, UserMsg, UserTimer},
        user_actor::UserState,
    },
    partition::HomePartition,
};
use crate::messages::request::ListedSession;
use ractor::{ActorProcessingErr, ActorRef};
use rollcall_presence::{Activity, EndCause, Intent, Session, SessionId, SessionKind, UnixMs, UserId};
use std::sync::Arc;

impl HomePartition {
    /// Records a heartbeat that changes nothing. Returns `false` if the user's actor must handle it.
    pub(super) fn accept_heartbeat(&self, user: &UserId, session: &SessionId, activity: Option<Activity>) -> bool {
        // While the user has an actor, a change of the activity may be in flight.
        let is_unchanged = |activity| {
            !self.has_actor(user)
                && self.record(user).is_ok_and(|record| record.session(session).is_some_and(|s| s.activity == activity))
        };
        if self.leader_term().is_none() || !activity.is_none_or(is_unchanged) {
            return false;
        }
        let signal = self.liveness_signal(None);
        self.last_seen.lock().touch_http(user, session, signal)
    }

    /// Sets the timer of an HTTP session again if the session was seen within its TTL. Returns whether it was.
    pub(super) fn extend_http_session(&self, user: &UserId, session: &SessionId) -> bool {
        let seen = self.last_seen.lock().get(session).map(|seen| (seen.kind, seen.own_ms));
        let Some((SessionKind::Http, seen_ms)) = seen else { return false };
        let now = self.clock.monotonic_ms();
        let mut deadlines = self.deadlines.lock();
        let left_ms = (seen_ms + self.config.session_ttl_ms).saturating_sub(deadlines.unpaused_time(now));
        if left_ms > 0 {
            deadlines.set((user.clone(), UserTimer::Session(session.clone())), now + left_ms);
        }
        left_ms > 0
    }
}

impl UserState {
    pub(super) fn due(&mut self, myself: &ActorRef<UserMsg>, due: UserTimer) -> Result<(), ActorProcessingErr> {
        let intent = match &due {
            UserTimer::ManualStatus => match self.record.setting.expires_at {
                Some(at) if at <= self.partition.clock.unix_ms() => Intent::ExpireStatus { expires_at: at },
                _ => {
                    self.partition.schedule_status_expiry(&self.user, &self.record);
                    return Ok(());
                }
            },
            UserTimer::Session(id) => match self.expire_if_silent(id) {
                Some(intent) => intent,
                None => return Ok(()),
            },
        };
        self.propose(myself, intent, None, AfterCommit::Reschedule(due))
    }

    /// The intent that ends a silent session. If the session was seen recently, its timer is set again where it needs one.
    fn expire_if_silent(&mut self, id: &SessionId) -> Option<Intent> {
        let session = self.record.session(id)?.clone();
        let seen = self.partition.last_seen.lock().get(id).map(|seen| seen.unix_ms);
        let last_contact = session.last_contact.max(seen.unwrap_or_default());
        let mut cause = EndCause::Expired;
        if session.kind == SessionKind::WebSocket {
            // A WebSocket's session is timed here only if no node will end it. If it was resumed in the meantime, its new node decides.
            match self.partition.orphan_cause(&self.user, &session) {
                Some(gone) => cause = gone,
                None => return None,
            }
        } else if self.partition.extend_http_session(&self.user, id) {
            return None;
        }
        let attachment = (session.kind == SessionKind::WebSocket).then_some(session.attachment);
        Some(Intent::EndSession { session: session.id, attachment, cause, last_contact })
    }

    /// Records a liveness signal of `session`, given `at` or now.
    pub(super) fn touch(&mut self, session: &SessionId, at: Option<UnixMs>) {
        let Some(live) = self.record.session(session) else { return };
        let signal = self.partition.liveness_signal(at);
        self.partition.last_seen.lock().touch(&self.user, session, live.kind, signal);
    }

    /// Starts the timer of a session from now, if this home times it.
    pub(super) fn schedule_session(&self, session: &Session) {
        self.partition.schedule_session(&self.user, session);
    }

    pub(super) fn sessions(&self) -> Vec<ListedSession> {
        let now = self.partition.clock.unix_ms();
        let last = |s: &Session| {
            let table = self.partition.last_seen.lock();
            // A clock that was ahead may have left a time in the future.
            table.get(&s.id).map_or(s.last_contact, |h| h.unix_ms.max(s.last_contact)).min(now)
        };
        self.record.sessions.iter().map(|s| ListedSession { session: s.clone(), last_seen: last(s) }).collect()
    }

    /// Updates timers and liveness signals after a change of the record.
    pub(super) fn schedule_sessions(&mut self, ended: &[SessionId]) {
        for session in ended {
            self.partition.last_seen.lock().forget(session);
            self.partition.deadlines.lock().clear(&(self.user.clone(), UserTimer::Session(session.clone())));
        }
        for session in &Arc::clone(&self.record).sessions {
            let seen = self.partition.last_seen.lock().get(&session.id).is_some();
            if !seen {
                self.touch(&session.id, Some(session.last_contact));
                self.schedule_session(session);
            }
        }
    }

    pub(super) fn reschedule(&self, due: UserTimer) {
        self.partition.reschedule(self.user.clone(), due);
    }
}
