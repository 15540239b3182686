//! The steps in which a node announces its connections and watches to a home, and the replies to them.

use super::{
    announcement::{AnnouncementPage, Corrections},
    leader_term::LeaderTerm,
    resume::{HomeDigest, PageChanges, ResumePage},
};
use rollcall_presence::message_codec;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnnouncementStep {
    /// The announcement begins. The node reads its state only after the response.
    Begin,
    /// One page of it.
    Page(LeaderTerm, AnnouncementPage),
    /// The announcement is complete, except for connections from this number on.
    End(LeaderTerm, u64),
    /// One page of a resumed announcement.
    Resume(LeaderTerm, ResumePage),
    /// Between announcements: what the home knows of the node.
    Digest,
}
message_codec!(enum AnnouncementStep {
    0 => Begin,
    1 => Page(leader_term, page),
    2 => End(leader_term, below),
    3 => Resume(leader_term, page),
    4 => Digest,
});

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnnouncementReply {
    /// To `Begin`.
    Begun {
        /// The home.
        leader_term: LeaderTerm,
        /// The number of the last batch sent to the node.
        number: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// To `Page`.
    Corrected(Corrections),
    /// To `End`.
    Ended,
    /// To `Resume`; `None` if the home cannot resume from that point.
    Resumed(Option<PageChanges>),
    Digest(Box<HomeDigest>),
}
message_codec!(enum AnnouncementReply {
    0 => Begun { leader_term, number, stale },
    1 => Corrected(corrections),
    2 => Ended,
    3 => Resumed(changes),
    4 => Digest(digest),
});
