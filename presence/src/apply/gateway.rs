//! Applies the commands for the leases of gateways and for their streams.

use super::{Relations, Transaction, rejected};
use crate::{
    command::{Command, EndCause, Intent},
    gateway::{Grant, Lease, LeaseCommand, OpenStream, StreamCommand, StreamRef},
    history::Cause,
    id::{Device, GatewayId},
    ledger::Ledger,
    outcome::{CommandReply, Outcome, Rejection},
    protocol::PROTOCOL_WITH_DISPLACEMENT,
    record::{Activity, ConnectionRef, Session, SessionKind, SessionStatus, SessionStream},
};

/// Applies a command for the lease holder of `gateway`, committed in an entry of `term`. No user changes, so the revision stays.
pub fn apply_to_lease(
    ledger: &mut Ledger,
    term: u64,
    gateway: GatewayId,
    lease: &mut Option<Lease>,
    command: &Command,
) -> Outcome {
    if command.term != term {
        return rejected(ledger, command, Rejection::Fenced { made: command.term, applied: term });
    }
    let attached_at = ledger.advance(command.at);
    let granted = |held_by, Grant { epoch, unsynced_since, resumes }| {
        Some(Lease { gateway, epoch, held_by, attached_at, unsynced_since, resumes })
    };
    *lease = match (command.intent.clone(), lease.clone()) {
        (Intent::Lease(LeaseCommand::Create(held_by)), None) => granted(held_by, Grant::FIRST),
        (Intent::Lease(LeaseCommand::Claim(held_by, grant)), old)
            if old.as_ref().is_none_or(|old| old.epoch < grant.epoch) =>
        {
            granted(held_by, grant)
        }
        (Intent::Lease(LeaseCommand::Install(held_by, grant)), old)
            if old.as_ref().is_none_or(|old| yields_to(old, &held_by, grant.epoch)) =>
        {
            granted(held_by, grant)
        }
        (Intent::Lease(LeaseCommand::Attach(held_by, epoch)), Some(old))
            if epoch.is_none_or(|epoch| epoch > old.epoch) =>
        {
            let (epoch, unsynced_since) =
                (epoch.unwrap_or(old.epoch.saturating_add(1)), old.unsynced_since.or(Some(attached_at)));
            granted(held_by, Grant { epoch, unsynced_since, ..Grant::FIRST })
        }
        (Intent::Lease(LeaseCommand::Synced(epoch)), Some(old)) if epoch == old.epoch => {
            Some(Lease { unsynced_since: None, ..old })
        }
        (Intent::EndSession { attachment, .. }, Some(old)) if attachment.is_none_or(|epoch| epoch == old.epoch) => None,
        (_, Some(_)) => return rejected(ledger, command, Rejection::OldAttachment),
        (_, None) => return rejected(ledger, command, Rejection::UnknownSession),
    };
    let reply = lease.as_ref().map_or(CommandReply::Done, |lease| CommandReply::Session(lease.as_session()));
    Outcome {
        record_changed: true,
        ended: lease.is_none().then(|| gateway.lease_id()).into_iter().collect(),
        end_cause: command.intent.end_cause(),
        ..Outcome::unchanged(ledger, command, Ok(reply))
    }
}

/// Whether a connection with a granted `epoch` may take the lease. A delayed attempt must not undo a later one of the same node.
fn yields_to(lease: &Lease, at: &ConnectionRef, epoch: u32) -> bool {
    let is_delayed = lease.held_by.instance == at.instance && lease.held_by.number > at.number;
    lease.epoch < epoch || (lease.epoch == epoch && !is_delayed)
}

impl<R: Relations> Transaction<'_, R> {
    pub(super) fn execute_for_stream(
        &mut self,
        stream: StreamRef,
        command: StreamCommand,
    ) -> Result<CommandReply, Rejection> {
        let lease = self
            .relations
            .lease(stream.gateway)
            .filter(|lease| lease.epoch == stream.epoch)
            .ok_or(Rejection::OldAttachment)?;
        let now = self.now;
        let id = self.record.sessions.iter().find(|session| stream.owns(session)).map(|session| session.id.clone());
        let reply = match (command, id) {
            (StreamCommand::Open(_), None) if self.was_deleted_during_absence(&lease) => Err(Rejection::UserDeleted),
            (StreamCommand::Open(OpenStream { session, device, activity }), None) => self.add_session(Session {
                activity: activity.unwrap_or(Activity::Active),
                stream: Some(SessionStream { number: stream.number, is_closed: false }),
                ..Session::new(session, device.unwrap_or_else(Device::unknown), SessionKind::Gateway, now)
            }),
            (StreamCommand::Open(open), Some(id)) => {
                let session = self.live_session(&id)?;
                set_closed(session, false);
                session.device = open.device.unwrap_or_else(|| session.device.clone());
                session.activity = open.activity.unwrap_or(session.activity);
                Ok(CommandReply::Session(session.clone()))
            }
            (StreamCommand::End | StreamCommand::Release | StreamCommand::Expire(_), None) => Ok(CommandReply::Done),
            (_, None) => Err(Rejection::UnknownSession),
            (StreamCommand::Update(update), Some(id)) => self.change_session(&id, update),
            (StreamCommand::End, Some(id)) => self.end(&id, None, EndCause::Closed, Some(Cause::Closed), now),
            (StreamCommand::Expire(named_in), Some(id)) => {
                let missed = lease.resumes.iter().find(|resume| resume.epoch > named_in);
                self.end(&id, None, EndCause::Expired, None, missed.map_or(now, |resume| resume.last_seen))
            }
            (StreamCommand::Release, Some(id)) => {
                let session = self.live_session(&id)?;
                set_closed(session, true);
                session.last_contact = now;
                // The stream that replaces it may have overtaken this close.
                let device = session.device.clone();
                let mut newer = self.record.sessions.iter().skip_while(|session| session.id != id);
                if newer.any(|other| other.device == device && other.stream.is_some_and(|stream| !stream.is_closed)) {
                    self.supersede_closed_streams(&device);
                }
                Ok(CommandReply::Done)
            }
            (StreamCommand::PutStatus(write), _) => self.put_manual_status(write),
            (StreamCommand::ClearStatus, _) => self.execute(&Intent::ClearStatus),
        }?;
        if let CommandReply::Session(opened) = &reply {
            self.supersede_closed_streams(&opened.device);
        }
        Ok(reply)
    }

    /// Whether the gateway is opening its streams again after a resume, and cannot have learned that the user was deleted.
    fn was_deleted_during_absence(&self, lease: &Lease) -> bool {
        let Some(resume) = lease.unsynced_since.and(lease.resumes.first()) else { return false };
        self.relations.deletion().is_some_and(|mark| mark.deleted_at >= resume.last_seen)
    }

    /// After a reload, what the previous page showed must not reappear when the new one signs out.
    fn supersede_closed_streams(&mut self, device: &Device) {
        if self.relations.protocol_version() < PROTOCOL_WITH_DISPLACEMENT {
            return;
        }
        for session in &mut self.record.sessions {
            if session.device == *device && session.stream.is_some_and(|stream| stream.is_closed) {
                (session.meta, session.session_status) = (None, SessionStatus::default());
            }
        }
    }
}

/// Each change is a new attachment, so that the end of an earlier grace period has no effect.
fn set_closed(session: &mut Session, is_closed: bool) {
    if let Some(stream) = session.stream.as_mut().filter(|stream| stream.is_closed != is_closed) {
        (stream.is_closed, session.attachment) = (is_closed, session.attachment + 1);
    }
}
