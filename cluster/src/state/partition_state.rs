//! One partition's state in memory: its rows, and the fields of its header. Entries are applied to it.

use super::{read_error::ReadError, rows::Rows, term_history::TermHistory};
use crate::{
    protocol::wire::{StoredLogId, StoredMembers},
    storage::{key, metadata::StateHeader},
};
use rollcall_presence::{Correction, Ledger, UnixMs};
use std::sync::Arc;

/// The rows of the state, and the fields of its header.
pub(crate) struct State {
    pub(super) rows: Rows,
    pub(super) ledger: Ledger,
    pub(super) ahead_until: UnixMs,
    /// Whether the rows say that all users are packed.
    pub(super) is_converted: bool,
    pub(super) applied: Option<StoredLogId>,
    pub(super) terms: TermHistory,
    pub(super) members: Arc<StoredMembers>,
    pub(super) seq: u64,
}

impl State {
    /// Loses the revision, for tests that inject this bug.
    pub(crate) fn forget_revision(&mut self) {
        self.ledger.revision = 0;
    }

    /// Rows may have times ahead of the partition's time, up to this one. 0 if there are none.
    pub(super) fn ahead_until(&self) -> UnixMs {
        self.ahead_until
    }

    /// Corrects the partition's time, or records that no row is ahead of it anymore.
    ///
    /// # Errors
    /// When rows cannot be read.
    pub(super) fn correct(&mut self, correction: Correction) -> Result<(), ReadError> {
        let key = key::ahead_until();
        match correction {
            Correction::None => {}
            Correction::Present(present) => {
                if let Some(until) = self.ledger.correct(present) {
                    // The value must differ from the one before. Then the home notices the new correction, and a late
                    // `Correction::Done` for the old one has no effect.
                    let next = self.rows.get::<UnixMs>(&key)?.map_or(0, |before| before.saturating_add(1));
                    self.ahead_until = until.max(next);
                    self.rows.set(&key, &self.ahead_until)?;
                }
            }
            Correction::Done(until) => {
                if self.rows.get(&key)? == Some(until) {
                    self.ahead_until = 0;
                    self.rows.remove(&key)?;
                }
            }
        }
        Ok(())
    }

    /// Records the entry `id`, with its time if it has one, in the history of terms. That begins with an entry that `may_begin` it.
    ///
    /// # Errors
    /// When the stored history cannot be read.
    pub(crate) fn record_term(
        &mut self,
        id: StoredLogId,
        at: Option<UnixMs>,
        may_begin: bool,
    ) -> Result<(), ReadError> {
        if (may_begin || !self.terms.is_empty()) && self.terms.record(id, at) {
            self.rows.set_long(&key::term_history(), Some(&self.terms))?;
        }
        Ok(())
    }

    pub(crate) fn header(&self) -> StateHeader {
        StateHeader {
            epoch: self.rows.epoch(),
            applied: self.applied,
            members: self.members.clone(),
            ledger: self.ledger,
            digest: self.rows.digest(),
        }
    }
}

/// Reads up to which time rows may be ahead of the partition's time. If this cannot be read, returns the maximum: every
/// user is then checked, which changes nothing for users without such times.
pub(super) fn ahead_until(rows: &Rows) -> UnixMs {
    rows.get(&key::ahead_until()).map_or(UnixMs::MAX, Option::unwrap_or_default)
}
