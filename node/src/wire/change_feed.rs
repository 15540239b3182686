//! What a home reports to the nodes that stream the change feed to backends.

use rollcall_presence::{PublicPresence, UserId, message_codec};

/// The latest state of a user who has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedPresence {
    /// A deleted user looks like one who was never seen, but has the revision of the deletion as its version.
    pub presence: PublicPresence,
    /// The revision of the change, which orders the changes of different users.
    pub revision: u64,
}
message_codec!(ChangedPresence { presence, revision });

/// The response of a home.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangesReply {
    /// Who has changed, each with the latest state.
    Changed {
        presences: Vec<ChangedPresence>,
        /// The revision up to which they are complete, once there is no next page.
        up_to: u64,
        /// The last user of this page. The next page begins after it.
        next: Option<UserId>,
    },
    /// The changes after that revision are too many to list in order, or precede this home: use `Since`.
    Evicted,
    /// The changes since that revision are unknown: users were lost or restored.
    Unknown,
    /// A full page of deleted users.
    Deleted {
        /// The latest states of the users.
        presences: Vec<ChangedPresence>,
        /// The revision of the last deletion.
        last: u64,
    },
}
message_codec!(enum ChangesReply {
    0 => Changed { presences, up_to, next },
    1 => Evicted,
    2 => Unknown,
    3 => Deleted { presences, last },
});
