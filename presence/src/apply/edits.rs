//! Records what a user writes and removes, for a later restore.

use super::{Relations, Transaction};
use crate::{
    edits::{Edits, Removal},
    origin::{Origin, Parts},
    outcome::ChangedRow,
    protocol::PROTOCOL_WITH_MERGING_RESTORES,
    record::UserRecord,
};

impl<R: Relations> Transaction<'_, R> {
    fn records_edits(&self) -> bool {
        self.relations.protocol_version() >= PROTOCOL_WITH_MERGING_RESTORES
    }

    /// Gives a new record its origin, and adds the parts that the command has written.
    pub(super) fn record_written(&mut self, parts: Parts) {
        if self.records_edits() && !self.is_known && self.record != UserRecord::unknown() {
            self.ensure_origin();
        }
        match &mut self.record.origin {
            Some(origin) => origin.written = origin.written.with(parts),
            None if self.is_known || parts == Parts::default() => {}
            None => self.change_edits(|edits| edits.written = edits.written.with(parts)),
        }
    }

    /// For a user without a record.
    pub(super) fn ensure_origin(&mut self) {
        self.record.origin.get_or_insert(Origin {
            stored_at: self.now,
            written: Parts::default(),
            restored_as_of: None,
        });
    }

    pub(super) fn record_removals<'a>(&mut self, removals: impl Iterator<Item = Removal<'a>>) {
        let mut removals = removals.peekable();
        if removals.peek().is_some() {
            self.change_edits(|edits| removals.for_each(|removal| edits.add(removal)));
        }
    }

    /// Drops the edits of an id without a record, if they have expired or the id is deleted.
    pub(super) fn drop_edits(&mut self, is_deletion: bool) {
        if self.records_edits() && !self.is_known {
            let stored = self.relations.edits();
            if stored.has_expired(self.now) || (is_deletion && stored != Edits::default()) {
                self.rows.push(ChangedRow::Edits(Edits::default()));
            }
        }
    }

    /// A command may call this only once.
    pub(super) fn change_edits(&mut self, change: impl FnOnce(&mut Edits)) {
        if !self.records_edits() {
            return;
        }
        let stored = self.relations.edits();
        let mut edits = stored.clone();
        change(&mut edits);
        if edits != stored {
            edits.changed_at = self.now;
            self.rows.push(ChangedRow::Edits(edits));
        }
    }
}
