//! Applies one command to one user. Only this module computes public presences, their versions and history entries.
//!
//! The result depends only on the arguments, so it is the same on every replica. A rejected command changes nothing. The version
//! increases exactly when the bytes of the public presence change.

mod groups;
mod history_entries;
mod lists;
mod restore;
mod time_correction;

use crate::{
    UnixMs,
    command::{Command, EndCause, Intent, ListKind, Policy},
    groups::UserGroups,
    history::HistoryEntry,
    id::{SessionId, UserId},
    idempotency::{KeyLookup, KeyTable},
    ledger::Ledger,
    limits::HISTORY_DROP_MAX,
    outcome::{Capacity, ChangedRow, CommandReply, Outcome, Rejection},
    public::{self, PublicPresence},
    record::{Activity, Session, SessionKind, SessionStatus, StatusSetting, UserRecord},
    restored::{RestorePart, RestoreProgress},
    status::{ManualStatus, Status},
};
use alloc::vec::Vec;

/// Reads a user's lists, history and restore, as they are before the command.
pub trait Relations {
    /// The protocol version of the entry that is applied.
    fn protocol_version(&self) -> u16;

    /// When `other` was added to the user's `list`; `None` if not on it.
    fn added_at(&self, list: ListKind, other: &UserId) -> Option<UnixMs>;

    /// The time of the history entry with this sequence, if it is kept.
    fn history_at(&self, seq: u64) -> Option<UnixMs>;

    /// The history entry with this sequence, if it is kept.
    fn history(&self, seq: u64) -> Option<HistoryEntry>;

    /// After a time correction, stored rows may have future timestamps up to this time. 0 if there are none.
    fn ahead_until(&self) -> UnixMs;

    /// All users on the user's `list`.
    fn listed(&self, list: ListKind) -> Vec<UserId>;

    /// The user's groups and mark.
    fn groups(&self) -> UserGroups;

    /// The progress of the user's restore, if one is in progress.
    fn restoring(&self) -> Option<RestoreProgress>;

    /// A part of that restore, if it has been stored.
    fn part(&self, part: u32) -> Option<RestorePart>;
}

/// Applies `command`, committed in an entry of `term`, to its user.
///
/// `record` is `None` for a user without stored data. `keys` must hold the user's idempotency keys if the
/// command has a key or drops expired ones. `record`, `keys` and `ledger` are changed in place; the outcome says what
/// has to be stored.
pub fn apply(
    ledger: &mut Ledger,
    term: u64,
    policy: &Policy,
    record: &mut Option<UserRecord>,
    keys: &mut KeyTable,
    relations: &impl Relations,
    command: &Command,
) -> Outcome {
    if command.term != term {
        return rejected(ledger, command, Rejection::Fenced { made: command.term, applied: term });
    }
    let now = ledger.advance(command.at);
    if let Some(key) = &command.key {
        match keys.look_up(key, now) {
            KeyLookup::New => {}
            KeyLookup::Repeated(reply) => return Outcome { reply: *reply, ..no_change(ledger, command) },
            KeyLookup::Reused => return rejected(ledger, command, Rejection::KeyReused),
        }
    }
    let before = record.clone();
    let mut transaction = Transaction {
        now,
        policy,
        relations,
        user: &command.user,
        is_known: record.is_some(),
        record: record.clone().unwrap_or_else(UserRecord::unknown),
        rows: Vec::new(),
        ended: Vec::new(),
        first_new_seq: None,
        needs_new_version: false,
        restore_floor: None,
        corrected: None,
    };
    transaction.clamp_future_times(&command.intent);
    let reply = transaction.execute(&command.intent);
    if reply.is_err() {
        transaction.undo_time_correction(before.as_ref());
    }
    if let Some(RestoreFloor { version, latest }) = transaction.restore_floor {
        ledger.advance_past(version, latest);
    }
    let mut outcome = if matches!(command.intent, Intent::DeleteUser) {
        *keys = KeyTable::default();
        *record = None;
        let is_stored = before.is_some() || relations.restoring().is_some();
        Outcome { deleted: is_stored, rows: transaction.rows, ..deleted(ledger, command, before.as_ref()) }
    } else {
        build_outcome(transaction, ledger, command, before.as_ref(), record, reply)
    };
    let corrected = relations.ahead_until() > now && keys.clamp_future_times(now);
    if matches!(command.intent, Intent::DropExpired) {
        outcome.keys_changed = keys.drop_expired(now) || corrected;
    }
    if let Some(key) = &command.key {
        // The key of a deletion is kept after the user is gone. If the client repeats the deletion later, it must not
        // delete a user who has come back meanwhile.
        keys.remember(key, now, outcome.reply.clone());
        outcome.keys_changed = true;
    }
    if outcome.record_changed || outcome.keys_changed || outcome.deleted {
        ledger.revision += 1;
    }
    outcome.revision = ledger.revision;
    update_counts(ledger, before.as_ref(), record.as_ref());
    outcome
}

fn no_change(ledger: &Ledger, command: &Command) -> Outcome {
    Outcome::unchanged(ledger, command, Ok(CommandReply::Done))
}

fn rejected(ledger: &Ledger, command: &Command, reason: Rejection) -> Outcome {
    Outcome::unchanged(ledger, command, Err(reason))
}

fn deleted(ledger: &Ledger, command: &Command, before: Option<&UserRecord>) -> Outcome {
    let shown = before.is_some_and(|r| r.shown.version > 0);
    Outcome {
        presence: shown.then(|| PublicPresence::never_seen(command.user.clone())),
        ended: before.map(|r| r.sessions.iter().map(|s| s.id.clone()).collect()).unwrap_or_default(),
        ..no_change(ledger, command)
    }
}

/// Builds the outcome of a transaction: public status, version and history.
fn build_outcome(
    mut transaction: Transaction<'_, impl Relations>,
    ledger: &Ledger,
    command: &Command,
    before: Option<&UserRecord>,
    record: &mut Option<UserRecord>,
    reply: Result<CommandReply, Rejection>,
) -> Outcome {
    let unknown = UserRecord::unknown();
    let was = before.unwrap_or(&unknown);
    transaction.update_public_status();
    // A time correction does not count as a change of the manual status.
    let corrected = transaction.corrected.take();
    transaction.record_change(corrected.as_ref().unwrap_or(was), &command.intent);
    let shown_before = PublicPresence::of(&command.user, was);
    let mut presence = PublicPresence::of(&command.user, &transaction.record);
    let changed = transaction.needs_new_version || !presence.same_fields(&shown_before);
    if changed {
        transaction.record.shown.version = ledger.revision + 1;
        presence.version = ledger.revision + 1;
    }
    for row in &mut transaction.rows {
        if let ChangedRow::History(entry) = row
            && transaction.first_new_seq.is_some_and(|from| from <= entry.seq)
        {
            entry.version = presence.version;
        }
    }
    let reply = match reply {
        Ok(CommandReply::Status { setting, .. }) => Ok(CommandReply::Status { setting, presence: presence.clone() }),
        other => other,
    };
    let record_changed = transaction.record != *was || !transaction.rows.is_empty();
    // Neither the parts of an unfinished restore nor a group mark make a user exist.
    if before.is_some() || transaction.record != *was {
        *record = Some(transaction.record);
    }
    Outcome {
        reply,
        presence: changed.then_some(presence),
        rows: transaction.rows,
        record_changed,
        ended: transaction.ended,
        end_cause: command.intent.end_cause(),
        ..no_change(ledger, command)
    }
}

/// Updates the ledger's counts.
fn update_counts(ledger: &mut Ledger, before: Option<&UserRecord>, after: Option<&UserRecord>) {
    let sessions = |r: Option<&UserRecord>| r.map_or(0, |r| r.sessions.len() as u64);
    let alive = |r: Option<&UserRecord>| sessions(r) > 0;
    ledger.users = ledger.users + u64::from(after.is_some()) - u64::from(before.is_some());
    ledger.online = ledger.online + u64::from(alive(after)) - u64::from(alive(before));
    ledger.sessions = ledger.sessions + sessions(after) - sessions(before);
}

/// The highest version and the latest time that were restored.
struct RestoreFloor {
    version: u64,
    latest: UnixMs,
}

/// The pending changes of one command to one user. They are stored only if the command takes effect.
struct Transaction<'a, R> {
    now: UnixMs,
    policy: &'a Policy,
    relations: &'a R,
    user: &'a UserId,
    /// Whether the user had a record before.
    is_known: bool,
    record: UserRecord,
    rows: Vec<ChangedRow>,
    ended: Vec<SessionId>,
    /// The sequence of the first history entry that this command wrote.
    first_new_seq: Option<u64>,
    /// Whether a restored user had a version before but has none now. The user gets a new version then, even if the
    /// presence looks unchanged.
    needs_new_version: bool,
    /// Set by a restore. The partition's revision and time must advance past it.
    restore_floor: Option<RestoreFloor>,
    /// The record after its times were corrected, if any had to be.
    corrected: Option<UserRecord>,
}

impl<R: Relations> Transaction<'_, R> {
    /// Executes the intent on the record. On `Err`, nothing has changed.
    fn execute(&mut self, intent: &Intent) -> Result<CommandReply, Rejection> {
        match intent {
            Intent::OpenSession { .. } | Intent::OpenSessionWithStatus { .. } => self.open(intent),
            Intent::AttachSession { session, resume_hash, held_by } => {
                let now = self.now;
                let session = self.live_session(session)?;
                if session.resume_hash != Some(*resume_hash) {
                    return Err(Rejection::UnknownSession);
                }
                session.attachment += 1;
                session.held_by = Some(held_by.clone());
                session.last_contact = now;
                Ok(CommandReply::Session(session.clone()))
            }
            Intent::SetActivity { session, activity } => self.change_session(session, Some(*activity), None),
            Intent::SetSessionStatus { session, activity, session_status } => {
                self.change_session(session, *activity, Some(session_status))
            }
            Intent::EndSession { session, attachment, cause, last_contact } => {
                self.end(session, *attachment, *cause, *last_contact)
            }
            Intent::EndByConnection { held_by, last_contact } => {
                let held = self.record.sessions.iter().find(|s| s.held_by.as_ref() == Some(held_by));
                match held.map(|s| s.id.clone()) {
                    Some(session) => self.end(&session, None, EndCause::Expired, *last_contact),
                    None => Ok(CommandReply::Done),
                }
            }
            Intent::PutStatus { status, text, meta, expires_in_s } => {
                let expires_at = expires_in_s.map(|s| self.now.saturating_add(s.saturating_mul(1_000)));
                self.set_manual_status(StatusSetting {
                    status: *status,
                    text: text.clone(),
                    meta: meta.clone(),
                    expires_at,
                })
            }
            Intent::ClearStatus => self.set_manual_status(StatusSetting::automatic()),
            Intent::ExpireStatus { expires_at } if self.record.setting.expires_at == Some(*expires_at) => {
                self.set_manual_status(StatusSetting::automatic())
            }
            Intent::ExpireStatus { .. }
            | Intent::SaveWebhookProgress { .. }
            | Intent::UpdateWebhook { .. }
            | Intent::UpdateOccupancy(_)
            | Intent::ConvertRows { .. } => Ok(CommandReply::Done),
            Intent::ChangeList(changes) => self.change_list(changes),
            Intent::ChangeGroups { add, remove, max } => self.change_groups(add, remove, *max),
            Intent::SetGroups { groups, issued_at_s, max } => self.set_groups(groups, *issued_at_s, *max),
            Intent::UseGroups { claim, max } => self.use_groups(claim, *max),
            Intent::DeleteUser => Ok(self.delete_groups()),
            Intent::PutPrivacy(privacy) => {
                self.record.privacy = *privacy;
                Ok(CommandReply::Privacy(*privacy))
            }
            Intent::PutProfile(profile) => {
                self.record.has_profile = true;
                self.rows.push(ChangedRow::Profile(Some(profile.clone())));
                Ok(CommandReply::Profile(profile.clone()))
            }
            Intent::DropExpired => Ok(self.drop_expired()),
            Intent::Restore(part) => self.restore(part),
            Intent::DeleteProfile => {
                if self.record.has_profile {
                    self.record.has_profile = false;
                    self.rows.push(ChangedRow::Profile(None));
                }
                Ok(CommandReply::Done)
            }
        }
    }

    fn drop_expired(&mut self) -> CommandReply {
        let kept = self.record.history_first..self.record.history_next;
        self.drop_history_before(self.first_kept(kept, HISTORY_DROP_MAX));
        self.drop_expired_groups();
        CommandReply::Done
    }

    fn live_session(&mut self, id: &SessionId) -> Result<&mut Session, Rejection> {
        self.record.sessions.iter_mut().find(|s| s.id == *id).ok_or(Rejection::UnknownSession)
    }

    fn open(&mut self, intent: &Intent) -> Result<CommandReply, Rejection> {
        let Some(opened) = self.new_session(intent) else { return Ok(CommandReply::Done) };
        if let Some(open) = self.record.session(&opened.id) {
            return Ok(CommandReply::Session(open.clone())); // a node retried the request because it got no response
        }
        let max = self.policy.sessions_max;
        if self.record.sessions.len() >= max as usize {
            return Err(Rejection::LimitExceeded { what: Capacity::Sessions, max });
        }
        self.record.sessions.push(opened.clone());
        Ok(CommandReply::Session(opened))
    }

    /// The session that an intent opens.
    fn new_session(&self, intent: &Intent) -> Option<Session> {
        let (id, device, activity) = match intent {
            Intent::OpenSession { session, device, activity, .. }
            | Intent::OpenSessionWithStatus { session, device, activity, .. } => {
                (session.clone(), device.clone(), *activity)
            }
            _ => return None,
        };
        let opened = Session {
            id,
            device,
            activity,
            session_status: SessionStatus::default(),
            kind: SessionKind::Http,
            opened_at: self.now,
            last_contact: self.now,
            attachment: 0,
            held_by: None,
            resume_hash: None,
        };
        Some(match intent {
            Intent::OpenSession { kind, held_by, resume_hash, .. } => {
                let (attachment, held_by) = (u32::from(*kind == SessionKind::WebSocket), held_by.clone());
                Session { kind: *kind, attachment, held_by, resume_hash: *resume_hash, ..opened }
            }
            Intent::OpenSessionWithStatus { session_status, .. } => {
                Session { session_status: session_status.clone(), ..opened }
            }
            _ => opened,
        })
    }

    /// Replaces a session's activity and session status. `None` leaves a value unchanged.
    fn change_session(
        &mut self,
        id: &SessionId,
        activity: Option<Activity>,
        session_status: Option<&SessionStatus>,
    ) -> Result<CommandReply, Rejection> {
        let now = self.now;
        let session = self.live_session(id)?;
        let activity = activity.unwrap_or(session.activity);
        let session_status = session_status.unwrap_or(&session.session_status);
        if session.activity != activity || session.session_status != *session_status {
            (session.activity, session.session_status, session.last_contact) = (activity, session_status.clone(), now);
        }
        Ok(CommandReply::Done)
    }

    fn end(
        &mut self,
        id: &SessionId,
        attachment: Option<u32>,
        cause: EndCause,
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
        self.ended.push(session.id);
        Ok(CommandReply::Done)
    }

    /// Updates `last_seen`, unless the user is invisible.
    fn update_last_seen(&mut self, last_contact: UnixMs) {
        if self.record.setting.status != ManualStatus::Invisible {
            self.record.shown.last_seen = self.record.shown.last_seen.max(Some(last_contact));
        }
    }

    fn set_manual_status(&mut self, setting: StatusSetting) -> Result<CommandReply, Rejection> {
        self.record.setting = setting.clone();
        // `settle` fills in the real presence later.
        Ok(CommandReply::Status { setting, presence: PublicPresence::never_seen(self.user.clone()) })
    }

    /// Updates the public status from the sessions and the manual status.
    fn update_public_status(&mut self) {
        let status = public::masked(public::true_status(&self.record));
        let shown = &mut self.record.shown;
        if shown.status == status {
            return;
        }
        let hidden_now = self.record.setting.status == ManualStatus::Invisible;
        if shown.status == Status::Offline || hidden_now {
            // Coming online counts as being seen. Becoming invisible must look the same as signing off.
            shown.last_seen = shown.last_seen.max(Some(self.now));
        }
        shown.status = status;
        shown.since = Some(self.now);
    }
}
