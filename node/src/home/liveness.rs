//! Records the liveness signals of a user's sessions, and ends sessions that send none.
//!
//! A heartbeat only updates a number in memory, and leaves the timer alone. When the timer fires, it is set again if the session was
//! seen in the meantime. All times are by the clock of the partition's deadlines, which does not count pauses of this process.

use super::actors::{
    messages::{AfterCommit, UserMsg, UserTimer},
    user_actor::UserState,
};
use crate::messages::request::ListedSession;
use ractor::{ActorProcessingErr, ActorRef};
use rollcall_presence::{EndCause, Intent, Session, SessionId, SessionKind, UnixMs};
use std::sync::Arc;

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
        let seen = self.partition.last_seen.lock().get(id).cloned();
        let last_contact = seen.as_ref().map_or(session.last_contact, |h| h.unix_ms.max(session.last_contact));
        let mut cause = EndCause::Expired;
        if session.kind == SessionKind::WebSocket {
            // A WebSocket's session is timed here only if no node will end it. If it was resumed in the meantime, its new node decides.
            match self.partition.orphan_cause(&self.user, &session) {
                Some(gone) => cause = gone,
                None => return None,
            }
        } else if let Some(seen) = seen {
            let now = self.partition.clock.monotonic_ms();
            let silent_at = seen.own_ms + self.partition.config.session_ttl_ms;
            let own_now = self.partition.deadlines.lock().unpaused_time(now);
            if own_now < silent_at {
                let key = (self.user.clone(), UserTimer::Session(id.clone()));
                self.partition.deadlines.lock().set(key, now + (silent_at - own_now));
                return None;
            }
        }
        let attachment = (session.kind == SessionKind::WebSocket).then_some(session.attachment);
        Some(Intent::EndSession { session: session.id, attachment, cause, last_contact })
    }

    /// Records a liveness signal of `session`, given `at` or now.
    pub(super) fn touch(&mut self, session: &SessionId, at: Option<UnixMs>) {
        if self.record.session(session).is_none() {
            return;
        }
        let signal = self.partition.liveness_signal(at);
        self.partition.last_seen.lock().touch(&self.user, session, signal);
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
