//! The steps in which a node announces its connections and subscriptions to a home, and the replies to them.

use super::{
    announcement::{ConnectionCorrection, ConnectionEntry},
    digest::HomeDigest,
    leader_term::LeaderTerm,
    subscription::{Answers, Question},
};
use rollcall_presence::message_codec;

/// One announcement of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnnouncementId {
    /// The home.
    pub leader_term: LeaderTerm,
    /// Counts the node's announcements in that term, so that a step that comes late is rejected.
    pub sequence: u64,
}
message_codec!(AnnouncementId { leader_term, sequence });

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnnouncementStep {
    /// The announcement begins. The node reads its state only after the response.
    Begin,
    /// A page of connections.
    Connections(AnnouncementId, Vec<ConnectionEntry>),
    /// A page of watched users.
    Subjects(AnnouncementId, Vec<Question>),
    /// The announcement is complete, except for connections from this number on.
    End(AnnouncementId, u64),
    /// Between announcements: what the home knows of the node.
    Digest,
}
message_codec!(enum AnnouncementStep {
    0 => Begin,
    1 => Connections(id, entries),
    2 => Subjects(id, questions),
    3 => End(id, below),
    4 => Digest,
});

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnnouncementReply {
    /// To `Begin`.
    Begun {
        id: AnnouncementId,
        /// The number of the last batch sent to the node.
        number: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// To `Connections`.
    Corrected {
        corrections: Vec<ConnectionCorrection>,
        stale: bool,
    },
    /// To `Subjects`.
    Answered(Answers),
    /// To `End`.
    Ended,
    Digest(Box<HomeDigest>),
}
message_codec!(enum AnnouncementReply {
    0 => Begun { id, number, stale },
    1 => Corrected { corrections, stale },
    2 => Answered(answers),
    3 => Ended,
    4 => Digest(digest),
});
