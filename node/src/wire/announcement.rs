//! The parts of an announcement, the home's corrections to them, and the digests that both sides compare.

use super::permission::Permission;
use bincode::{Decode, Encode};
use rollcall_presence::{PublicPresence, SessionId, UnixMs, UserId, message_codec};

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
    /// The contacts that it knows, if it follows their changes.
    pub follows: Option<ContactsDigest>,
    /// Whether its user blocks a watched user, or may do so.
    pub blocks: bool,
    /// When it was last seen.
    pub last_contact: UnixMs,
}
message_codec!(ConnectionEntry { number, user, session, follows, blocks, last_contact });

/// A digest of a set of users.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub struct ContactsDigest {
    pub count: u32,
    /// Their hashes, combined in a way that does not depend on the order.
    pub hash: u64,
}

/// One of the partition's users that the node watches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubjectEntry {
    pub user: UserId,
    /// The version that the node has; `None` before the first.
    pub version: Option<u64>,
    /// The viewers, and whether the subject's home allows each as far as the node knows.
    pub viewers: Vec<Permission>,
}
message_codec!(SubjectEntry { user, version, viewers });

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AnnouncementPage {
    pub connections: Vec<ConnectionEntry>,
    /// Watched users.
    pub subjects: Vec<SubjectEntry>,
}
message_codec!(AnnouncementPage { connections, subjects });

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
    /// Fetch its user's contacts again: those that it knows are outdated.
    Follow,
    /// Check again which users its user blocks.
    CheckBlocks,
    /// Close it: its session was revoked.
    Revoked,
    /// Close it: its session has expired, so its client must reconnect.
    Expired,
}
message_codec!(enum ConnectionFix {
    0 => Replaced,
    1 => Follow,
    2 => CheckBlocks,
    3 => Revoked,
    4 => Expired,
});

/// The correction of a watched user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubjectCorrection {
    pub user: UserId,
    /// The user's presence, if the node has another version.
    pub presence: Option<PublicPresence>,
    /// The viewers whose decision at the node is wrong, with the right one.
    pub decisions: Vec<Permission>,
}
message_codec!(SubjectCorrection { user, presence, decisions });

/// The home's corrections to one page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Corrections {
    pub connections: Vec<ConnectionCorrection>,
    /// Watched users.
    pub subjects: Vec<SubjectCorrection>,
    /// The partition's revision at which they were read.
    pub revision: u64,
    /// Whether the home could not confirm its lease.
    pub stale: bool,
}
message_codec!(Corrections { connections, subjects, revision, stale });

/// A hash that is the same on every node.
pub(super) fn hash(parts: &[&[u8]]) -> u64 {
    // FNV-1a over each part and its length. It only has to reveal lost messages between nodes that trust each other.
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    let mut take = |byte: u8| hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    for part in parts {
        (part.len() as u32).to_le_bytes().into_iter().for_each(&mut take);
        part.iter().copied().for_each(&mut take);
    }
    hash
}

impl ContactsDigest {
    pub fn add(&mut self, user: &UserId) {
        self.count += 1;
        self.hash ^= hash(&[user.as_bytes()]);
    }
}
