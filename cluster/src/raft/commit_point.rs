//! Compares what two replicas of a group know to be committed.
//!
//! Raft guarantees that one is a prefix of the other, as long as no disk goes back in time. Otherwise a quorum can forget entries, and
//! commit others in their place, even in the same term. openraft assumes that this cannot happen, and does not check.

use crate::{
    base::limits::REPAIR_TERM_GAP,
    protocol::{
        types::{Proposal, RaftEntry},
        wire::StoredLogId,
    },
    state::term_history::FirstWrite,
};
use bincode::{Decode, Encode};
use openraft::EntryPayload;
use rollcall_presence::UnixMs;

/// An entry that a replica knows to be committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct CommitPoint {
    pub(crate) id: StoredLogId,
    /// When it was proposed, if it has a time and is still in the log. That tells apart the entries of a term that was used twice. Unlike
    /// a checksum, it does not depend on how a release encodes the entry.
    pub(crate) at: Option<UnixMs>,
    /// The Raft id of the leader of its term, if the replica is still in that term.
    pub(crate) leader: Option<u64>,
    /// The first write of the latest term that has one. A peer can look that up after it has purged its log.
    pub(crate) first_write: Option<FirstWrite>,
}

/// A replica's current term, once it has a leader.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    pub(crate) leader: u64,
    /// The last index of the log, if the replica itself leads.
    pub(crate) end: Option<u64>,
}

impl Leadership {
    /// Whether `theirs` is from another use of this term: it has another leader, or this leader has never written it. That holds also
    /// where both logs are purged, and before the first write of the second use.
    pub(crate) fn is_reuse_of(self, theirs: CommitPoint) -> bool {
        self.term == theirs.id.term
            && (theirs.leader.is_some_and(|leader| leader != self.leader)
                || self.end.is_some_and(|end| end < theirs.id.index))
    }
}

/// What a replica finds when it looks for a peer's commit point in its own log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Agreement {
    /// It has that entry, or has not got that far.
    Consistent,
    /// It has purged that part of its log, and its history of terms begins later.
    Unknown,
    /// It has committed something else.
    Conflict,
}

impl From<&RaftEntry> for CommitPoint {
    fn from(entry: &RaftEntry) -> Self {
        let at = match &entry.payload {
            EntryPayload::Normal(Proposal::Presence(entry)) => entry.commands.first().map(|command| command.at),
            EntryPayload::Normal(Proposal::Timed(entry)) => Some(entry.at),
            _ => None,
        };
        Self { id: entry.log_id.into(), at, leader: None, first_write: None }
    }
}

/// Whether a repair lies between two entries. It may give up committed entries.
fn spans_repair(one: StoredLogId, other: StoredLogId) -> bool {
    one.term.abs_diff(other.term) >= REPAIR_TERM_GAP
}

/// Whether no log can have both entries: terms never decrease within a log.
pub(crate) fn contradict(one: StoredLogId, other: StoredLogId) -> bool {
    let (earlier, later) = (one.min(other), one.max(other));
    earlier.term < later.term && earlier.index >= later.index && !spans_repair(one, other)
}

/// Compares a peer's commit point with a log that is committed up to `committed`. `read` returns its entry at an index.
/// `has_applied` is what the state's history of terms says about that commit point.
pub(crate) fn compare(
    committed: StoredLogId,
    theirs: CommitPoint,
    read: impl Fn(u64) -> Option<CommitPoint>,
    has_applied: Option<bool>,
) -> Agreement {
    if contradict(committed, theirs.id) {
        return Agreement::Conflict;
    }
    if theirs.id.index > committed.index || spans_repair(committed, theirs.id) {
        return Agreement::Consistent;
    }
    if has_applied == Some(false) {
        return Agreement::Conflict;
    }
    // While a snapshot is installed, the log may still have entries that the snapshot replaces.
    let is_current = read(committed.index).is_some_and(|last| last.id == committed);
    match read(theirs.id.index).filter(|_| is_current) {
        Some(ours) if ours.id == theirs.id && (theirs.at.is_none() || ours.at == theirs.at) => Agreement::Consistent,
        Some(_) => Agreement::Conflict,
        None if theirs.id == committed || has_applied == Some(true) => Agreement::Consistent,
        None => Agreement::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::{Agreement::*, *};

    fn point(term: u64, index: u64, at: Option<u64>) -> CommitPoint {
        CommitPoint { id: StoredLogId { term, index }, at, leader: None, first_write: None }
    }

    /// Compares with a log of the entries 10 to 30, in term 2 up to 19 and then in term 4. Each was proposed at its index.
    fn compared(term: u64, index: u64, at: Option<u64>) -> Agreement {
        let read =
            |index| (10..=30).contains(&index).then(|| point(if index < 20 { 2 } else { 4 }, index, Some(index)));
        compare(StoredLogId { term: 4, index: 30 }, point(term, index, at), read, None)
    }

    #[test]
    fn a_replica_that_is_behind_or_ahead_is_consistent() {
        for (term, index, at) in [(2, 15, Some(15)), (2, 15, None), (4, 30, Some(30)), (4, 31, None), (5, 31, None)] {
            assert_eq!(compared(term, index, at), Consistent, "{term}, {index}");
        }
    }

    #[test]
    fn another_entry_at_a_committed_index_conflicts() {
        for (term, index) in [(5, 30), (5, 3), (3, 30), (3, 99), (2, 25), (3, 15)] {
            assert_eq!(compared(term, index, None), Conflict, "{term}, {index}");
        }
        assert_eq!(compared(4, 25, Some(7_000)), Conflict, "the term was used twice");
    }

    #[test]
    fn a_term_is_reused_if_it_has_two_leaders_or_its_leader_lacks_an_entry() {
        let follower = Leadership { term: 4, leader: 1, end: None };
        let led_by = |term, leader| CommitPoint { leader, ..point(term, 30, None) };
        assert!(follower.is_reuse_of(led_by(4, Some(2))));
        for (term, leader) in [(4, Some(1)), (4, None), (3, Some(2)), (5, Some(2))] {
            assert!(!follower.is_reuse_of(led_by(term, leader)), "{term}, {leader:?}");
        }
        let leader = |end| Leadership { end: Some(end), ..follower };
        assert!(leader(29).is_reuse_of(led_by(4, Some(1))));
        assert!(!leader(30).is_reuse_of(led_by(4, Some(1))));
        assert!(!leader(29).is_reuse_of(led_by(5, Some(2))), "a deposed leader lacks the entries of later terms");
    }

    #[test]
    fn a_purged_entry_alone_proves_nothing_and_a_repair_may_give_up_entries() {
        assert_eq!(compared(2, 9, None), Unknown);
        assert_eq!(compared(4 + REPAIR_TERM_GAP, 25, None), Consistent);
        let replaced_log = |index| Some(point(1, index, None));
        assert_eq!(compare(StoredLogId { term: 4, index: 30 }, point(2, 15, None), replaced_log, None), Unknown);
    }

    #[test]
    fn the_history_of_terms_decides_about_a_purged_entry_except_across_a_repair() {
        let of = |term, has_applied| compare(StoredLogId { term, index: 30 }, point(2, 9, None), |_| None, has_applied);
        assert_eq!([of(4, Some(true)), of(4, Some(false)), of(4, None)], [Consistent, Conflict, Unknown]);
        assert_eq!(of(4 + REPAIR_TERM_GAP, Some(false)), Consistent);
    }
}
