//! The messages that address several homes on one node at once: the subscribes of a connection, and what its end tells the homes.

use super::subscription::Question;
use crate::base::limits::SUBJECTS_PER_REQUEST;
use rollcall_presence::{
    Cause, ConnectionRef, GroupId, NodeInstance, PartitionId, SessionId, UnixMs, UserId, message_codec,
};

/// The questions of one connection, for several partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscribeBatch {
    /// The node that subscribes.
    pub instance: NodeInstance,
    /// Whose relation to each user is wanted.
    pub viewer: Option<UserId>,
    pub partitions: Vec<PartitionQuestions>,
}
message_codec!(SubscribeBatch { instance, viewer, partitions });

/// The questions for one partition. Without any, only its barrier is wanted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionQuestions {
    pub partition: PartitionId,
    pub questions: Vec<Question>,
}
message_codec!(PartitionQuestions { partition, questions });

/// A message to a home that needs no reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HomeMessage {
    /// A liveness signal of a WebSocket session.
    Touch {
        user: UserId,
        session: SessionId,
        /// When the session was seen.
        at: UnixMs,
    },
    /// A connection is gone. The grace period of its session begins.
    Disconnect {
        user: UserId,
        at: ConnectionRef,
        /// Why it was lost, for the history.
        cause: Option<Cause>,
    },
    /// This node no longer watches the subjects.
    Unsubscribe { instance: NodeInstance, subjects: Vec<UserId> },
    /// This node no longer follows the group.
    UnsubscribeGroup { instance: NodeInstance, group: GroupId },
}
message_codec!(enum HomeMessage {
    0 => Touch { user, session, at },
    1 => Disconnect { user, at, cause },
    2 => Unsubscribe { instance, subjects },
    3 => UnsubscribeGroup { instance, group },
});

/// A message to the home of this partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionMessage {
    pub partition: PartitionId,
    pub message: HomeMessage,
}
message_codec!(PartitionMessage { partition, message });

/// An item of a batch. The weights of all items of a batch add up to at most [`SUBJECTS_PER_REQUEST`].
pub(crate) trait BatchItem {
    /// The number of its subjects, and at least 1.
    fn weight(&self) -> usize;
}

impl BatchItem for PartitionQuestions {
    fn weight(&self) -> usize {
        self.questions.len().max(1)
    }
}

impl BatchItem for SubscribeBatch {
    fn weight(&self) -> usize {
        self.partitions.iter().map(BatchItem::weight).sum::<usize>().max(1)
    }
}

impl BatchItem for PartitionMessage {
    fn weight(&self) -> usize {
        match &self.message {
            HomeMessage::Unsubscribe { subjects, .. } => subjects.len().max(1),
            _ => 1,
        }
    }
}

/// Whether one batch may hold all of `items`.
pub(crate) fn fits(items: &[impl BatchItem]) -> bool {
    items.iter().map(BatchItem::weight).sum::<usize>() <= SUBJECTS_PER_REQUEST
}
