//! The requests of polling clients, as a node forwards them to the node of their mailbox.

use bincode::{Decode, Encode};

/// One visit to a mailbox. It never waits: the lane allows only so many requests in flight.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MailboxRequest {
    /// The secret of the mailbox.
    pub key: String,
    /// What the sender is [woken](super::peer::PeerMessage::WakePoll) with, if it has to wait.
    pub ticket: u64,
    /// Whether the client has just made the request. Only then is it a sign of life.
    pub is_new: bool,
    pub operation: MailboxOperation,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum MailboxOperation {
    /// Acknowledges the frames up to this number, and takes the later ones.
    Receive { after: u64 },
    /// The frames that follow the number `after`, and then a close.
    Send { after: u64, frames: Vec<String>, close: Option<u16> },
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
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
}
