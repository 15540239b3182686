//! The messages that address several homes on one node at once: the subscribes of a connection, and what its end tells the homes.

use crate::base::limits::SUBJECTS_PER_REQUEST;
use rollcall_presence::{
    Cause, ConnectionRef, NodeInstance, PartitionId, PublicPresence, SessionId, UnixMs, UserId, Viewer, message_codec,
};

/// Subscribes one viewer to users of several partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscribeBatch {
    /// The node that holds the socket.
    pub instance: NodeInstance,
    pub viewer: Viewer,
    pub partitions: Vec<PartitionSubjects>,
}
message_codec!(SubscribeBatch { instance, viewer, partitions });

/// The subjects of one partition in a subscribe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionSubjects {
    pub partition: PartitionId,
    /// The [`PartitionGrants::registration`] that the node got for all of these subjects, if it has watched them ever since.
    pub registration: Option<u64>,
    pub subjects: Vec<KnownSubject>,
}
message_codec!(PartitionSubjects { partition, registration, subjects });

/// A subject, and what the subscribing node has of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownSubject {
    pub user: UserId,
    /// The version of the presence that the node has.
    pub version: Option<u64>,
}
message_codec!(KnownSubject { user, version });

/// The response of one home to a subscribe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionGrants {
    /// The revision of the partition.
    pub revision: u64,
    /// Identifies the leader term whose watch table has the subjects. Only the home interprets it.
    pub registration: Option<u64>,
    /// One for each subject, in request order.
    pub grants: Vec<SubjectGrant>,
}
message_codec!(PartitionGrants { revision, registration, grants });

/// The response of a home about one subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubjectGrant {
    /// Whether the subject allows the viewer.
    pub allowed: bool,
    /// The presence; `None` if it has the version that the request named.
    pub presence: Option<Box<PublicPresence>>,
}
message_codec!(SubjectGrant { allowed, presence });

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
}
message_codec!(enum HomeMessage {
    0 => Touch { user, session, at },
    1 => Disconnect { user, at, cause },
    2 => Unsubscribe { instance, subjects },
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

impl BatchItem for PartitionSubjects {
    fn weight(&self) -> usize {
        self.subjects.len().max(1)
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
