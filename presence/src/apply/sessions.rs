//! Opens, changes and ends a user's sessions.

use super::{Relations, Transaction};
use crate::{
    UnixMs,
    command::{EndCause, Intent},
    displacement::{Displace, Displaceable},
    gateway::StreamCommand,
    history::{Cause, SessionEnd},
    id::{RoomId, SessionId},
    last_session::LastSession,
    opening::{Opening, SessionSpec},
    outcome::{Capacity, CommandReply, Rejection},
    record::{Activity, ConnectionRef, Session, SessionKind, SessionMeta, SessionUpdate},
    restrictions::Denial,
    status::{ManualStatus, SessionStatusKind},
};
use alloc::boxed::Box;

impl<R: Relations> Transaction<'_, R> {
    pub(super) fn live_session(&mut self, id: &SessionId) -> Result<&mut Session, Rejection> {
        self.record.sessions.iter_mut().find(|s| s.id == *id).ok_or(Rejection::UnknownSession)
    }

    pub(super) fn open(&mut self, opening: &Opening) -> Result<CommandReply, Rejection> {
        let (Opening { session, displace, mut quiet_window }, now) = (opening.clone(), self.now);
        self.displaceable = match displace {
            Displace::InGrace(sessions) => sessions,
            Displace::Idle => {
                quiet_window.get_or_insert_default(); // as on the replicas: its encoding always has a window
                self.oldest_unused_session().into_iter().collect()
            }
        };
        let reply = match session {
            SessionSpec::Http(id, device, update) => {
                self.add_session(self.updated(Session::new(id, device, SessionKind::Http, now), update))
            }
            SessionSpec::WebSocket(id, device, activity, held_by, resume_hash) => {
                let session = Session::new(id, device, SessionKind::WebSocket, now);
                self.add_session(Session { activity, attachment: 1, held_by, resume_hash, ..session })
            }
            SessionSpec::Stream(stream, open) => self.execute_for_stream(stream, StreamCommand::Open(open)),
        }?;
        if let Some(window) = quiet_window {
            self.advance_dnd(&window);
        }
        Ok(reply)
    }

    fn oldest_unused_session(&self) -> Option<Displaceable> {
        let is_unused = |session: &&Session| {
            session.kind == SessionKind::WebSocket
                && session.activity == Activity::Idle
                && session.session_status.status == SessionStatusKind::Online
        };
        self.record.sessions.iter().find(is_unused).map(|session| Displaceable {
            session: session.id.clone(),
            attachment: session.attachment,
            last_contact: session.last_contact,
        })
    }

    pub(super) fn add_session(&mut self, opened: Session) -> Result<CommandReply, Rejection> {
        if let Some(open) = self.record.session(&opened.id) {
            return Ok(CommandReply::Session(open.clone())); // a node retried the request because it got no response
        }
        if self.relations.restrictions().at(self.now).banned_until.is_some() {
            return Err(Rejection::Denied(Denial::Banned));
        }
        let max = self.policy.sessions_max;
        if self.record.sessions.len() >= max as usize {
            let is_unchanged = |one: &&Displaceable| {
                self.record.session(&one.session).is_some_and(|live| live.attachment == one.attachment)
            };
            let Some(oldest) = self.displaceable.iter().find(is_unchanged).cloned() else {
                return Err(Rejection::LimitExceeded { what: Capacity::Sessions, max });
            };
            self.end(&oldest.session, None, EndCause::Expired, Some(Cause::Displaced), oldest.last_contact)?;
        }
        self.record.sessions.push(opened.clone());
        self.record.last_session = LastSession::Unknown;
        Ok(CommandReply::Session(opened))
    }

    pub(super) fn attach(
        &mut self,
        id: &SessionId,
        resume_hash: [u8; 32],
        held_by: &ConnectionRef,
    ) -> Result<CommandReply, Rejection> {
        let (now, session) = (self.now, self.live_session(id)?);
        if session.resume_hash != Some(resume_hash) {
            return Err(Rejection::UnknownSession);
        }
        session.attachment += 1;
        (session.held_by, session.last_contact) = (Some(held_by.clone()), now);
        Ok(CommandReply::Session(session.clone()))
    }

    pub(super) fn change_session(&mut self, id: &SessionId, update: SessionUpdate) -> Result<CommandReply, Rejection> {
        let session = self.live_session(id)?.clone();
        if update.changes(&session) {
            *self.live_session(id)? = self.updated(session, update);
        }
        Ok(CommandReply::Done)
    }

    fn updated(&self, mut session: Session, update: SessionUpdate) -> Session {
        if let Some(object) = update.meta.filter(|meta| *meta != session.meta()) {
            let newest = self.record.sessions.iter().filter_map(|other| Some(other.meta.as_ref()?.order)).max();
            session.meta = (!object.is_empty())
                .then(|| Box::new(SessionMeta { object, order: newest.map_or(0, |order| order + 1) }));
        }
        Session {
            activity: update.activity.unwrap_or(session.activity),
            session_status: update.session_status.unwrap_or(session.session_status),
            last_contact: self.now,
            ..session
        }
    }

    pub(super) fn remove_from_room(&mut self, room: &RoomId) -> CommandReply {
        for session in self.record.sessions.iter_mut().filter(|session| session.kind != SessionKind::Http) {
            session.room_removals.get_or_insert_default().add(room);
        }
        CommandReply::Done
    }

    pub(super) fn clear_room_removal(&mut self, id: &SessionId, number: u64) -> Result<CommandReply, Rejection> {
        if let Some(removals) = &mut self.live_session(id)?.room_removals {
            removals.clear(number);
        }
        Ok(CommandReply::Done)
    }

    /// Executes an intent that ends a session.
    pub(super) fn end_session(&mut self, intent: &Intent) -> Result<CommandReply, Rejection> {
        match intent {
            Intent::EndSession { session, attachment, cause, last_contact } => {
                self.end(session, *attachment, *cause, None, *last_contact)
            }
            Intent::EndLostSession { session, attachment, cause, last_contact, reported } => {
                self.end(session, Some(*attachment), *cause, Some(*reported), *last_contact)
            }
            Intent::EndByConnection { held_by, last_contact } => self.end_by_connection(held_by, *last_contact),
            _ => Ok(CommandReply::Done),
        }
    }

    fn end_by_connection(&mut self, held_by: &ConnectionRef, last_contact: UnixMs) -> Result<CommandReply, Rejection> {
        let held = self.record.sessions.iter().find(|s| s.held_by.as_ref() == Some(held_by));
        match held.map(|s| s.id.clone()) {
            Some(session) => self.end(&session, None, EndCause::Expired, None, last_contact),
            None => Ok(CommandReply::Done),
        }
    }

    /// Ends a session. The history gets the `known` cause, or else the one that the session implies.
    pub(super) fn end(
        &mut self,
        id: &SessionId,
        attachment: Option<u32>,
        cause: EndCause,
        known: Option<Cause>,
        last_contact: UnixMs,
    ) -> Result<CommandReply, Rejection> {
        let Some(at) = self.record.sessions.iter().position(|s| s.id == *id) else {
            return Ok(CommandReply::Done); // the session has ended already
        };
        if attachment.is_some_and(|a| a != self.record.sessions[at].attachment) {
            return Err(Rejection::OldAttachment);
        }
        let session = self.record.sessions.remove(at);
        let heard = match cause {
            EndCause::Closed => self.now,
            EndCause::Expired | EndCause::NodeLost => last_contact.max(session.last_contact).min(self.now),
        };
        self.update_last_seen(heard);
        self.set_last_session(Some(self.now));
        let cause = known.or_else(|| implied_cause(&session, attachment, cause));
        self.last_end = Some(SessionEnd { device: session.device, cause });
        self.ended.push(session.id);
        Ok(CommandReply::Done)
    }

    /// Shows a user who never had a session as offline since `at`. Like any last-seen time, it does not move back.
    pub(super) fn import_last_seen(&mut self, at: UnixMs) -> CommandReply {
        if !self.has_had_session() {
            let shown = &mut self.record.shown;
            shown.last_seen = shown.last_seen.max(Some(at.min(self.now)));
            shown.since = shown.last_seen;
            self.set_last_session(None); // the imported time must not pass for a session later
        }
        CommandReply::Done
    }

    /// Updates `last_seen`, unless the user is invisible.
    fn update_last_seen(&mut self, last_contact: UnixMs) {
        if self.record.setting.status != ManualStatus::Invisible {
            self.record.shown.last_seen = self.record.shown.last_seen.max(Some(last_contact));
        }
    }
}

/// The cause that follows from the kind of a session. Only the node of a WebSocket knows why that was lost.
fn implied_cause(session: &Session, attachment: Option<u32>, end: EndCause) -> Option<Cause> {
    match (end, session.kind) {
        // A connection that ends its own session names its attachment.
        (EndCause::Closed, SessionKind::WebSocket | SessionKind::Gateway) if attachment.is_none() => {
            Some(Cause::Revoked)
        }
        (EndCause::Closed, _) => Some(Cause::Closed),
        (EndCause::NodeLost, _) => Some(Cause::NodeLost),
        (EndCause::Expired, SessionKind::Http) => Some(Cause::HeartbeatTimeout),
        (EndCause::Expired, SessionKind::WebSocket) => None,
        (EndCause::Expired, SessionKind::Gateway) => {
            let is_released = session.stream.is_some_and(|stream| stream.is_closed);
            Some(if is_released { Cause::ConnectionLost } else { Cause::GatewayLost })
        }
    }
}
