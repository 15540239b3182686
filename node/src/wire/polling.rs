//! The requests of polling clients, as a node forwards them to the node of their mailbox.

use rollcall_presence::{UserId, message_codec};

/// One visit to a mailbox. It never waits: the lane allows only so many requests in flight.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MailboxRequest {
    /// The secret of the mailbox.
    pub(crate) key: String,
    /// What the sender is [woken](super::message::PeerMessage::WakePoll) with, if it has to wait.
    pub(crate) ticket: u64,
    /// Whether the client has just made the request. Only then is it a sign of life.
    pub(crate) is_new: bool,
    pub(crate) operation: MailboxOperation,
}
message_codec!(MailboxRequest { key, ticket, is_new, operation });

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MailboxOperation {
    /// Acknowledges the frames up to this number, and takes the later ones.
    Receive { after: u64 },
    /// The frames that follow the number `after`, and then a close.
    Send { after: u64, frames: Vec<String>, close: Option<u16> },
    /// Changes nothing.
    Owner,
}
message_codec!(enum MailboxOperation {
    0 => Receive { after },
    1 => Send { after, frames, close },
    2 => Owner,
});

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MailboxReply {
    /// The mailbox does not exist.
    Unknown,
    /// The number is ahead of the mailbox, or the client keeps repeating itself.
    OutOfStep,
    /// To `Receive`: the frames, separated by commas, and the close code.
    Frames(Vec<u8>, Option<u16>),
    /// To `Send`: the number of the last accepted frame.
    Accepted(u64),
    /// The sender is woken when it should try again. It has the number of the last accepted frame.
    Wait(u64),
    /// To `Owner`: the user who has opened the mailbox.
    Owner(UserId),
}
message_codec!(enum MailboxReply {
    0 => Unknown,
    1 => OutOfStep,
    2 => Frames(frames, close),
    3 => Accepted(number),
    4 => Wait(number),
    5 => Owner(user),
});
