//! Applies one command to one user. Only this module computes public presences, their versions and history entries.
//!
//! The result depends only on the arguments, so it is the same on every replica. A rejected command changes nothing. The version
//! increases exactly when the bytes of the public presence change.

mod deletion;
mod dnd;
mod edits;
pub(crate) mod gateway;
mod groups;
mod history_entries;
mod last_session;
mod lists;
mod manual_status;
mod merge;
mod profile;
mod restore;
mod restrictions;
mod scheduled;
mod sessions;
mod time_correction;

use crate::{
    UnixMs,
    command::{Command, Intent, ListKind, Policy},
    deletion::{Deletion, DeletionMark},
    displacement::{Displace, Displaceable},
    edits::Edits,
    gateway::Lease,
    groups::UserGroups,
    history::{HistoryEntry, SessionEnd},
    id::{GatewayId, SessionId, UserId},
    idempotency::{KeyLookup, KeyTable},
    ledger::{Ledger, version_floor},
    limits::{HISTORY_DROP_MAX, RESTORED_VERSION_GAP},
    origin::Parts,
    outcome::{ChangedRow, CommandReply, Outcome, Rejection},
    profile_claim::MissingClaims,
    protocol::{
        PROTOCOL_WITH_FULL_SWEEP, PROTOCOL_WITH_LATE_REVOCATION, PROTOCOL_WITH_SESSION_TOMBSTONES,
        PROTOCOL_WITH_STORED_REVISIONS, PROTOCOL_WITH_VERSION_FLOOR,
    },
    public::{self, PublicPresence},
    record::{Audience, Profile, SessionKind, UserRecord},
    restored::{RestorePart, RestoreProgress},
    restrictions::Restrictions,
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
    /// The user's ban and revoked tokens.
    fn restrictions(&self) -> Restrictions;
    /// The mark of the user's last deletion.
    fn deletion(&self) -> Option<DeletionMark>;
    /// What the user has edited in this cluster.
    fn edits(&self) -> Edits;

    /// The progress of the user's restore, if one is in progress.
    fn restoring(&self) -> Option<RestoreProgress>;

    /// A part of that restore, if it has been stored.
    fn part(&self, part: u32) -> Option<RestorePart>;
    /// The id of the backup that last restored the user, if one is recorded.
    fn restored_from(&self) -> Option<u64>;
    /// The user's profile.
    fn profile(&self) -> Option<Profile>;
    /// The lease of a gateway in the user's partition.
    fn lease(&self, gateway: GatewayId) -> Option<Lease>;
}

/// Applies `command`, committed in an entry of `term`, to its user.
///
/// `record` is `None` for a user without stored data. `keys` must hold the user's idempotency keys if the
/// command [reads them](Command::reads_keys). `record`, `keys` and `ledger` are changed in place; the outcome says what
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
    if let Some(reply) = reply_from_keys(keys, command, now) {
        return Outcome::unchanged(ledger, command, reply);
    }
    let before = record.clone();
    let mut transaction = Transaction {
        now,
        home_time: command.at,
        policy,
        relations,
        user: &command.user,
        is_known: record.is_some(),
        record: record.clone().unwrap_or_else(UserRecord::unknown),
        rows: Vec::new(),
        ended: Vec::new(),
        last_end: None,
        displaceable: Vec::new(),
        first_new_seq: None,
        needs_new_version: false,
        restore_floor: None,
        corrected: None,
    };
    let (intent, deletion) = (&command.intent, deletion_by(&command.intent, &transaction.record));
    let reply = if let Some(deletion) = deletion {
        Ok(transaction.delete(deletion))
    } else {
        transaction.clamp_future_times(intent);
        transaction.execute(intent)
    };
    if reply.is_err() {
        transaction.undo_time_correction(before.as_ref());
    } else {
        transaction.update_dnd();
    }
    if let Some(RestoreFloor { version, latest }) = transaction.restore_floor {
        let has_floor = relations.protocol_version() >= PROTOCOL_WITH_VERSION_FLOOR;
        // The partition's own time may be ahead.
        ledger.advance_past(version, if has_floor { version_floor(command.at) } else { 0 }, latest);
    }
    let mut outcome = if deletion.is_some() {
        *record = None;
        let is_stored = before.is_some() || relations.restoring().is_some();
        if is_stored || command.key.is_some() {
            keys.evict(0, now, relations.protocol_version());
        }
        // A deletion removes all rows of the user, so it stores the rest again.
        let keys_changed = is_stored && !keys.is_empty();
        Outcome {
            deleted: is_stored,
            keys_changed,
            rows: transaction.rows,
            ..deleted(ledger, command, before.as_ref())
        }
    } else {
        build_outcome(transaction, ledger, command, before.as_ref(), record, reply)
    };
    update_keys(keys, &mut outcome, before.as_ref(), relations, command, now);
    if outcome.record_changed || outcome.keys_changed || outcome.deleted {
        ledger.revision += 1;
    }
    outcome.revision = ledger.revision;
    outcome.previous_lists_revision = before.as_ref().map_or(0, |was| was.revisions.lists);
    update_counts(ledger, before.as_ref(), record.as_ref());
    outcome
}

/// How `intent` deletes the user, if it does.
fn deletion_by(intent: &Intent, record: &UserRecord) -> Option<Deletion> {
    match intent {
        Intent::DeleteUser => Some(Deletion::KeepingTokens),
        Intent::DeleteAndRevoke => Some(Deletion::RevokingTokens),
        // The guest may have returned since the sweep read the record.
        Intent::DeleteInactive { cutoff } => record.last_session.has_ended_by(*cutoff).then_some(Deletion::OfGuest),
        _ => None,
    }
}

/// The reply to a command whose idempotency key keeps it from being executed.
fn reply_from_keys(keys: &KeyTable, command: &Command, now: UnixMs) -> Option<Result<CommandReply, Rejection>> {
    let key = command.key.as_ref()?;
    match keys.look_up(key, now) {
        KeyLookup::New => {
            let after_ms = keys.wait_ms(key, now);
            (after_ms > 0 && !command.intent.is_protective()).then_some(Err(Rejection::TooManyKeys { after_ms }))
        }
        KeyLookup::Repeated(reply) => Some(*reply),
        KeyLookup::ResponseGone => Some(Err(Rejection::ResponseGone)),
        KeyLookup::Reused => Some(Err(Rejection::KeyReused)),
        KeyLookup::Overtaken => Some(Err(Rejection::Overtaken)),
    }
}

/// Adds the tombstones and the key of a command, or drops what has expired.
fn update_keys(
    keys: &mut KeyTable,
    outcome: &mut Outcome,
    before: Option<&UserRecord>,
    relations: &impl Relations,
    command: &Command,
    now: UnixMs,
) {
    if command.intent.revokes_sessions() && relations.protocol_version() >= PROTOCOL_WITH_SESSION_TOMBSTONES {
        let connected = before.iter().flat_map(|was| &was.sessions).filter(|it| it.kind != SessionKind::Http);
        let revoked = connected.map(|it| &it.id).filter(|id| outcome.ended.contains(id));
        outcome.keys_changed |= keys.add_tombstones(revoked.cloned(), now);
        // The session of a client that is offline has usually expired by the time that its backend ends it.
        if let Intent::EndSession { session, .. } = &command.intent
            && relations.protocol_version() >= PROTOCOL_WITH_LATE_REVOCATION
            && before.is_some_and(|was| was.session(session).is_none())
            && !keys.is_recently_revoked(session, now)
        {
            outcome.keys_changed |= keys.add_tombstones([session.clone()].into_iter(), now);
        }
    }
    let stores_keys = outcome.keys_changed || command.key.is_some() || command.intent.is_sweep();
    let corrected = stores_keys && relations.ahead_until() > now && keys.clamp_future_times(now);
    if command.intent.is_sweep() {
        outcome.keys_changed = keys.drop_expired(now) || corrected;
    }
    if let Some(key) = &command.key {
        // The key of a deletion is kept after the user is gone. If the client repeats the deletion later, it must not
        // delete a user who has come back meanwhile.
        keys.remember(key, now, outcome.reply.clone(), relations.protocol_version());
        outcome.keys_changed = true;
    }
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
        presence.version = transaction.raise_version(ledger.revision + 1);
    }
    for row in &mut transaction.rows {
        if let ChangedRow::History(entry) = row
            && transaction.first_new_seq.is_some_and(|from| from <= entry.seq)
        {
            entry.version = presence.version;
        }
    }
    if reply.is_ok() {
        transaction.record_written(Parts::written_by(&command.intent));
    }
    let reply = match reply {
        Ok(CommandReply::Status { setting, .. }) => Ok(CommandReply::Status { setting, presence: presence.clone() }),
        other => other,
    };
    let record_changed = transaction.record != *was || !transaction.rows.is_empty();
    // Neither the parts of an unfinished restore nor a group mark make a user exist.
    if before.is_some() || transaction.record != *was {
        transaction.update_lists_revision(ledger.revision + 1);
        *record = Some(transaction.record);
    }
    Outcome {
        reply,
        presence: changed.then_some(presence),
        rows: transaction.rows,
        record_changed,
        has_displaced_idle: matches!(&command.intent, Intent::OpenSession(opening) if opening.displace == Displace::Idle)
            && !transaction.ended.is_empty(),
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
    /// The home's clock. Unlike `now`, it can go back.
    home_time: UnixMs,
    policy: &'a Policy,
    relations: &'a R,
    user: &'a UserId,
    /// Whether the user had a record before.
    is_known: bool,
    record: UserRecord,
    rows: Vec<ChangedRow>,
    ended: Vec<SessionId>,
    /// The last of those ends, for the history.
    last_end: Option<SessionEnd>,
    /// The sessions that a new one may displace.
    displaceable: Vec<Displaceable>,
    /// The sequence of the first history entry that this command wrote.
    first_new_seq: Option<u64>,
    /// Whether a restored user has a lower version than in the backup. The user gets a new version then, even if the
    /// presence looks unchanged.
    needs_new_version: bool,
    /// Set by a restore. The partition's revision and time must advance past it.
    restore_floor: Option<RestoreFloor>,
    /// The record after its times were corrected, if any had to be.
    corrected: Option<UserRecord>,
}

impl<R: Relations> Transaction<'_, R> {
    /// Executes any intent but a deletion on the record. On `Err`, nothing has changed.
    fn execute(&mut self, intent: &Intent) -> Result<CommandReply, Rejection> {
        match intent {
            Intent::OpenSession(opening) => self.open(opening),
            Intent::Stream(stream, command) => self.execute_for_stream(*stream, (**command).clone()),
            Intent::UpdateSession(session, update) => self.change_session(session, update.clone()),
            Intent::AttachSession { session, resume_hash, held_by } => self.attach(session, *resume_hash, held_by),
            Intent::EndSession { .. } | Intent::EndLostSession { .. } | Intent::EndByConnection { .. } => {
                self.end_session(intent)
            }
            Intent::RemoveFromRoom(room) => Ok(self.remove_from_room(room)),
            Intent::ClearRoomRemoval(session, number) => self.clear_room_removal(session, *number),
            Intent::PutStatus(write) => self.put_manual_status(write.clone()),
            Intent::ClearStatus => Ok(self.clear_manual_status()),
            Intent::ExpireStatus { expires_at } => Ok(self.expire_status(*expires_at)),
            Intent::ChangeDnd(change, window) => Ok(self.change_dnd(change, window)),
            Intent::AdvanceDnd(window) => Ok(self.advance_dnd(window)),
            Intent::PutScheduledStatus { content, starts_at } => self.put_scheduled(content, *starts_at),
            Intent::DeleteScheduledStatus(id) => Ok(self.delete_scheduled(id)),
            Intent::SyncCalendar(calendar) => Ok(self.sync_calendar(calendar)),
            Intent::AdvanceScheduledStatuses => Ok(self.advance_scheduled()),
            Intent::SaveWebhookProgress { .. }
            | Intent::UpdateWebhook { .. }
            | Intent::Lease(_)
            | Intent::DeleteUser
            | Intent::DeleteAndRevoke
            | Intent::DeleteInactive { .. }
            | Intent::RestoreDeletions(_)
            | Intent::UpdateOccupancy(_)
            | Intent::ConvertRows { .. } => Ok(CommandReply::Done),
            Intent::ChangeList(changes) => self.change_list(changes),
            Intent::ChangeGroups { add, remove, max } => self.change_groups(add, remove, *max),
            Intent::SetGroups { groups, issued_at_s, max } => self.set_groups(groups, *issued_at_s, *max),
            Intent::UseGroups { claim, max } => self.use_groups(claim, *max),
            Intent::RemoveDeletedContact { contact, backed_up_at } => Ok(self.remove_deleted(contact, *backed_up_at)),
            Intent::Restrict(change) => self.restrict(*change),
            Intent::ImportLastSeen(at) => Ok(self.import_last_seen(*at)),
            Intent::BackfillLastSession { finalized_at } => Ok(self.backfill_last_session(*finalized_at)),
            Intent::PutPrivacy { last_seen, devices } => Ok(self.set_privacy(*last_seen, *devices)),
            Intent::PutProfile(profile) => Ok(self.set_profile(Some(profile.clone()), self.now / 1_000)),
            Intent::DeleteProfile => Ok(self.set_profile(None, self.now / 1_000)),
            Intent::ClaimProfile(claim, missing) => {
                Ok(self.claim_profile(claim, missing.as_ref().unwrap_or(&MissingClaims::default())))
            }
            Intent::DropExpired | Intent::DropRemains => Ok(self.drop_expired()),
            Intent::Restore(part, terms) => Ok(CommandReply::Restored(self.restore(part, *terms))),
            Intent::RaiseRevision => {
                self.restore_floor = Some(RestoreFloor { version: 0, latest: 0 });
                Ok(CommandReply::Done)
            }
        }
    }

    fn set_privacy(&mut self, last_seen: Option<Audience>, devices: Option<Audience>) -> CommandReply {
        let privacy = &mut self.record.privacy;
        privacy.last_seen = last_seen.unwrap_or(privacy.last_seen);
        privacy.devices = devices.unwrap_or(privacy.devices);
        CommandReply::Privacy(*privacy)
    }

    fn drop_expired(&mut self) -> CommandReply {
        let mut kept = self.record.history_first..self.record.history_next;
        if self.relations.protocol_version() >= PROTOCOL_WITH_FULL_SWEEP {
            kept.start = kept.start.max(kept.end.saturating_sub(self.policy.history_max.into()));
        }
        self.drop_history_before(self.first_kept(kept, HISTORY_DROP_MAX));
        self.drop_expired_groups();
        self.prune_restrictions();
        self.drop_edits(false);
        CommandReply::Done
    }

    /// Gives the presence its next version, for a change at `revision`.
    ///
    /// It rises by one, so that its steps reveal nothing about other users. It jumps to the revision only where clients may hold a higher
    /// one: for a new user, who may have been deleted before, and after a restore or a repair.
    fn raise_version(&mut self, revision: u64) -> u64 {
        let UserRecord { shown, revisions, .. } = &mut self.record;
        let jumps = shown.version == 0
            || self.needs_new_version
            || revision.saturating_sub(revisions.presence) >= RESTORED_VERSION_GAP
            || self.relations.protocol_version() < PROTOCOL_WITH_STORED_REVISIONS;
        shown.version = if jumps { revision } else { shown.version + 1 };
        revisions.presence = revision;
        shown.version
    }

    /// Records `revision` as that of the lists, if they have changed or the user is new.
    fn update_lists_revision(&mut self, revision: u64) {
        let has_changed = !self.is_known || self.rows.iter().any(ChangedRow::edits_list);
        if has_changed && self.relations.protocol_version() >= PROTOCOL_WITH_STORED_REVISIONS {
            self.record.revisions.lists = revision;
        }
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
