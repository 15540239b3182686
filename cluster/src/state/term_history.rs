//! The latest terms of the log that a state has applied. They tell whether an entry was in that log, also after it was purged.
//!
//! The history is a row of the state, so snapshots carry it. It follows from the log alone, and is the same on every replica.
//!
//! Nodes whose disks were reverted can use a term a second time. The time of a term's first write tells the two uses apart.

use super::rows::Rows;
use crate::{base::limits::TERM_HISTORY_MAX, protocol::wire::StoredLogId, storage::key};
use bincode::{Decode, Encode};
use rollcall_presence::UnixMs;

/// The first entry of a term that has a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FirstWrite {
    pub(crate) id: StoredLogId,
    pub(crate) at: UnixMs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct Term {
    /// The first of its entries that was recorded.
    start: StoredLogId,
    /// The index and the time of its first write.
    write: Option<(u64, UnixMs)>,
}

impl Term {
    fn first_write(&self) -> Option<FirstWrite> {
        self.write.map(|(index, at)| FirstWrite { id: StoredLogId { term: self.start.term, index }, at })
    }
}

/// The terms, oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct TermHistory(Vec<Term>);

impl TermHistory {
    /// The stored history. If it cannot be read, it proves nothing, and the group fails at its next write.
    pub(super) fn load(rows: &Rows) -> Self {
        rows.get_long(&key::term_history()).ok().flatten().unwrap_or_default()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records the next entry, with its time if it has one. Returns whether that has changed the history.
    pub(super) fn record(&mut self, id: StoredLogId, at: Option<UnixMs>) -> bool {
        let write = at.map(|at| (id.index, at));
        match self.0.last_mut().filter(|term| term.start.term == id.term) {
            Some(term) if term.write.is_some() || write.is_none() => return false,
            Some(term) => term.write = write,
            None => self.0.push(Term { start: id, write }),
        }
        self.0.drain(..self.0.len().saturating_sub(TERM_HISTORY_MAX));
        true
    }

    /// The latest first write up to `index`.
    pub(super) fn first_write_up_to(&self, index: u64) -> Option<FirstWrite> {
        self.0.iter().rev().filter_map(Term::first_write).find(|write| write.id.index <= index)
    }

    /// Whether the log had the entry `id`, and `first_write` before it; `None` if the history begins later. The state must have applied
    /// the index of `id`.
    pub(super) fn contains(&self, id: StoredLogId, first_write: Option<FirstWrite>) -> Option<bool> {
        let term_at = |index| self.0.iter().rev().find(|term| term.start.index <= index);
        let has_write = |write: FirstWrite| term_at(write.id.index).is_none_or(|it| it.first_write() == Some(write));
        Some(term_at(id.index)?.start.term == id.term && first_write.is_none_or(has_write))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(term: u64, index: u64) -> StoredLogId {
        StoredLogId { term, index }
    }

    /// Term 2 from index 10, term 3 without a write at 20, and term 5 from 21 to 30. Each write was proposed at 1,000 plus its index.
    fn history() -> TermHistory {
        let mut history = TermHistory::default();
        let changes = (10..=30).filter(|index| match *index {
            10..20 => history.record(id(2, *index), Some(1_000 + index)),
            20 => history.record(id(3, 20), None),
            21 => history.record(id(5, 21), None),
            _ => history.record(id(5, *index), Some(1_000 + index)),
        });
        assert_eq!(changes.collect::<Vec<_>>(), [10, 20, 21, 22], "a row is written at most twice in a term");
        history
    }

    #[test]
    fn every_entry_of_the_log_is_contained_and_earlier_ones_are_unknown() {
        let history = history();
        for entry in [id(2, 10), id(2, 19), id(3, 20), id(5, 21), id(5, 30)] {
            assert_eq!(history.contains(entry, history.first_write_up_to(entry.index)), Some(true), "{entry:?}");
        }
        assert_eq!(history.contains(id(2, 9), None), None);
    }

    #[test]
    fn an_entry_of_another_term_or_of_another_use_of_its_term_is_not_contained() {
        let history = history();
        for entry in [id(2, 20), id(4, 21), id(5, 20), id(1, 10)] {
            assert_eq!(history.contains(entry, None), Some(false), "{entry:?}");
        }
        for write in [FirstWrite { id: id(5, 22), at: 7 }, FirstWrite { id: id(5, 23), at: 1_023 }] {
            assert_eq!(history.contains(id(5, 25), Some(write)), Some(false), "{write:?}");
        }
    }

    #[test]
    fn the_oldest_terms_are_forgotten() {
        let (mut history, last) = (TermHistory::default(), TERM_HISTORY_MAX as u64);
        (0..=last).for_each(|term| assert!(history.record(id(term, term), Some(term))));
        assert_eq!([0, 1].map(|term| history.contains(id(term, term), None)), [None, Some(true)]);
        assert_eq!(history.contains(id(last, last), Some(FirstWrite { id: id(0, 0), at: 0 })), Some(true));
    }

    #[test]
    fn the_stored_bytes_are_pinned() {
        let history = TermHistory(vec![Term { start: id(2, 10), write: Some((11, 7)) }]);
        assert_eq!(rollcall_presence::codec::encode(&history), [1, 2, 10, 1, 11, 7]);
    }
}
