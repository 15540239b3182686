//! What a user's actor does with the outcome of a proposal: it responds to the request, and notifies the user's own connections.
//!
//! Outcomes may come back in another order than they were applied. Connections are therefore sent the current state in the store, not the
//! outcome.

use super::{
    messages::{AfterCommit, UserMsg},
    responder,
    user_actor::UserState,
};
use crate::home::connections::UserConnection;
use crate::messages::{
    announcement::HeldSession,
    request::{CheckedUser, HomeError, HomeReply, Permission, Update},
};
use ractor::{ActorProcessingErr, ActorRef};
use rollcall_cluster::{ProposeError, ReadError};
use rollcall_presence::{
    ChangedRow, CommandReply, EndCause, ListKind, Outcome, Rejection, SessionId, UserId, Viewer,
    visibility::viewer_allows,
};
use std::sync::Arc;

impl From<ProposeError> for HomeError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Busy => Self::Busy,
            ProposeError::NotLeader { .. } => Self::NoHome,
            ProposeError::Unknown => Self::OutcomeUnknown,
        }
    }
}

impl UserState {
    /// Handles the result of a proposal.
    pub(crate) fn committed(
        &mut self,
        myself: &ActorRef<UserMsg>,
        result: Result<Arc<Outcome>, ProposeError>,
        then: AfterCommit,
    ) -> Result<(), ActorProcessingErr> {
        let response = responder::response(&result);
        if let Ok(outcome) = &result {
            self.apply_outcome(outcome)?;
        }
        match then {
            AfterCommit::Reply(reply) => {
                let _ = reply.send(response.map(HomeReply::Written));
            }
            AfterCommit::Reschedule(due) => {
                if matches!(response, Err(HomeError::Busy | HomeError::NoHome | HomeError::OutcomeUnknown)) {
                    self.reschedule(due);
                }
            }
            AfterCommit::Connected { at, wanted, resumes, reply } => match response {
                Ok(CommandReply::Session(session)) => {
                    let held = HeldSession { id: session.id.clone(), attachment: session.attachment };
                    self.partition.connections.upsert(&self.user, &at, |c| c.session = Some(held));
                    self.close_older_connections(&session.id);
                    // If the session's connection was lost before, its grace period ends here.
                    if let Some(now) = self.record.session(&session.id).cloned() {
                        self.schedule_session(&now);
                    }
                    if !reply.send(Ok(HomeReply::Connected { session: Some(session), resumed: resumes })) {
                        // The request was abandoned. The node treats the session as lost, and ends it by this connection.
                        self.partition.connections.remove(&self.user, &at);
                    }
                }
                // Only if the request still waits: otherwise the new session would have no node to end it.
                Err(HomeError::Rejected(Rejection::UnknownSession)) if resumes && !reply.is_closed() => {
                    return self.open_instead(myself, at, wanted, reply); // the session ended in the meantime
                }
                other => {
                    let _ = reply.send(other.map(HomeReply::Written));
                }
            },
        }
        Ok(())
    }

    /// Updates the state in memory after a change of the user's record, and notifies the user's connections.
    pub(crate) fn apply_outcome(&mut self, outcome: &Outcome) -> Result<(), ActorProcessingErr> {
        if !outcome.record_changed && !outcome.deleted {
            return Ok(());
        }
        let old_expiry = self.record.setting.expires_at;
        self.record = self.partition.record(&self.user)?;
        self.schedule_sessions(&outcome.ended);
        if self.record.setting.expires_at != old_expiry {
            self.partition.schedule_status_expiry(&self.user, &self.record);
        }
        self.notify_list_changes(outcome)?;
        let gone = |c: &UserConnection| {
            outcome.deleted || c.session.as_ref().is_some_and(|held| outcome.ended.contains(&held.id))
        };
        for connection in self.partition.connections.take(&self.user, gone) {
            let number = connection.at.number;
            let update = match outcome.end_cause {
                EndCause::Closed => Update::Revoked { number },
                EndCause::Expired | EndCause::NodeLost => Update::Lost { number },
            };
            self.partition.send_update(&connection.at.instance, update);
        }
        Ok(())
    }

    /// Closes the older connections of a session as replaced, or all of them as revoked if the session has ended. The record decides
    /// which: when outcomes race, the older one may come back last.
    fn close_older_connections(&mut self, session: &SessionId) {
        let newest = self.record.session(session).map(|s| s.attachment);
        let older = |c: &UserConnection| {
            c.session
                .as_ref()
                .is_some_and(|held| held.id == *session && newest.is_none_or(|newest| held.attachment < newest))
        };
        for connection in self.partition.connections.take(&self.user, older) {
            let number = connection.at.number;
            let update = if newest.is_some() { Update::Replaced { number } } else { Update::Revoked { number } };
            self.partition.send_update(&connection.at.instance, update);
        }
    }

    /// Notifies the user's connections which contacts were added or removed, and which users are now blocked or unblocked.
    fn notify_list_changes(&self, outcome: &Outcome) -> Result<(), ActorProcessingErr> {
        if outcome.rows.is_empty() {
            return Ok(());
        }
        let connections = self.partition.connections.of(&self.user);
        if connections.is_empty() {
            return Ok(());
        }
        let changed = |wanted: ListKind| -> Vec<UserId> {
            let on = |row: &ChangedRow| match row {
                ChangedRow::Listed { list, other, .. } if *list == wanted => Some(other.clone()),
                _ => None,
            };
            outcome.rows.iter().filter_map(on).collect()
        };
        let (contacts, blocks) = (changed(ListKind::Contacts), changed(ListKind::Blocks));
        if contacts.is_empty() && blocks.is_empty() {
            return Ok(());
        }
        let viewer = Viewer { user: self.user.clone(), service: false };
        let (mut added, mut removed, mut subjects) = (Vec::new(), Vec::new(), Vec::new());
        let revision = self.partition.group.read(|view| {
            let is_on = |list, other: &UserId| view.added_at(&self.user, list, other).map(|added| added.is_some());
            for user in contacts {
                if is_on(ListKind::Contacts, &user)? {
                    let blocked = is_on(ListKind::Blocks, &user)?;
                    added.push(CheckedUser { user, blocked });
                } else {
                    removed.push(user);
                }
            }
            for user in blocks {
                let allowed = viewer_allows(&user, &viewer, is_on(ListKind::Blocks, &user)?);
                subjects.push(Permission { user, allowed });
            }
            Ok::<_, ReadError>(view.ledger().revision)
        })??;
        for connection in &connections {
            let (instance, number) = (&connection.at.instance, connection.at.number);
            if connection.follows && !(added.is_empty() && removed.is_empty()) {
                let (added, removed) = (added.clone(), removed.clone());
                self.partition.send_update(instance, Update::Follow { number, added, removed, revision });
            }
            if !subjects.is_empty() {
                let subjects = subjects.clone();
                self.partition.send_update(instance, Update::ViewerDecision { number, subjects, revision });
            }
        }
        Ok(())
    }
}
