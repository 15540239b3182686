//! Binary forms of the requests between groups. They are this crate's own, so that nodes with different versions of
//! openraft understand each other.
//!
//! Each can gain a field, and tests pin their bytes. Log entries have the same form as on disk.

use super::interface::{GroupSnapshot, GroupSnapshotResponse, LeaderVote};
use crate::{
    protocol::{
        messages::{AppendResponse, RaftRequest, RaftResponse, SyncPosition},
        types::{RaftEntry, SnapshotMeta, TypeConfig},
        wire::{StoredLogId, StoredMembers, StoredVote, decode_entry, encode_entry},
    },
    state::stream::SnapshotStream,
};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use rollcall_presence::{
    PartitionId,
    codec::{self, CodecError},
    message_codec,
};

struct WireVoteRequest {
    vote: StoredVote,
    last: Option<StoredLogId>,
    transfer: bool,
}
message_codec!(WireVoteRequest { vote, last, transfer });

impl From<VoteRequest<TypeConfig>> for WireVoteRequest {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        let (vote, last) = (request.vote.into(), request.last_log_id.map(Into::into));
        Self { vote, last, transfer: request.leadership_transfer_from.is_some() }
    }
}

impl From<WireVoteRequest> for VoteRequest<TypeConfig> {
    fn from(form: WireVoteRequest) -> Self {
        // Only the leader's term is known here. The voter knows who led in it: `transferring_leader`.
        let leader = StoredVote { term: form.vote.term.saturating_sub(1), node: 0, committed: true };
        let leadership_transfer_from = form.transfer.then(|| leader.into());
        Self { vote: form.vote.into(), last_log_id: form.last.map(Into::into), leadership_transfer_from }
    }
}

enum WireRequest {
    Append { vote: StoredVote, prev: Option<StoredLogId>, commit: Option<StoredLogId>, entries: Vec<Vec<u8>> },
    Vote(WireVoteRequest),
    PreVote(WireVoteRequest),
    TransferLeader { from: StoredVote, to: u64, last: Option<StoredLogId> },
}
message_codec!(enum WireRequest {
    0 => Append { vote, prev, commit, entries },
    1 => Vote(request),
    2 => PreVote(request),
    3 => TransferLeader { from, to, last },
});

enum WireLaneRequest {
    Group(PartitionId, Option<SyncPosition>, WireRequest),
    Control(Vec<u8>),
}
message_codec!(enum WireLaneRequest {
    0 => Group(partition, position, request),
    1 => Control(request),
});

#[derive(Debug)]
pub(crate) enum RaftLaneRequest {
    Group(PartitionId, RaftRequest),
    Control(Vec<u8>),
}

impl RaftLaneRequest {
    #[must_use]
    pub(crate) fn encoded(self) -> Vec<u8> {
        codec::encode(&match self {
            Self::Control(request) => WireLaneRequest::Control(request),
            Self::Group(partition, request) => {
                let (position, request) = request.split();
                WireLaneRequest::Group(partition, position, request.into())
            }
        })
    }

    /// Decodes a request.
    ///
    /// # Errors
    /// When the bytes are not a valid request.
    pub(crate) fn decoded(bytes: &[u8]) -> Result<Self, CodecError> {
        Ok(match codec::decode(bytes)? {
            WireLaneRequest::Control(request) => Self::Control(request),
            WireLaneRequest::Group(partition, position, form) => Self::Group(partition, form.request()?.at(position)),
        })
    }
}

impl From<RaftRequest> for WireRequest {
    fn from(request: RaftRequest) -> Self {
        match request {
            RaftRequest::Append(request) => Self::Append {
                vote: request.vote.into(),
                prev: request.prev_log_id.map(Into::into),
                commit: request.leader_commit.map(Into::into),
                entries: request.entries.iter().map(encode_entry).collect(),
            },
            RaftRequest::At(_, request) => (*request).into(),
            RaftRequest::Vote(request) => Self::Vote(request.into()),
            RaftRequest::PreVote(request) => Self::PreVote(request.into()),
            RaftRequest::TransferLeader(request) => Self::TransferLeader {
                from: (*request.from_leader()).into(),
                to: *request.to_node_id(),
                last: request.last_log_id().copied().map(Into::into),
            },
        }
    }
}

impl WireRequest {
    fn request(self) -> Result<RaftRequest, CodecError> {
        Ok(match self {
            Self::Append { vote, prev, commit, entries } => {
                let entries: Result<Vec<RaftEntry>, _> = entries.iter().map(|entry| decode_entry(entry)).collect();
                RaftRequest::Append(AppendEntriesRequest {
                    vote: vote.into(),
                    prev_log_id: prev.map(Into::into),
                    entries: entries?,
                    leader_commit: commit.map(Into::into),
                })
            }
            Self::Vote(form) => RaftRequest::Vote(form.into()),
            Self::PreVote(form) => RaftRequest::PreVote(form.into()),
            Self::TransferLeader { from, to, last } => {
                RaftRequest::TransferLeader(TransferLeaderRequest::new(from.into(), to, last.map(Into::into)))
            }
        })
    }
}

enum WireResponse {
    Appended,
    AppendedUpTo(Option<StoredLogId>),
    Conflict,
    HigherVote(StoredVote),
    Vote { vote: StoredVote, granted: bool, last: Option<StoredLogId> },
    TransferAccepted,
    VoteChanged { expected: StoredVote, actual: StoredVote },
    LogNotFlushed { expected: Option<StoredLogId>, actual: Option<StoredLogId> },
    Promised { withheld_ms: u32 },
}
message_codec!(enum WireResponse {
    0 => Appended,
    1 => AppendedUpTo(last),
    2 => Conflict,
    3 => HigherVote(vote),
    4 => Vote { vote, granted, last },
    5 => TransferAccepted,
    6 => VoteChanged { expected, actual },
    7 => LogNotFlushed { expected, actual },
    8 => Promised { withheld_ms },
});

/// Encodes a response on the Raft lane.
#[must_use]
pub(crate) fn encode_response(response: RaftResponse) -> Vec<u8> {
    let (position, response) = response.split();
    codec::encode(&(position, wire_response(response)))
}

fn wire_response(response: RaftResponse) -> WireResponse {
    match response {
        RaftResponse::At(_, response) => wire_response(*response),
        RaftResponse::Append(AppendResponse::Success) => WireResponse::Appended,
        RaftResponse::Append(AppendResponse::PartialSuccess(last)) => WireResponse::AppendedUpTo(last.map(Into::into)),
        RaftResponse::Append(AppendResponse::Conflict) => WireResponse::Conflict,
        RaftResponse::Append(AppendResponse::HigherVote(vote)) => WireResponse::HigherVote(vote.into()),
        RaftResponse::Vote(response) => WireResponse::Vote {
            vote: response.vote.into(),
            granted: response.vote_granted,
            last: response.last_log_id.map(Into::into),
        },
        RaftResponse::Promised { withheld_ms } => WireResponse::Promised { withheld_ms },
        RaftResponse::TransferLeader(Ok(())) => WireResponse::TransferAccepted,
        RaftResponse::TransferLeader(Err(TransferLeaderError::VoteChanged { expected, actual })) => {
            WireResponse::VoteChanged { expected: expected.into(), actual: actual.into() }
        }
        RaftResponse::TransferLeader(Err(TransferLeaderError::LogNotFlushed { expected, actual })) => {
            WireResponse::LogNotFlushed { expected: expected.map(Into::into), actual: actual.map(Into::into) }
        }
    }
}

/// Decodes the response of a group.
///
/// # Errors
/// When the bytes are not a valid response.
pub(crate) fn decode_response(bytes: &[u8]) -> Result<RaftResponse, CodecError> {
    let (position, response) = codec::decode(bytes)?;
    let response = match response {
        WireResponse::Appended => RaftResponse::Append(AppendResponse::Success),
        WireResponse::AppendedUpTo(last) => RaftResponse::Append(AppendResponse::PartialSuccess(last.map(Into::into))),
        WireResponse::Conflict => RaftResponse::Append(AppendResponse::Conflict),
        WireResponse::HigherVote(vote) => RaftResponse::Append(AppendResponse::HigherVote(vote.into())),
        WireResponse::Vote { vote, granted, last } => RaftResponse::Vote(VoteResponse {
            vote: vote.into(),
            vote_granted: granted,
            last_log_id: last.map(Into::into),
        }),
        WireResponse::Promised { withheld_ms } => RaftResponse::Promised { withheld_ms },
        WireResponse::TransferAccepted => RaftResponse::TransferLeader(Ok(())),
        WireResponse::VoteChanged { expected, actual } => {
            RaftResponse::TransferLeader(Err(TransferLeaderError::VoteChanged {
                expected: expected.into(),
                actual: actual.into(),
            }))
        }
        WireResponse::LogNotFlushed { expected, actual } => {
            RaftResponse::TransferLeader(Err(TransferLeaderError::LogNotFlushed {
                expected: expected.map(Into::into),
                actual: actual.map(Into::into),
            }))
        }
    };
    Ok(response.at(position))
}

struct WireSnapshotHeader {
    partition: PartitionId,
    vote: StoredVote,
    last: Option<StoredLogId>,
    members: StoredMembers,
}
message_codec!(WireSnapshotHeader { partition, vote, last, members });

struct WireSnapshotResponse {
    vote: StoredVote,
}
message_codec!(WireSnapshotResponse { vote });

/// The description of a snapshot: its group, its leader and its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SnapshotDescriptor {
    /// The group.
    pub(crate) partition: PartitionId,
    pub(crate) vote: LeaderVote,
    /// The last entry and the members that it contains.
    pub(crate) meta: SnapshotMeta,
}

impl SnapshotDescriptor {
    #[must_use]
    pub(crate) fn encoded(&self) -> Vec<u8> {
        codec::encode(&WireSnapshotHeader {
            partition: self.partition,
            vote: self.vote.into(),
            last: self.meta.last_log_id.map(Into::into),
            members: StoredMembers::from(&self.meta.last_membership),
        })
    }

    /// Decodes a description.
    ///
    /// # Errors
    /// When the bytes are not a valid header.
    pub(crate) fn decoded(bytes: &[u8]) -> Result<Self, CodecError> {
        let WireSnapshotHeader { partition, vote, last, members } = codec::decode(bytes)?;
        let meta = SnapshotMeta { last_log_id: last.map(Into::into), last_membership: members.to_raft() };
        Ok(Self { partition, vote: vote.into(), meta })
    }

    /// The snapshot with this description, whose chunks come from `stream`.
    #[must_use]
    pub(crate) fn with_stream(self, stream: SnapshotStream) -> GroupSnapshot {
        GroupSnapshot { meta: self.meta, snapshot: stream }
    }
}

#[must_use]
pub(crate) fn encode_snapshot_response(response: &GroupSnapshotResponse) -> Vec<u8> {
    codec::encode(&WireSnapshotResponse { vote: response.vote.into() })
}

/// Decodes the response to a snapshot.
///
/// # Errors
/// When the bytes are not a valid response.
pub(crate) fn decode_snapshot_response(bytes: &[u8]) -> Result<GroupSnapshotResponse, CodecError> {
    codec::decode(bytes).map(|WireSnapshotResponse { vote }| SnapshotResponse::new(vote.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::types::{GroupMember, LogId, Membership, StoredMembership, Vote};
    use openraft::{EntryPayload, entry::RaftEntry as _};
    use rollcall_presence::NodeName;
    use std::collections::{BTreeMap, BTreeSet};

    fn id(term: u64, index: u64) -> LogId {
        StoredLogId { term, index }.into()
    }

    fn append() -> RaftRequest {
        RaftRequest::Append(AppendEntriesRequest {
            vote: Vote::new_committed(2, 7),
            prev_log_id: Some(id(2, 3)),
            entries: vec![RaftEntry::new(id(2, 4), EntryPayload::Blank)],
            leader_commit: None,
        })
    }

    fn vote() -> VoteRequest<TypeConfig> {
        let leadership_transfer_from = Some(Vote::new_committed(2, 8));
        VoteRequest { vote: Vote::new(3, 7), last_log_id: Some(id(2, 4)), leadership_transfer_from }
    }

    fn asked(request: RaftRequest) -> Vec<u8> {
        RaftLaneRequest::Group(PartitionId(5), request).encoded()
    }

    #[test]
    fn request_encodings_are_pinned() {
        let transfer = TransferLeaderRequest::new(Vote::new_committed(2, 7), 8, Some(id(2, 4)));
        for (request, bytes) in [
            (asked(append()), &[0, 5, 0, 0, 2, 7, 1, 1, 2, 3, 0, 1, 3, 2, 4, 0, 0, 0][..]),
            (asked(RaftRequest::Vote(vote())), &[0, 5, 0, 1, 3, 7, 0, 1, 2, 4, 1, 0, 0, 0]),
            (asked(RaftRequest::PreVote(vote())), &[0, 5, 0, 2, 3, 7, 0, 1, 2, 4, 1, 0, 0, 0]),
            (asked(RaftRequest::TransferLeader(transfer)), &[0, 5, 0, 3, 2, 7, 1, 8, 1, 2, 4, 0, 0]),
            (RaftLaneRequest::Control(b"x".to_vec()).encoded(), &[1, 1, b'x', 0]),
        ] {
            assert_eq!(request, bytes);
            assert_eq!(RaftLaneRequest::decoded(bytes).unwrap().encoded(), bytes, "reading loses nothing");
        }
    }

    #[test]
    fn response_encodings_are_pinned() {
        let (one, other) = (Vote::new_committed(2, 7), Vote::new(3, 8));
        let changed = TransferLeaderError::VoteChanged { expected: one, actual: other };
        let unflushed = TransferLeaderError::LogNotFlushed { expected: Some(id(2, 4)), actual: None };
        for (response, bytes) in [
            (RaftResponse::Append(AppendResponse::Success), &[0, 0, 0][..]),
            (RaftResponse::Append(AppendResponse::PartialSuccess(Some(id(2, 4)))), &[0, 1, 1, 2, 4, 0]),
            (RaftResponse::Append(AppendResponse::Conflict), &[0, 2, 0]),
            (RaftResponse::Append(AppendResponse::HigherVote(one)), &[0, 3, 2, 7, 1, 0]),
            (RaftResponse::Vote(VoteResponse::new(other, Some(id(2, 4)), true)), &[0, 4, 3, 8, 0, 1, 1, 2, 4, 0]),
            (RaftResponse::TransferLeader(Ok(())), &[0, 5, 0]),
            (RaftResponse::TransferLeader(Ok(())).at(Some(SyncPosition { run: 3, batch: 4 })), &[1, 3, 4, 5, 0]),
            (RaftResponse::TransferLeader(Err(changed)), &[0, 6, 2, 7, 1, 3, 8, 0, 0]),
            (RaftResponse::TransferLeader(Err(unflushed)), &[0, 7, 1, 2, 4, 0, 0]),
            (RaftResponse::Promised { withheld_ms: 1_200 }, &[0, 8, 251, 176, 4, 0]),
        ] {
            assert_eq!(encode_response(response), bytes);
            assert_eq!(encode_response(decode_response(bytes).unwrap()), bytes, "reading loses nothing");
        }
        let answer = SnapshotResponse::new(one);
        assert_eq!(encode_snapshot_response(&answer), [2, 7, 1, 0]);
        assert_eq!(decode_snapshot_response(&[2, 7, 1, 0]).unwrap(), answer);
    }

    #[test]
    fn the_header_of_a_snapshot_is_pinned() {
        let nodes = BTreeMap::from([(7, GroupMember { name: NodeName::new("n1").unwrap() })]);
        let members = Membership::new(vec![BTreeSet::from([7])], nodes).unwrap();
        let meta = SnapshotMeta {
            last_log_id: Some(id(2, 4)),
            last_membership: StoredMembership::new(Some(id(0, 0)), members),
        };
        let header = SnapshotDescriptor { partition: PartitionId(5), vote: Vote::new_committed(2, 7), meta };
        let bytes = header.encoded();
        assert_eq!(bytes, [5, 2, 7, 1, 1, 2, 4, 1, 0, 0, 1, 1, 7, 1, 7, 2, b'n', b'1', 0]);
        assert_eq!(SnapshotDescriptor::decoded(&bytes).unwrap(), header);
    }

    #[test]
    fn malformed_bytes_are_rejected() {
        let whole = asked(append());
        for len in 0..whole.len() {
            assert!(RaftLaneRequest::decoded(&whole[..len]).is_err(), "{len}");
        }
        let mut longer = whole.clone();
        longer.push(0);
        assert!(RaftLaneRequest::decoded(&longer).is_err(), "what is left over is noticed");
        // This claims to have 2^64 - 1 entries.
        let claim = [&[0, 5, 0, 0, 2, 7, 1, 0, 0, 253][..], &[255; 8]].concat();
        assert!(RaftLaneRequest::decoded(&claim).is_err());
        assert!(
            decode_response(&[9]).is_err()
                && decode_snapshot_response(&[]).is_err()
                && SnapshotDescriptor::decoded(&[1]).is_err()
        );
    }
}
