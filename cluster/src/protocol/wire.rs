//! Binary forms of openraft's types. They are this crate's own, so a new version of openraft does not change the bytes
//! on disk.
//!
//! The order of the variants gives the enum tags, and a test pins their bytes. It relies on the codec of `presence`.

use super::{
    envelope::{self, ContentKind},
    types::{CommittedLeader, GroupMember, LogId, Membership, Proposal, RaftEntry, StoredMembership, Vote},
};
use bincode::{Decode, Encode, enc::write::SizeWriter};
use openraft::{EntryPayload, entry::RaftEntry as _};
use rollcall_presence::{Entry, NodeName, PlacementCommand, TimedEntry, codec};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The position of an entry in a log, as stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct StoredLogId {
    /// The term it was proposed in.
    pub term: u64,
    pub index: u64,
}

impl StoredLogId {
    /// Where a log ends that ended at `last`, and now continues after this entry, which was purged or came with a snapshot.
    ///
    /// Only the indexes count. Ids are ordered by their terms first, but a snapshot also replaces a shorter, uncommitted tail of a
    /// later term.
    #[must_use]
    pub(crate) fn or_later(self, last: Option<Self>) -> Self {
        last.filter(|last| last.index > self.index).unwrap_or(self)
    }
}

impl From<LogId> for StoredLogId {
    fn from(id: LogId) -> Self {
        Self { term: id.leader_id.term, index: id.index }
    }
}

impl From<StoredLogId> for LogId {
    fn from(id: StoredLogId) -> Self {
        LogId::new(CommittedLeader { term: id.term }, id.index)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct StoredVote {
    pub term: u64,
    /// The node that was voted for.
    pub node: u64,
    /// Whether a quorum voted for it.
    pub committed: bool,
}

impl From<Vote> for StoredVote {
    fn from(vote: Vote) -> Self {
        Self { term: vote.leader_id.term, node: vote.leader_id.voted_for, committed: vote.committed }
    }
}

impl From<StoredVote> for Vote {
    fn from(vote: StoredVote) -> Self {
        if vote.committed { Vote::new_committed(vote.term, vote.node) } else { Vote::new(vote.term, vote.node) }
    }
}

/// The membership of a group, as stored.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct StoredMembers {
    /// The entry that set it.
    pub log_id: Option<StoredLogId>,
    /// Sets of voters, each of which must agree. There are two while the voters change.
    pub voters: Vec<BTreeSet<u64>>,
    /// All members, including learners.
    pub nodes: BTreeMap<u64, NodeName>,
}

impl StoredMembers {
    fn of(log_id: Option<LogId>, membership: &Membership) -> Self {
        Self {
            log_id: log_id.map(Into::into),
            voters: membership.get_joint_config().clone(),
            nodes: membership.nodes().map(|(id, member)| (*id, member.name.clone())).collect(),
        }
    }

    fn membership(&self) -> Option<Membership> {
        let nodes: BTreeMap<u64, GroupMember> =
            self.nodes.iter().map(|(id, name)| (*id, GroupMember { name: name.clone() })).collect();
        Membership::new(self.voters.clone(), nodes).ok()
    }
}

impl From<&StoredMembership> for StoredMembers {
    fn from(stored: &StoredMembership) -> Self {
        Self::of(*stored.log_id(), stored.membership())
    }
}

impl StoredMembers {
    /// The membership in openraft's form. A membership that breaks openraft's rules becomes an empty one.
    #[must_use]
    pub(crate) fn to_raft(&self) -> StoredMembership {
        StoredMembership::new(self.log_id.map(Into::into), self.membership().unwrap_or_default())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
enum StoredPayload {
    Blank,
    Commands(Arc<Entry>),
    Members(StoredMembers),
    Placement(Arc<PlacementCommand>),
    RaiseVersions(u64),
    Timed(Arc<TimedEntry>),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct StoredEntry {
    id: StoredLogId,
    payload: StoredPayload,
}

#[must_use]
pub(crate) fn encode_entry(entry: &RaftEntry) -> Vec<u8> {
    codec::encode(&stored(entry))
}

/// The size of an encoded entry.
#[must_use]
pub(crate) fn entry_bytes(entry: &RaftEntry) -> usize {
    let mut size = SizeWriter::default();
    let _ = bincode::encode_into_writer(stored(entry), &mut size, bincode::config::standard()); // counting cannot fail
    size.bytes_written
}

/// An entry in its envelope, as the log keeps it.
#[must_use]
pub(crate) fn seal_entry(entry: &RaftEntry) -> Vec<u8> {
    envelope::seal_value(ContentKind::LogEntry, &stored(entry))
}

/// Opens and decodes an entry.
///
/// # Errors
/// With the reason, when the bytes are not an entry.
pub(crate) fn open_entry(sealed: &[u8]) -> Result<RaftEntry, String> {
    let payload = envelope::open(ContentKind::LogEntry, sealed).map_err(|e| e.to_string())?;
    decode_entry(payload).map_err(|e| e.to_string())
}

fn stored(entry: &RaftEntry) -> StoredEntry {
    let payload = match &entry.payload {
        EntryPayload::Blank => StoredPayload::Blank,
        EntryPayload::Normal(Proposal::Presence(entry)) => StoredPayload::Commands(Arc::clone(entry)),
        EntryPayload::Normal(Proposal::Placement(command)) => StoredPayload::Placement(Arc::clone(command)),
        EntryPayload::Normal(Proposal::RaiseVersions(revision)) => StoredPayload::RaiseVersions(*revision),
        EntryPayload::Normal(Proposal::Timed(entry)) => StoredPayload::Timed(Arc::clone(entry)),
        EntryPayload::Membership(membership) => StoredPayload::Members(StoredMembers::of(None, membership)),
    };
    StoredEntry { id: entry.log_id.into(), payload }
}

/// Decodes an entry.
///
/// # Errors
/// When the bytes are not one.
pub(crate) fn decode_entry(bytes: &[u8]) -> Result<RaftEntry, codec::CodecError> {
    let stored: StoredEntry = codec::decode(bytes)?;
    let payload = match stored.payload {
        StoredPayload::Blank => EntryPayload::Blank,
        StoredPayload::Commands(entry) => EntryPayload::Normal(Proposal::Presence(entry)),
        StoredPayload::Placement(command) => EntryPayload::Normal(Proposal::Placement(command)),
        StoredPayload::RaiseVersions(revision) => EntryPayload::Normal(Proposal::RaiseVersions(revision)),
        StoredPayload::Timed(entry) => EntryPayload::Normal(Proposal::Timed(entry)),
        StoredPayload::Members(members) => {
            EntryPayload::Membership(members.membership().ok_or(codec::CodecError::Malformed)?)
        }
    };
    Ok(RaftEntry::new(stored.id.into(), payload))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::{Command, Correction, Intent, Policy, UserId};

    fn log_id(term: u64, index: u64) -> LogId {
        StoredLogId { term, index }.into()
    }

    #[test]
    fn entries_on_disk_are_pinned() {
        let blank = RaftEntry::new(log_id(2, 300), EntryPayload::Blank);
        assert_eq!(encode_entry(&blank), [2, 251, 44, 1, 0]);
        let nodes = BTreeMap::from([(7, GroupMember { name: NodeName::new("n1").unwrap() })]);
        let members = Membership::new(vec![BTreeSet::from([7])], nodes).unwrap();
        let members = RaftEntry::new(log_id(0, 0), EntryPayload::Membership(members));
        assert_eq!(encode_entry(&members), [0, 0, 2, 0, 1, 1, 7, 1, 7, 2, b'n', b'1']);
        let command =
            Command { user: UserId::new("al").unwrap(), term: 2, at: 5, key: None, intent: Intent::ClearStatus };
        let entry = Entry {
            protocol_version: 1,
            policy: Policy::default().for_protocol_version(1),
            correction: Correction::None,
            commands: vec![command],
        };
        let normal = RaftEntry::new(log_id(2, 1), EntryPayload::Normal(Proposal::Presence(Arc::new(entry))));
        assert_eq!(encode_entry(&normal)[..3], [2, 1, 1]);
        let drain = PlacementCommand::Drain { name: NodeName::new("n1").unwrap() };
        let placement = RaftEntry::new(log_id(2, 9), EntryPayload::Normal(Proposal::Placement(Arc::new(drain))));
        assert_eq!(encode_entry(&placement), [2, 9, 3, 4, 2, b'n', b'1']);
        let raise = RaftEntry::new(log_id(2, 9), EntryPayload::Normal(Proposal::RaiseVersions(7)));
        assert_eq!(encode_entry(&raise), [2, 9, 4, 7]);
        for entry in [blank, members, normal, placement, raise] {
            assert_eq!(decode_entry(&encode_entry(&entry)).unwrap(), entry);
        }
    }

    #[test]
    fn a_placement_command_keeps_its_bytes_with_and_without_a_time() {
        let drain = PlacementCommand::Drain { name: NodeName::new("n1").unwrap() };
        let encoded = |proposal| {
            let entry = RaftEntry::new(log_id(2, 9), EntryPayload::Normal(proposal));
            assert_eq!(decode_entry(&encode_entry(&entry)).unwrap(), entry);
            encode_entry(&entry)
        };
        assert_eq!(encoded(drain.clone().into()), [2, 9, 3, 4, 2, b'n', b'1']);
        assert_eq!(encoded(Proposal::for_placement(drain, 7)), [2, 9, 5, 7, 0, 4, 2, b'n', b'1']);
    }

    #[test]
    fn votes_survive_the_round_trip() {
        for vote in [Vote::new(3, 9), Vote::new_committed(4, 1)] {
            assert_eq!(Vote::from(StoredVote::from(vote)), vote);
        }
    }
}
