//! Applies the commands of an entry to a partition's rows.
//!
//! `presence::apply` decides what a command does; this module stores the outcome as rows. Every replica stores the same
//! rows. From protocol version 5 on, new users are packed, and so is each user that a command changes.

use super::{
    conversion, occupancy,
    packed_user::{PackedUser, pack},
    partition_state::State,
    pieces::Pieces,
    read_error::ReadError,
    rows::Rows,
    stored_record::StoredRecord,
    webhooks,
};
use crate::{
    base::{
        injected::{self, InjectedClusterBug},
        limits::{DELETION_RETENTION_MS, DELETIONS_DROPPED_MAX},
    },
    storage::key::{self, UserRowKind},
};
use rollcall_presence::{
    ChangedRow, Command, CommandReply, Entry, GatewayId, HistoryEntry, Intent, KeyTable, ListKind, Outcome,
    PROTOCOL_VERSION, Profile, Relations, RestorePart, RestoreProgress, UnixMs, UserGroups, UserId, UserRecord, apply,
    apply_to_lease,
    deletion::DeletionMark,
    edits::Edits,
    gateway::Lease,
    protocol::{PROTOCOL_WITH_DELETIONS, PROTOCOL_WITH_GROUPS, PROTOCOL_WITH_PACKED_ROWS, PROTOCOL_WITH_WEBHOOK_STATE},
    restrictions::Restrictions,
    ring::UserDigest,
};
use std::{cell::RefCell, io, sync::Arc};

#[derive(Debug, bincode::Encode, bincode::Decode)]
pub(super) struct DeletedUser {
    pub(super) user: UserId,
    /// When, by the partition's time.
    pub(super) at: UnixMs,
}

/// Applies all commands of `entry`, which was committed in `term`.
///
/// # Errors
/// When rows cannot be read, or the entry's protocol version is newer than this binary supports. The state must not be used anymore then.
pub(crate) fn apply_entry(state: &mut State, term: u64, entry: &Entry) -> io::Result<Vec<Arc<Outcome>>> {
    if entry.protocol_version > PROTOCOL_VERSION {
        // If this node went on, it would silently miss changes that the other replicas have.
        let (needed, known) = (entry.protocol_version, PROTOCOL_VERSION);
        let reason = format!(
            "the cluster uses protocol version {needed}, but this binary supports up to {known}; upgrade this node"
        );
        return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
    }
    state.correct(entry.correction)?;
    let mut outcomes = Vec::with_capacity(entry.commands.len());
    for command in &entry.commands {
        if let Intent::ConvertRows { rows } = command.intent {
            // It changes nothing that can be read, so it needs no fence and leaves the ledger alone.
            conversion::step(state, rows as usize)?;
            outcomes.push(Arc::new(Outcome::unchanged(&state.ledger, command, Ok(CommandReply::Done))));
            continue;
        }
        let term = if injected::is_active(InjectedClusterBug::NoTermFence) { command.term } else { term };
        if let Some((gateway, _)) = command.user.as_lease_holder() {
            outcomes.push(Arc::new(apply_lease_command(state, term, gateway, command)?));
            continue;
        }
        let outcome = apply_command(state, term, entry, command)?;
        if entry.protocol_version >= PROTOCOL_WITH_DELETIONS {
            record_deletion(state, command, &outcome)?;
            record_progress(state, command)?;
        }
        if entry.protocol_version >= PROTOCOL_WITH_WEBHOOK_STATE {
            webhooks::apply(state, entry.protocol_version, command, &outcome)?;
        }
        match (&command.intent, &outcome.reply) {
            (Intent::UpdateOccupancy(update), Ok(_)) => occupancy::apply(state, update)?,
            (Intent::RestoreDeletions(marks), Ok(_)) => state.rows.restore_deletion_marks(marks)?,
            _ => {}
        }
        outcomes.push(Arc::new(outcome));
    }
    Ok(outcomes)
}

/// Reads a user's lists and history for `presence::apply`. That function cannot handle read errors, so the first one is stored here and
/// checked afterwards.
struct Lists<'a, 'u> {
    protocol_version: u16,
    state: &'a State,
    user: &'u UserId,
    before: &'a StoredRecord,
    /// `None` for an unpacked user.
    packed: Option<RefCell<PackedUser<'u>>>,
    failure: RefCell<Option<ReadError>>,
}

impl Lists<'_, '_> {
    /// Returns what was read. On an error, keeps the error and returns the default.
    fn unless_failed<T: Default>(&self, read: Result<T, ReadError>) -> T {
        read.unwrap_or_else(|error| {
            self.failure.borrow_mut().get_or_insert(error);
            T::default()
        })
    }
}

impl Relations for Lists<'_, '_> {
    fn protocol_version(&self) -> u16 {
        self.protocol_version
    }

    fn added_at(&self, list: ListKind, other: &UserId) -> Option<UnixMs> {
        self.unless_failed(match &self.packed {
            Some(packed) => packed.borrow_mut().list(list).added_at(&self.state.rows, other),
            None => self.state.rows.get(&key::listed(self.user, list, other)),
        })
    }

    fn history_at(&self, seq: u64) -> Option<UnixMs> {
        match &self.packed {
            Some(packed) => self.unless_failed(packed.borrow_mut().history.time(&self.state.rows, seq)),
            None => self.history(seq).map(|entry| entry.at),
        }
    }

    fn history(&self, seq: u64) -> Option<HistoryEntry> {
        self.unless_failed(match &self.packed {
            Some(packed) => packed.borrow_mut().history.get(&self.state.rows, seq).map(Option::<&_>::cloned),
            None => self.state.rows.get(&key::history(self.user, seq)),
        })
    }

    fn ahead_until(&self) -> UnixMs {
        self.state.ahead_until()
    }

    fn listed(&self, list: ListKind) -> Vec<UserId> {
        let listed = self.state.rows.list(self.user, self.before.record.as_deref(), list, None, usize::MAX);
        self.unless_failed(listed).into_iter().map(|(other, _)| other).collect()
    }

    fn groups(&self) -> UserGroups {
        self.unless_failed(self.state.rows.user_groups(self.user))
    }

    fn restrictions(&self) -> Restrictions {
        self.unless_failed(self.state.rows.restrictions(self.user))
    }

    fn deletion(&self) -> Option<DeletionMark> {
        self.unless_failed(self.state.rows.deletion_mark(UserDigest::of(self.user)))
    }

    fn edits(&self) -> Edits {
        self.unless_failed(self.state.rows.get_long(&key::user_row(self.user, UserRowKind::Edits))).unwrap_or_default()
    }

    fn restored_from(&self) -> Option<u64> {
        self.unless_failed(self.state.rows.get(&key::user_row(self.user, UserRowKind::RestoredFrom)))
    }

    fn restoring(&self) -> Option<RestoreProgress> {
        self.unless_failed(self.state.rows.get(&key::user_row(self.user, UserRowKind::Restoring)))
    }

    fn part(&self, part: u32) -> Option<RestorePart> {
        self.unless_failed(self.state.rows.get_long(&key::part(self.user, part)))
    }

    fn profile(&self) -> Option<Profile> {
        self.unless_failed(self.state.rows.get_long(&key::user_row(self.user, UserRowKind::Profile)))
    }

    fn lease(&self, gateway: GatewayId) -> Option<Lease> {
        self.unless_failed(self.state.rows.get(&key::lease(gateway)))
    }
}

fn apply_command(state: &mut State, term: u64, entry: &Entry, command: &Command) -> Result<Outcome, ReadError> {
    let user = &command.user;
    let keys_key = key::user_row(user, UserRowKind::Keys);
    let before = state.rows.record(user)?;
    let packs = entry.protocol_version >= PROTOCOL_WITH_PACKED_ROWS;
    let is_packed = match before.record {
        Some(_) => before.tail.is_some(),
        None => packs || conversion::has_begun(&state.rows)?,
    };
    let packed = is_packed.then(|| PackedUser::new(&state.rows, user, &before)).transpose()?.map(RefCell::new);
    let (keys, keys_pieces) = match command.reads_keys() {
        true => state.rows.load_long::<KeyTable>(&keys_key)?,
        false => (None, Pieces::default()),
    };
    let mut keys = keys.unwrap_or_default();
    let mut ledger = state.ledger;
    let mut record = before.record.as_deref().cloned();
    if let Some(record) = record.as_mut().filter(|_| injected::is_active(InjectedClusterBug::VersionResetAtTakeover)) {
        record.shown.version = record.shown.version.min(ledger.revision);
    }
    let lists = Lists {
        protocol_version: entry.protocol_version,
        state,
        user,
        before: &before,
        packed,
        failure: RefCell::new(None),
    };
    let policy = entry.policy.for_protocol_version(entry.protocol_version);
    let outcome = apply(&mut ledger, term, &policy, &mut record, &mut keys, &lists, command);
    let Lists { packed, failure, .. } = lists;
    if let Some(error) = failure.into_inner() {
        return Err(error);
    }
    if is_packed && state.ledger.users == 0 && ledger.users > 0 {
        conversion::finish(state)?; // the only user is packed, so a new partition never needs a conversion
    }
    state.ledger = ledger;
    let keys_pieces = if outcome.deleted {
        state.rows.remove_all(&key::user(user))?;
        Pieces::default() // the old keys were removed with the other rows
    } else {
        keys_pieces
    };
    if outcome.keys_changed {
        state.rows.store_long(&keys_key, &keys_pieces, (!keys.is_empty()).then_some(&keys));
    }
    index_live(state, user, before.record.as_deref().is_some_and(has_timers), record.as_ref().is_some_and(has_timers))?;
    let (rows, mut packed) = (&mut state.rows, packed.map(RefCell::into_inner));
    // Under an older protocol version a deletion leaves no mark. Other commands only change groups that a newer one has stored.
    let stores_groups = entry.protocol_version >= PROTOCOL_WITH_GROUPS || command.intent != Intent::DeleteUser;
    for row in outcome.rows.iter().filter(|row| stores_groups || !matches!(row, ChangedRow::Groups(_))) {
        match &mut packed {
            Some(packed) => store_packed(rows, packed, user, row)?,
            None => store_row(rows, user, row)?,
        }
    }
    match (record.filter(|_| outcome.record_changed), packed) {
        (None, _) => {}
        (Some(record), None) if packs => {
            pack(rows, user, &before.pieces, &record)?;
        }
        (Some(record), None) => rows.store_record(user, &before.pieces, &record, None),
        (Some(record), Some(packed)) => packed.store(rows, &before.pieces, &record)?,
    }
    Ok(outcome)
}

fn apply_lease_command(
    state: &mut State,
    term: u64,
    gateway: GatewayId,
    command: &Command,
) -> Result<Outcome, ReadError> {
    let key = key::lease(gateway);
    let mut lease = state.rows.get(&key)?;
    let outcome = apply_to_lease(&mut state.ledger, term, gateway, &mut lease, command);
    match lease {
        _ if !outcome.record_changed => {}
        Some(lease) => state.rows.set(&key, &lease)?,
        None => state.rows.remove(&key)?,
    }
    Ok(outcome)
}

/// Keeps the id of a deleted user for a day. A consumer of the change feed learns of the deletion even after a disconnect. Older ids are
/// dropped.
fn record_deletion(state: &mut State, command: &Command, outcome: &Outcome) -> Result<(), ReadError> {
    if !outcome.deleted && command.intent != Intent::DeleteUser && !command.intent.is_sweep() {
        return Ok(());
    }
    let prefix = key::deleted_rows();
    for row in state.rows.scan(&prefix, &key::after(&prefix)).take(DELETIONS_DROPPED_MAX).collect::<Vec<_>>() {
        let (key, sealed) = row?;
        if state.rows.decode::<DeletedUser>(&sealed)?.at.saturating_add(DELETION_RETENTION_MS) > state.ledger.now {
            break; // all later ones are younger
        }
        state.rows.remove(&key)?;
        state.rows.set(&key::pruned_deletion(), &key::deletion_of(&key).unwrap_or_default())?;
    }
    // If this user's presence was never published, no client needs to learn of the deletion.
    if outcome.deleted && outcome.presence.is_some() {
        let gone = DeletedUser { user: command.user.clone(), at: outcome.at };
        state.rows.set_new(&key::deleted(outcome.revision), &gone);
    }
    Ok(())
}

/// Stores a webhook's delivery progress. It never decreases: a home that was replaced may report late.
fn record_progress(state: &mut State, command: &Command) -> Result<(), ReadError> {
    let Intent::SaveWebhookProgress { webhook, revision } = &command.intent else { return Ok(()) };
    let key = key::progress(webhook);
    match state.rows.get::<u64>(&key)? {
        Some(known) if known >= *revision => Ok(()),
        _ => state.rows.set(&key, revision),
    }
}

/// Stores a change of a packed user. Changes of lists and history are gathered in `packed`.
fn store_packed(
    rows: &mut Rows,
    packed: &mut PackedUser<'_>,
    user: &UserId,
    row: &ChangedRow,
) -> Result<(), ReadError> {
    match row {
        ChangedRow::Listed { list, other, added } => packed.list(*list).set(rows, other, *added),
        ChangedRow::ListTimeCorrected { list, other, added } => packed.list(*list).set(rows, other, Some(*added)),
        ChangedRow::History(entry) | ChangedRow::HistoryTimeCorrected(entry) => packed.history.set(rows, entry.clone()),
        ChangedRow::HistoryDropped { from, first } => packed.history.remove(rows, &(*from..*first)),
        ChangedRow::Profile(_)
        | ChangedRow::Restoring(_)
        | ChangedRow::RestoredFrom { .. }
        | ChangedRow::Part { .. }
        | ChangedRow::Member { .. }
        | ChangedRow::Restrictions { .. }
        | ChangedRow::Edits(_)
        | ChangedRow::Deletion(_)
        | ChangedRow::Groups(_) => store_row(rows, user, row),
    }
}

/// Stores a change that has a row of its own.
fn store_row(rows: &mut Rows, user: &UserId, row: &ChangedRow) -> Result<(), ReadError> {
    match row {
        ChangedRow::Listed { list, other, added: Some(added) } => rows.set(&key::listed(user, *list, other), added),
        ChangedRow::Listed { list, other, added: None } => rows.remove(&key::listed(user, *list, other)),
        ChangedRow::History(entry) => {
            // This row cannot exist yet: each sequence is used once, and deleting a user removes the history together
            // with its counter.
            rows.set_new(&key::history(user, entry.seq), entry);
            Ok(())
        }
        ChangedRow::HistoryTimeCorrected(entry) => rows.set(&key::history(user, entry.seq), entry),
        ChangedRow::ListTimeCorrected { list, other, added } => rows.set(&key::listed(user, *list, other), added),
        ChangedRow::HistoryDropped { from, first } => {
            (*from..*first).try_for_each(|seq| rows.remove(&key::history(user, seq)))
        }
        ChangedRow::Restoring(Some(mark)) => rows.set(&key::user_row(user, UserRowKind::Restoring), mark),
        ChangedRow::Restoring(None) => rows.remove(&key::user_row(user, UserRowKind::Restoring)),
        ChangedRow::RestoredFrom { backup, is_new_user: true } => {
            rows.set_new(&key::user_row(user, UserRowKind::RestoredFrom), backup);
            Ok(())
        }
        ChangedRow::RestoredFrom { backup, .. } => rows.set(&key::user_row(user, UserRowKind::RestoredFrom), backup),
        ChangedRow::Part { part, kept } => rows.set_long(&key::part(user, *part), kept.as_deref()),
        ChangedRow::Profile(profile) => rows.set_long(&key::user_row(user, UserRowKind::Profile), profile.as_ref()),
        ChangedRow::Member { group, added } => rows.index_member(group, user, added.is_some()),
        ChangedRow::Restrictions { restrictions, .. } => rows.store_restrictions(user, *restrictions),
        ChangedRow::Groups(groups) => rows.store_user_groups(user, groups),
        ChangedRow::Edits(edits) => {
            rows.set_long(&key::user_row(user, UserRowKind::Edits), (*edits != Edits::default()).then_some(edits))
        }
        ChangedRow::Deletion(mark) => rows.set(&key::deletion_mark(UserDigest::of(user)), mark),
    }
}

/// Whether the user has a session, a manual status that expires, or a scheduled status.
fn has_timers(record: &UserRecord) -> bool {
    !record.sessions.is_empty() || record.next_expiry().is_some() || !record.scheduled.is_empty()
}

/// Updates the index of users with timers.
fn index_live(state: &mut State, user: &UserId, was_live: bool, is_live: bool) -> Result<(), ReadError> {
    match (was_live, is_live) {
        (false, true) => state.rows.set_new(&key::live(user), &()),
        (true, false) => state.rows.remove(&key::live(user))?,
        _ => {}
    }
    Ok(())
}
