//! The digests with which a node and a home find out whether they know the same connections.

use super::{announcement::HeldSession, leader_term::LeaderTerm};
use bincode::{Decode, Encode};
use rollcall_presence::message_codec;

/// The buckets of a digest: enough that the requests in flight at one moment leave most of them equal. Part of the protocol.
pub const DIGEST_BUCKETS: usize = 64;

/// A digest of a node's connections in one partition. Each bucket covers some of them.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BucketDigest(pub [u64; DIGEST_BUCKETS]);

impl Default for BucketDigest {
    fn default() -> Self {
        Self([0; DIGEST_BUCKETS])
    }
}

impl BucketDigest {
    /// The digest of what only one of the two digests covers.
    #[must_use]
    pub fn difference(&self, other: &Self) -> Self {
        Self(std::array::from_fn(|bucket| self.0[bucket] ^ other.0[bucket]))
    }

    /// Adds a connection, or removes it if it was added.
    pub fn connection(&mut self, number: u64, session: Option<&HeldSession>) {
        let (id, attachment) = session.map_or((&b""[..], 0), |held| (held.id.as_bytes(), held.attachment));
        let hash = hash(&[&number.to_le_bytes(), id, &attachment.to_le_bytes()]);
        // FNV mixes the last bytes only into some bits, so fold the halves.
        self.0[(hash ^ (hash >> 32)) as usize % DIGEST_BUCKETS] ^= hash;
    }
}

/// A hash that is the same on every node.
fn hash(parts: &[&[u8]]) -> u64 {
    // FNV-1a over each part and its length. It only has to reveal lost messages between nodes that trust each other.
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    let mut take = |byte: u8| hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    for part in parts {
        (part.len() as u32).to_le_bytes().into_iter().for_each(&mut take);
        part.iter().copied().for_each(&mut take);
    }
    hash
}

/// What a home knows of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HomeDigest {
    /// The home.
    pub leader_term: LeaderTerm,
    /// The number of the last batch sent to the node.
    pub number: u64,
    /// The node's connections.
    pub digest: BucketDigest,
    /// Whether the home could not confirm its lease.
    pub stale: bool,
}
message_codec!(HomeDigest { leader_term, number, digest, stale });
