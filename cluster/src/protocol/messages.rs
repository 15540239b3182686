//! The requests and responses that the replicas of a group exchange.

use super::{types::TypeConfig, wire::entry_bytes};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};

/// A request of a group to a peer.
#[derive(Debug)]
pub enum RaftRequest {
    /// Append these entries. Without entries it is a heartbeat.
    Append(AppendEntriesRequest<TypeConfig>),
    /// Vote for the sender.
    Vote(VoteRequest<TypeConfig>),
    /// A pre-vote: would the receiver vote for the sender?
    PreVote(VoteRequest<TypeConfig>),
    /// Take over the leadership.
    TransferLeader(TransferLeaderRequest<TypeConfig>),
}

impl RaftRequest {
    /// The size of its encoded log entries.
    #[must_use]
    pub fn entry_bytes(&self) -> usize {
        match self {
            Self::Append(append) => append.entries.iter().map(entry_bytes).sum(),
            _ => 0,
        }
    }
}

/// The response of a peer.
#[derive(Debug)]
pub enum RaftResponse {
    /// To an append.
    Append(AppendEntriesResponse<TypeConfig>),
    /// To both kinds of vote.
    Vote(VoteResponse<TypeConfig>),
    /// To a transfer.
    TransferLeader(TransferLeaderResponse<TypeConfig>),
    /// To an append that succeeded. The sender promises to vote for no other leader for some time, even if it restarts.
    Promised {
        /// How long it withholds its vote, ms.
        withheld_ms: u32,
    },
}
