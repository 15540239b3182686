//! The metadata rows: the node's identity, which batch was written last, and the position of each group's log and state.
//!
//! They make every loss visible at the next start. Each log row counts in the digest of its [`LogMetadata`], and each state row in the
//! digest of its [`StateHeader`]. These rows count in the digest of the [`BatchRow`], and the watermark has the number of that batch. So no
//! row can be missing, or be an older version of itself, unnoticed.

use crate::protocol::{
    envelope::{self, ContentKind, EnvelopeError},
    wire::{StoredLogId, StoredMembers, StoredVote},
};
use bincode::{Decode, Encode};
use rollcall_presence::{Ledger, NodeName, codec};
use siphasher::sip::SipHasher13;
use std::{collections::BTreeMap, hash::Hasher, sync::Arc};
use thiserror::Error;

/// A sum over rows in any order. Rows can be added and removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct Digest(pub u64);

impl Digest {
    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) {
        self.0 = self.0.wrapping_add(row_hash(key, value));
    }

    pub(crate) fn remove(&mut self, key: &[u8], value: &[u8]) {
        self.0 = self.0.wrapping_sub(row_hash(key, value));
    }
}

fn row_hash(key: &[u8], value: &[u8]) -> u64 {
    let mut hasher = SipHasher13::new_with_keys(0x726f_6c6c, 0x6361_6c6c);
    hasher.write(&(key.len() as u64).to_le_bytes());
    hasher.write(key);
    hasher.write(value);
    hasher.finish()
}

/// Each later protocol version has an identity format of its own, counted from 1.
const PROTOCOL_BEFORE_FORMATS: u16 = 5;

/// The identity of the node. Each start writes it before the node serves.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct StoredIdentity {
    pub cluster_id: String,
    pub node: NodeName,
    /// The node's id in Raft. It is chosen at random when the directory is created, so a node whose data was wiped gets a new one.
    pub raft_id: u64,
    /// Counts the starts of the node.
    pub generation: u64,
    /// The number of partitions that the cluster was created with.
    pub partitions: u16,
    /// Whether the node still has to create the cluster, as the first voter of each group, or to finish doing so.
    pub bootstraps: bool,
    /// The format version, which is stored in the envelope. It must stay the last field.
    pub format: u8,
}

impl StoredIdentity {
    /// The format of a directory that belongs to no cluster yet.
    pub(crate) const UNJOINED: u8 = Self::format_of(9);

    /// The format of a directory that may hold data of this protocol version. All formats have the same content: a new one only makes
    /// earlier releases reject the directory as newer.
    pub(crate) const fn format_of(protocol_version: u16) -> u8 {
        let format = protocol_version.saturating_sub(PROTOCOL_BEFORE_FORMATS);
        if format > u8::MAX as u16 { u8::MAX } else { format as u8 }
    }

    /// The newest protocol version that the directory may hold data of.
    pub(crate) fn protocol_version(&self) -> u16 {
        u16::from(self.format) + PROTOCOL_BEFORE_FORMATS
    }

    /// Reads the stored form as a binary that supports protocol versions up to `protocol_version`.
    ///
    /// # Errors
    /// When it is corrupt, or has a newer format.
    pub(crate) fn opened_by(protocol_version: u16, sealed: &[u8]) -> Result<Self, MetadataError> {
        let (format, payload) = envelope::open_version(Self::KIND, Self::format_of(protocol_version), sealed)?;
        Ok(codec::decode(&[payload, &[format]].concat())?)
    }
}

/// Marks a replica as being on probation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ProbationRow {
    /// The generation of the node that wrote this row. Every start renews it. If it is not the current one, a release without probation ran
    /// in between, and the row no longer counts.
    pub generation: u64,
}

/// The last vote of a replica that was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LastVoteRow {
    pub vote: StoredVote,
}

/// The last batch of writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct BatchRow {
    /// The number of the batch; it rises by one.
    pub number: u64,
    /// The digest of all other metadata rows.
    pub digest: Digest,
}

/// The position of a group's log. `purged` is never after `last`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct LogMetadata {
    pub vote: Option<StoredVote>,
    /// The last entry that is known to be committed. It may lag behind.
    pub committed: Option<StoredLogId>,
    /// The last entry that was purged.
    pub purged: Option<StoredLogId>,
    pub last: Option<StoredLogId>,
    /// The first index that may still have rows on disk. While a purge continues, it is below `purged`.
    pub first: u64,
    /// The digest of the rows of all entries.
    pub digest: Digest,
}

/// The position of a group's state.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct StateHeader {
    /// The epoch of the rows. While a snapshot is installed, its rows are written under another epoch.
    pub epoch: u32,
    pub applied: Option<StoredLogId>,
    /// The members of the group. The headers of all steps share them.
    pub members: Arc<StoredMembers>,
    /// The counters of the partition.
    pub ledger: Ledger,
    /// The digest of the rows of this epoch.
    pub digest: Digest,
}

/// Why a metadata row cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum MetadataError {
    /// The envelope is corrupt or not the right one.
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    /// The content does not decode.
    #[error(transparent)]
    Codec(#[from] codec::CodecError),
}

pub(crate) trait MetadataRow: Encode + Decode<()> {
    /// The kind of its envelope.
    const KIND: ContentKind;

    /// The stored form.
    fn sealed(&self) -> Vec<u8> {
        envelope::seal_value(Self::KIND, self)
    }

    /// Reads the stored form.
    ///
    /// # Errors
    /// When it is corrupt or not of this kind.
    fn opened(sealed: &[u8]) -> Result<Self, MetadataError> {
        Ok(codec::decode(envelope::open(Self::KIND, sealed)?)?)
    }
}

impl MetadataRow for StoredIdentity {
    const KIND: ContentKind = ContentKind::Identity;

    fn sealed(&self) -> Vec<u8> {
        let mut sealed = Vec::new();
        envelope::append_version(&mut sealed, Self::KIND, self.format, |payload| {
            codec::append(payload, self);
            payload.pop(); // `format`
        });
        sealed
    }

    fn opened(sealed: &[u8]) -> Result<Self, MetadataError> {
        Self::opened_by(u16::MAX, sealed)
    }
}
impl MetadataRow for ProbationRow {
    const KIND: ContentKind = ContentKind::Probation;
}
impl MetadataRow for LastVoteRow {
    const KIND: ContentKind = ContentKind::LastVote;
}
impl MetadataRow for BatchRow {
    const KIND: ContentKind = ContentKind::Batch;
}
impl MetadataRow for LogMetadata {
    const KIND: ContentKind = ContentKind::LogMetadata;
}
impl MetadataRow for StateHeader {
    const KIND: ContentKind = ContentKind::StateHeader;
}

/// The node's identity, according to the metadata rows.
#[must_use]
pub(crate) fn identity(metadata: &BTreeMap<Vec<u8>, Vec<u8>>) -> Option<StoredIdentity> {
    StoredIdentity::opened(metadata.get(super::key::IDENTITY)?).ok()
}

/// The node's generation, according to the metadata rows.
#[must_use]
pub(crate) fn generation(metadata: &BTreeMap<Vec<u8>, Vec<u8>>) -> u64 {
    identity(metadata).map_or(0, |identity| identity.generation)
}

/// The digest of the given metadata rows.
#[must_use]
pub(crate) fn metadata_digest(metadata: &BTreeMap<Vec<u8>, Vec<u8>>) -> Digest {
    let mut digest = Digest::default();
    for (key, sealed) in metadata {
        digest.add(key, sealed);
    }
    digest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removing_a_row_from_a_digest_undoes_adding_it() {
        let mut digest = Digest::default();
        digest.add(b"a", b"1");
        let one = digest;
        digest.add(b"b", b"2");
        digest.remove(b"a", b"1");
        digest.add(b"a", b"1");
        digest.remove(b"b", b"2");
        assert_eq!(digest, one);
        let mut other = Digest::default();
        other.add(b"a1", b"");
        assert_ne!(other, one);
    }

    #[test]
    fn an_identity_of_a_newer_protocol_version_is_rejected() {
        assert_eq!([9, 10, 11].map(StoredIdentity::format_of), [4, 5, 6], "released binaries compare these numbers");
        let first = envelope::seal(ContentKind::Identity, &[1, b'c', 1, b'n', 7, 2, 8, 0]);
        let identity = StoredIdentity::opened(&first).unwrap();
        assert_eq!((identity.format, identity.sealed()), (1, first));
        let raised = StoredIdentity { format: StoredIdentity::format_of(11), ..identity };
        let by_previous_release = StoredIdentity::opened_by(10, &raised.sealed());
        assert!(matches!(by_previous_release, Err(MetadataError::Envelope(EnvelopeError::Newer { .. }))));
        assert_eq!(StoredIdentity::opened_by(11, &raised.sealed()), Ok(raised));
    }

    #[test]
    fn rows_on_disk_are_pinned() {
        let ledger = LogMetadata {
            vote: Some(StoredVote { term: 3, node: 7, committed: true }),
            committed: None,
            purged: None,
            last: Some(StoredLogId { term: 3, index: 4 }),
            first: 0,
            digest: Digest(5),
        };
        let sealed = ledger.sealed();
        assert_eq!(sealed[envelope::HEADER_BYTES..], [1, 3, 7, 1, 0, 0, 1, 3, 4, 0, 5]);
        assert_eq!(LogMetadata::opened(&sealed).unwrap(), ledger);
        let mut digest = Digest::default();
        digest.add(b"key", b"value");
        assert_eq!(digest.0, PINNED, "changing the hash refuses every store");
    }
    const PINNED: u64 = 5_677_502_417_816_952_367;
}
