//! What a room's home has to learn from this node.

use super::appearance::Appearance;
use crate::wire::{announcement::HeldSession, room::RoomVersion};
use rollcall_presence::RoomId;

#[derive(Debug)]
pub(super) enum Subject {
    /// The request in progress of a member.
    Member,
    /// Only the number of counted members.
    Count,
    /// A member has left. A repeated report keeps its `order`, so that it cannot undo a later join. If it `is_fenced`, a stream
    /// whose gateway has a newer connection does not end the membership.
    Left { session: HeldSession, order: u64, is_fenced: bool },
    /// A connection has left a room that it was not in.
    NeverJoined { session: HeldSession, order: u64 },
}

/// Something that the room's home has to learn. Its message is built when it is sent.
#[derive(Debug)]
pub(crate) struct Report {
    pub(super) room: RoomId,
    /// The connection whose request waits for it.
    pub(super) number: Option<u64>,
    pub(super) subject: Subject,
    pub(super) began: u64,
}

impl Report {
    pub(super) fn is_leave(&self) -> bool {
        matches!(self.subject, Subject::Left { .. } | Subject::NeverJoined { .. })
    }
}

/// A report in flight, with what its response needs.
#[derive(Debug)]
pub(crate) struct SentReport {
    pub(super) report: Report,
    /// Whether it fails if a new home takes long to learn the members. A sign-off does not, so invisibility must not either.
    pub(super) has_deadline: bool,
    pub(super) wanted: Option<Appearance>,
    pub(super) is_of_stream: bool,
    pub(super) order: u64,
    pub(super) counted: u32,
    pub(super) known: Option<RoomVersion>,
}
