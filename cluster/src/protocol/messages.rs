//! The requests and responses that the replicas of a group exchange.

use super::{
    types::{LogId, TypeConfig, Vote},
    wire::entry_bytes,
};
use bincode::{Decode, Encode};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};

/// How far a node has synced its Raft logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SyncPosition {
    /// Identifies one start of its data directory.
    pub run: u64,
    /// A batch that is durable, and is not before the last one that changed a log.
    pub batch: u64,
}

/// A request of a group to a peer.
#[derive(Debug)]
pub enum RaftRequest {
    /// Append these entries. Without entries it is a heartbeat.
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<TypeConfig>),
    /// A pre-vote: would the receiver vote for the sender?
    PreVote(VoteRequest<TypeConfig>),
    /// Take over the leadership.
    TransferLeader(TransferLeaderRequest<TypeConfig>),
    /// One of the above, with its sender's position.
    At(SyncPosition, Box<Self>),
}

impl RaftRequest {
    /// The size of its encoded log entries.
    pub fn entry_bytes(&self) -> usize {
        match self {
            Self::Append(append) => append.entries.iter().map(entry_bytes).sum(),
            Self::At(_, request) => request.entry_bytes(),
            _ => 0,
        }
    }

    /// Adds the sender's position, if there is one.
    #[must_use]
    pub fn at(self, position: Option<SyncPosition>) -> Self {
        match position {
            Some(position) => Self::At(position, Box::new(self)),
            None => self,
        }
    }

    /// Separates the sender's position from the request.
    #[must_use]
    pub fn split(self) -> (Option<SyncPosition>, Self) {
        match self {
            Self::At(position, request) => (Some(position), *request),
            request => (None, request),
        }
    }
}

/// A follower's response to an append. Unlike openraft's, it does not repeat what the leader knows from its request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendResponse {
    /// The follower has all of the entries.
    Success,
    /// It has them up to this one.
    PartialSuccess(Option<LogId>),
    /// It lacks the entry before them.
    Conflict,
    /// It has this vote, which is above the sender's.
    HigherVote(Vote),
}

impl AppendResponse {
    pub(crate) fn is_success(&self) -> bool {
        *self == Self::Success
    }

    /// openraft's form, for an append of the entries after `before` up to `last`. `None` if it cannot be the response to that.
    pub(crate) fn into_result(self, before: Option<LogId>, last: Option<LogId>) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            Self::Success => Ok(last),
            Self::PartialSuccess(upto) => Ok(upto),
            Self::Conflict => Err(AppendError::Conflict { log_id: before?, hint: None }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

impl From<AppendResult<TypeConfig>> for AppendResponse {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

#[derive(Debug)]
pub enum RaftResponse {
    Append(AppendResponse),
    /// To both kinds of vote.
    Vote(VoteResponse<TypeConfig>),
    TransferLeader(TransferLeaderResponse<TypeConfig>),
    /// To an append that succeeded. The sender promises to vote for no other leader for some time, even if it restarts.
    Promised {
        /// How long it withholds its vote, ms.
        withheld_ms: u32,
    },
    /// One of the above, with its sender's position.
    At(SyncPosition, Box<Self>),
}

impl RaftResponse {
    /// Adds the sender's position, if there is one.
    #[must_use]
    pub fn at(self, position: Option<SyncPosition>) -> Self {
        match position {
            Some(position) => Self::At(position, Box::new(self)),
            None => self,
        }
    }

    /// Separates the sender's position from the response.
    #[must_use]
    pub fn split(self) -> (Option<SyncPosition>, Self) {
        match self {
            Self::At(position, response) => (Some(position), *response),
            response => (None, response),
        }
    }
}
