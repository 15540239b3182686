//! Applies the commands of an entry to a partition's rows.
//!
//! `presence::apply` decides what a command does; this module stores the outcome as rows. Every replica stores the same
//! rows.

use super::{cache::StoredRecord, pieces::Pieces, read_error::ReadError, shared_state::State, webhooks};
use crate::{
    injected::{self, InjectedClusterBug},
    limits::{DELETION_RETENTION_MS, DELETIONS_DROPPED_MAX},
    store::key::{self, UserRowKind},
};
use rollcall_presence::{
    ChangedRow, Command, Entry, HistoryEntry, Intent, KeyTable, ListKind, Outcome, PROTOCOL_VERSION,
    PROTOCOL_WITH_DELETIONS, Policy, Relations, RestorePart, RestoreProgress, UnixMs, UserId, UserRecord, apply,
    webhook::PROTOCOL_WITH_WEBHOOK_STATE,
};
use std::{cell::RefCell, io, sync::Arc};

/// A user that was deleted.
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
        let term = if injected::is_active(InjectedClusterBug::NoTermFence) { command.term } else { term };
        let outcome = apply_command(state, term, &entry.policy.for_protocol_version(entry.protocol_version), command)?;
        if entry.protocol_version >= PROTOCOL_WITH_DELETIONS {
            record_deletion(state, command, &outcome)?;
            record_progress(state, command)?;
        }
        if entry.protocol_version >= PROTOCOL_WITH_WEBHOOK_STATE {
            webhooks::apply(state, command, &outcome)?;
        }
        outcomes.push(Arc::new(outcome));
    }
    Ok(outcomes)
}

/// Reads a user's lists and history for `presence::apply`. That function cannot handle read errors, so the first one is stored here and
/// checked afterwards.
struct Lists<'a> {
    state: &'a State,
    user: &'a UserId,
    failure: RefCell<Option<ReadError>>,
}

impl Lists<'_> {
    /// Returns what was read. On an error, keeps the error and returns the default.
    fn unless_failed<T: Default>(&self, read: Result<T, ReadError>) -> T {
        read.unwrap_or_else(|error| {
            self.failure.borrow_mut().get_or_insert(error);
            T::default()
        })
    }
}

impl Relations for Lists<'_> {
    fn added_at(&self, list: ListKind, other: &UserId) -> Option<UnixMs> {
        self.unless_failed(self.state.rows.get(&key::listed(self.user, list, other)))
    }

    fn history_at(&self, seq: u64) -> Option<UnixMs> {
        self.unless_failed(self.state.rows.history_time(self.user, seq))
    }

    fn history(&self, seq: u64) -> Option<HistoryEntry> {
        self.unless_failed(self.state.rows.get(&key::history(self.user, seq)))
    }

    fn ahead_until(&self) -> UnixMs {
        self.state.ahead_until()
    }

    fn listed(&self, list: ListKind) -> Vec<UserId> {
        self.unless_failed(self.state.rows.listed(self.user, list, usize::MAX))
    }

    fn restoring(&self) -> Option<RestoreProgress> {
        self.unless_failed(self.state.rows.get(&key::user_row(self.user, UserRowKind::Restoring)))
    }

    fn part(&self, part: u32) -> Option<RestorePart> {
        self.unless_failed(self.state.rows.get_long(&key::part(self.user, part)))
    }
}

fn apply_command(state: &mut State, term: u64, policy: &Policy, command: &Command) -> Result<Outcome, ReadError> {
    let user = &command.user;
    let keys_key = key::user_row(user, UserRowKind::Keys);
    let StoredRecord { record: before, pieces: record_pieces } = state.rows.record(user)?;
    let (keys, keys_pieces) = match command.key.is_some() || command.intent == Intent::DropExpired {
        true => state.rows.load_long::<KeyTable>(&keys_key)?,
        false => (None, Pieces::default()),
    };
    let mut keys = keys.unwrap_or_default();
    let mut ledger = state.ledger;
    let mut record = before.as_deref().cloned();
    let lists = Lists { state, user, failure: RefCell::new(None) };
    let outcome = apply(&mut ledger, term, policy, &mut record, &mut keys, &lists, command);
    if let Some(error) = lists.failure.into_inner() {
        return Err(error);
    }
    state.ledger = ledger;
    let keys_pieces = if outcome.deleted {
        state.rows.remove_all(&key::user(user))?;
        Pieces::default() // the old keys were removed with the other rows
    } else {
        keys_pieces
    };
    let is_live = record.as_ref().is_some_and(has_timers);
    if outcome.record_changed {
        state.rows.store_record(user, &record_pieces, record);
    }
    if outcome.keys_changed {
        state.rows.store_long(&keys_key, &keys_pieces, (!keys.is_empty()).then_some(&keys));
    }
    for row in &outcome.rows {
        store_row(state, user, row)?;
    }
    index_live(state, user, before.as_deref().is_some_and(has_timers), is_live)?;
    Ok(outcome)
}

/// Keeps the id of a deleted user for a day. A consumer of the change feed learns of the deletion even after a disconnect. Older ids are
/// dropped.
fn record_deletion(state: &mut State, command: &Command, outcome: &Outcome) -> Result<(), ReadError> {
    if !matches!(command.intent, Intent::DeleteUser | Intent::DropExpired) {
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

fn store_row(state: &mut State, user: &UserId, row: &ChangedRow) -> Result<(), ReadError> {
    match row {
        ChangedRow::Listed { list, other, added: Some(added) } => {
            state.rows.set(&key::listed(user, *list, other), added)
        }
        ChangedRow::Listed { list, other, added: None } => state.rows.remove(&key::listed(user, *list, other)),
        ChangedRow::History(entry) => {
            // This row cannot exist yet: each sequence is used once, and deleting a user removes the history together
            // with its counter.
            state.rows.set_new(&key::history(user, entry.seq), entry);
            Ok(())
        }
        ChangedRow::HistoryTimeCorrected(entry) => state.rows.set(&key::history(user, entry.seq), entry),
        ChangedRow::ListTimeCorrected { list, other, added } => state.rows.set(&key::listed(user, *list, other), added),
        ChangedRow::HistoryDropped { from, first } => {
            (*from..*first).try_for_each(|seq| state.rows.remove(&key::history(user, seq)))
        }
        ChangedRow::Restoring(Some(mark)) => state.rows.set(&key::user_row(user, UserRowKind::Restoring), mark),
        ChangedRow::Restoring(None) => state.rows.remove(&key::user_row(user, UserRowKind::Restoring)),
        ChangedRow::Part { part, kept } => state.rows.set_long(&key::part(user, *part), kept.as_deref()),
        ChangedRow::Profile(profile) => {
            state.rows.set_long(&key::user_row(user, UserRowKind::Profile), profile.as_ref())
        }
    }
}

/// Whether the user has a session, or a manual status that expires.
fn has_timers(record: &UserRecord) -> bool {
    !record.sessions.is_empty() || record.setting.expires_at.is_some()
}

/// Updates the index of users with timers.
fn index_live(state: &mut State, user: &UserId, was_live: bool, is_live: bool) -> Result<(), ReadError> {
    match (was_live, is_live) {
        (false, true) => state.rows.set(&key::live(user), &()),
        (true, false) => state.rows.remove(&key::live(user)),
        _ => Ok(()),
    }
}
