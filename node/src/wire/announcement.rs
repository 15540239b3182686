//! The connections that a node announces to a home, and the home's corrections to them.

use bincode::{Decode, Encode};
use rollcall_presence::{SessionId, UnixMs, UserId, message_codec};

/// The session that a connection holds.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct HeldSession {
    pub id: SessionId,
    /// The attachment number under which the connection holds it. A newer connection has a higher one.
    pub attachment: u32,
}

impl HeldSession {
    /// Whether another connection held the session before.
    pub fn is_resumed(&self) -> bool {
        self.attachment > 1
    }
}

/// A connection of one of the partition's users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionEntry {
    /// Its number on the node.
    pub number: u64,
    pub user: UserId,
    pub session: Option<HeldSession>,
    /// The revision of its user's lists that it has; `None` unless a home has confirmed one.
    pub lists_revision: Option<u64>,
    /// When it was last seen.
    pub last_contact: UnixMs,
}
message_codec!(ConnectionEntry { number, user, session, lists_revision, last_contact });

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionCorrection {
    pub number: u64,
    /// What the node must do.
    pub fix: ConnectionFix,
}
message_codec!(ConnectionCorrection { number, fix });

/// What the node must do about a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectionFix {
    /// Close it: a newer connection has taken over its session.
    Replaced,
    /// Read its user's lists again: those that it has are outdated.
    ReadLists,
    /// Close it: its session was revoked.
    Revoked,
    /// Close it: its session has expired, so its client must reconnect.
    Expired,
}
message_codec!(enum ConnectionFix {
    0 => Replaced,
    1 => ReadLists,
    2 => Revoked,
    3 => Expired,
});
