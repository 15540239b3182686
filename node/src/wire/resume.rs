//! The messages with which a node verifies what it knows of a partition, and later resumes from there instead of announcing everything.

use super::{
    announcement::{ConnectionCorrection, ConnectionEntry, HeldSession, hash},
    leader_term::LeaderTerm,
};
use bincode::{Decode, Encode};
use rollcall_presence::{PublicPresence, UserId, Visibility, message_codec};

/// The buckets of a digest: enough that the requests in flight at one moment leave most of them equal. Part of the protocol.
pub const DIGEST_BUCKETS: usize = 64;

/// A state of a partition, up to which a node has received every presence and every decision that concerns it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct ResumePoint {
    pub revision: u64,
    /// The effective visibility, which changes without a new revision.
    pub visibility: Visibility,
}

/// A digest of a node's connections and watches in one partition. Each bucket covers some of them.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BucketDigest(pub [u64; DIGEST_BUCKETS]);

impl Default for BucketDigest {
    fn default() -> Self {
        Self([0; DIGEST_BUCKETS])
    }
}

impl BucketDigest {
    fn add(&mut self, hash: u64) {
        // FNV mixes the last bytes of an id only into some bits, so fold the halves.
        self.0[(hash ^ (hash >> 32)) as usize % DIGEST_BUCKETS] ^= hash;
    }

    /// The digest of what only one of the two digests covers.
    #[must_use]
    pub fn difference(&self, other: &Self) -> Self {
        Self(std::array::from_fn(|bucket| self.0[bucket] ^ other.0[bucket]))
    }

    /// Adds a connection, or removes it if it was added.
    pub fn connection(&mut self, number: u64, session: Option<&HeldSession>, follows: bool) {
        let (id, attachment) = session.map_or((&b""[..], 0), |held| (held.id.as_bytes(), held.attachment));
        self.add(hash(&[&number.to_le_bytes(), id, &attachment.to_le_bytes(), &[u8::from(follows)]]));
    }

    /// Adds a watched user, or removes it if it was added.
    pub fn subject(&mut self, user: &UserId) {
        self.add(hash(&[user.as_bytes()]));
    }
}

/// What a home knows of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HomeDigest {
    /// The home.
    pub leader_term: LeaderTerm,
    /// The number of the last batch sent to the node.
    pub number: u64,
    /// The batches up to that one cover all changes up to this point. `None` while the home does not know the effective visibility.
    pub point: Option<ResumePoint>,
    /// The node's connections and watches.
    pub digest: BucketDigest,
    /// Whether the home could not confirm its lease.
    pub stale: bool,
}
message_codec!(HomeDigest { leader_term, number, point, digest, stale });

/// A watched user, without its viewers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResumedSubject {
    pub user: UserId,
    /// The version that the node has; `None` before the first.
    pub version: Option<u64>,
}
message_codec!(ResumedSubject { user, version });

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResumePage {
    /// Only changes after this point are checked.
    pub from: ResumePoint,
    /// Connections. Their digests of contacts are empty.
    pub connections: Vec<ConnectionEntry>,
    /// Watched users.
    pub subjects: Vec<ResumedSubject>,
}
message_codec!(ResumePage { from, connections, subjects });

/// What has changed about the entries of a [`ResumePage`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageChanges {
    pub connections: Vec<ConnectionCorrection>,
    /// The newer presences of users whose lists have not changed.
    pub presences: Vec<PublicPresence>,
    /// The users that the node must announce with their viewers.
    pub recheck: Vec<UserId>,
    /// The partition's revision at which all this was read.
    pub revision: u64,
    /// Whether the home could not confirm its lease.
    pub stale: bool,
}
message_codec!(PageChanges { connections, presences, recheck, revision, stale });
