//! The messages between nodes that need no reply. They arrive in order, and are lost while there is no link.

use super::{
    announcement::HeldSession,
    batch::{self, PartitionMessage},
    leader_term::LeaderTerm,
    peer::decode_within,
    update::UpdateBatch,
};
use bincode::{Decode, Encode};
use rollcall_presence::{PartitionId, RoomId, SessionId, UnixMs, UserId, codec, message_codec};

/// When a session was last seen. Nodes also store this, so its bytes must never change.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SessionSeen {
    pub user: UserId,
    pub session: SessionId,
    /// When it was seen, by the wall clock.
    pub at: UnixMs,
    /// In a leadership transfer, how long ago that was, ms, for use in deadlines. Otherwise how much longer the partition was alive after
    /// that.
    pub ago_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerMessage {
    /// For the homes of several partitions, in order.
    ToHomes(Vec<PartitionMessage>),
    /// From a home to a node that holds sockets.
    UpdateBatch(UpdateBatch),
    /// The sender is now the home of a partition.
    TermStarted {
        partition: PartitionId,
        /// The home.
        leader_term: LeaderTerm,
    },
    /// From a home to its replicas: when sessions were last seen.
    LastSeen { partition: PartitionId, last_seen: Vec<SessionSeen> },
    /// To the home of a partition, for its log: a request that it did not serve.
    Failed {
        partition: PartitionId,
        /// The id that the client got.
        request_id: String,
        /// The code of the problem that the client got.
        code: String,
    },
    /// A resumed session has joined or left a room on the sender, so the member of an older connection is obsolete.
    SessionMoved {
        room: RoomId,
        /// The session, with the attachment that the sender holds.
        session: HeldSession,
    },
    /// The sender leads a partition without a read lease. It may have been deposed, so this must not affect routing.
    LeaseLapsed(PartitionId),
    /// During an overload, the sessions that wait for a resume at the sender's homes have reached a new low.
    StormProgress,
    /// The mailbox has changed for which the request with this ticket waits.
    WakePoll(u64),
}
message_codec!(enum PeerMessage {
    0 => ToHomes(messages),
    1 => UpdateBatch(batch),
    2 => TermStarted { partition, leader_term },
    3 => LastSeen { partition, last_seen },
    4 => Failed { partition, request_id, code },
    5 => SessionMoved { room, session },
    6 => LeaseLapsed(partition),
    7 => StormProgress,
    8 => WakePoll(ticket),
});

#[must_use]
pub fn encode_message(message: &PeerMessage) -> Vec<u8> {
    codec::encode(message)
}

/// `None` if the bytes are malformed, or a batch is too large.
#[must_use]
pub fn decode_message(bytes: &[u8]) -> Option<PeerMessage> {
    decode_within(bytes, |message| !matches!(message, PeerMessage::ToHomes(messages) if !batch::fits(messages)))
}
