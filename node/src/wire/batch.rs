//! The messages that address several homes on one node at once: the subscribes of a connection, and what its end tells the homes.

use super::request::HomeRequest;
use crate::base::limits::SUBJECTS_PER_REQUEST;
use bincode::{Decode, Encode};
use rollcall_presence::{NodeInstance, PartitionId, PublicPresence, UserId, Viewer};

/// Subscribes one viewer to users of several partitions.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SubscribeBatch {
    /// The node that holds the socket.
    pub instance: NodeInstance,
    pub viewer: Viewer,
    pub partitions: Vec<PartitionSubjects>,
}

/// The subjects of one partition in a subscribe.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PartitionSubjects {
    pub partition: PartitionId,
    /// The [`PartitionGrants::registration`] that the node got for all of these subjects, if it has watched them ever since.
    pub registration: Option<u64>,
    pub subjects: Vec<KnownSubject>,
}

/// A subject, and what the subscribing node has of it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KnownSubject {
    pub user: UserId,
    /// The version of the presence that the node has.
    pub version: Option<u64>,
}

/// The response of one home to a subscribe.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PartitionGrants {
    /// The revision of the partition.
    pub revision: u64,
    /// Identifies the leader term whose watch table has the subjects. Only the home interprets it.
    pub registration: Option<u64>,
    /// One for each subject, in request order.
    pub grants: Vec<SubjectGrant>,
}

/// The response of a home about one subject.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SubjectGrant {
    /// Whether the subject allows the viewer.
    pub allowed: bool,
    /// The presence; `None` if it has the version that the request named.
    pub presence: Option<Box<PublicPresence>>,
}

/// A request to the home of a partition that needs no response.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PartitionRequest {
    pub partition: PartitionId,
    pub request: HomeRequest,
}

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

impl BatchItem for PartitionRequest {
    fn weight(&self) -> usize {
        match &self.request {
            HomeRequest::Unsubscribe { subjects, .. } => subjects.len().max(1),
            _ => 1,
        }
    }
}

/// Whether one batch may hold all of `items`.
pub(super) fn fits(items: &[impl BatchItem]) -> bool {
    items.iter().map(BatchItem::weight).sum::<usize>() <= SUBJECTS_PER_REQUEST
}
