//! The envelope around every stored value: magic, kind, version, length, checksum.
//!
//! Opening an envelope returns exactly what was sealed. A flipped bit, a foreign value or a newer version gives an
//! error. The layout is fixed: a change needs a new version, and code that still reads the old one.

use bincode::Encode;
use rollcall_presence::codec;
use thiserror::Error;

/// The first bytes of each envelope.
pub(crate) const MAGIC: [u8; 2] = *b"RC";
/// The version that this release writes, except for the identity and the rows of a state, which have their own.
const VERSION: u8 = 1;
/// Magic 2 bytes, kind 1, version 1, length 4, crc32c 4.
pub(crate) const HEADER_BYTES: usize = 12;
/// Room for a usual record or entry of the log, bytes. Longer ones grow.
const INITIAL_CAPACITY: usize = 256;

/// What an envelope contains. The numbers are on disk and must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum ContentKind {
    /// The identity of the node.
    Identity = 1,
    /// The last batch, with the digest of the metadata rows.
    Batch = 2,
    /// A group's vote and where its log begins and ends.
    LogMetadata = 3,
    /// A state's last applied entry, counts and digest.
    StateHeader = 4,
    LogEntry = 5,
    StateRow = 6,
    /// A part of a snapshot, as it is sent.
    SnapshotChunk = 8,
    /// A slot of the watermark file.
    Watermark = 7,
    /// A part of a backup.
    Backup = 11,
    /// The mark of a replica on probation.
    Probation = 12,
    /// The last vote of a replica that was dropped.
    LastVote = 13,
    /// The changes of one batch, in the WAL.
    WalRecord = 14,
    /// How long the node has promised to withhold its vote.
    VotePromise = 15,
    /// The last checkpoint of the states.
    Checkpoint = 16,
    /// The runs of a data directory.
    Lineage = 17,
    /// What a node remembers of its peers.
    PeerRecords = 18,
    /// Since when the files hold deleted data.
    Unerased = 19,
}

/// Why bytes are not the expected envelope.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum EnvelopeError {
    /// The bytes are too short, or magic or length are wrong.
    #[error("stored value is truncated or has an unknown format")]
    Malformed,
    /// An envelope of another kind.
    #[error("stored value is of kind {found}, expected {wanted}")]
    OtherKind {
        /// The kind that was found.
        found: u8,
        /// The kind that was expected.
        wanted: u8,
    },
    /// Written by a newer release.
    #[error("stored value has format version {found}, but this binary supports up to {supported}")]
    Newer {
        /// The version that was found.
        found: u8,
        /// The newest version that this release reads.
        supported: u8,
    },
    #[error("stored value has an invalid checksum")]
    Checksum,
}

/// Puts `payload` into an envelope.
#[must_use]
pub(crate) fn seal(kind: ContentKind, payload: &[u8]) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(HEADER_BYTES + payload.len());
    append(&mut sealed, kind, |sealed| sealed.extend_from_slice(payload));
    sealed
}

/// Encodes `value` straight into an envelope.
#[must_use]
pub(crate) fn seal_value(kind: ContentKind, value: &impl Encode) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(INITIAL_CAPACITY);
    append(&mut sealed, kind, |sealed| codec::append(sealed, value));
    sealed
}

/// Seals a row of a state that has this format `version`. `write` appends its payload.
#[must_use]
pub(crate) fn seal_row(version: u8, write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(2 * INITIAL_CAPACITY);
    append_version(&mut sealed, ContentKind::StateRow, version, write);
    sealed
}

/// Appends an envelope to `bytes`. `write` appends its payload.
pub(crate) fn append(bytes: &mut Vec<u8>, kind: ContentKind, write: impl FnOnce(&mut Vec<u8>)) {
    append_version(bytes, kind, VERSION, write);
}

/// Like [`append`], with this format version.
pub(crate) fn append_version(bytes: &mut Vec<u8>, kind: ContentKind, version: u8, write: impl FnOnce(&mut Vec<u8>)) {
    let start = bytes.len();
    bytes.extend_from_slice(&[MAGIC[0], MAGIC[1], kind as u8, version, 0, 0, 0, 0, 0, 0, 0, 0]);
    write(bytes);
    let (header, payload) = bytes[start..].split_at_mut(HEADER_BYTES);
    // Payloads are far below 4 GiB: larger ones would not decode.
    header[4..8].copy_from_slice(&(payload.len() as u32).to_le_bytes());
    let crc = crc32c::crc32c_append(crc32c::crc32c(&header[..8]), payload);
    header[8..].copy_from_slice(&crc.to_le_bytes());
}

/// The length of a whole envelope, read from its beginning.
///
/// # Errors
/// [`EnvelopeError::Malformed`] when this is not the beginning of an envelope.
pub(crate) fn sealed_len(beginning: &[u8]) -> Result<usize, EnvelopeError> {
    match beginning.get(..HEADER_BYTES) {
        Some([b'R', b'C', _, _, a, b, c, d, ..]) => Ok(HEADER_BYTES + u32::from_le_bytes([*a, *b, *c, *d]) as usize),
        _ => Err(EnvelopeError::Malformed),
    }
}

/// Opens an envelope of `kind` and returns its payload.
///
/// # Errors
/// [`EnvelopeError`] when it is not one, or is corrupt.
pub(crate) fn open(kind: ContentKind, sealed: &[u8]) -> Result<&[u8], EnvelopeError> {
    open_version(kind, VERSION, sealed).map(|(_, payload)| payload)
}

/// Opens a row of a state whose kind has formats up to `supported`. Returns its format version and its payload.
///
/// # Errors
/// [`EnvelopeError`] when it is not one, is corrupt, or has a newer format.
pub(crate) fn open_row(sealed: &[u8], supported: u8) -> Result<(u8, &[u8]), EnvelopeError> {
    open_version(ContentKind::StateRow, supported, sealed)
}

/// Opens an envelope whose kind has formats up to `supported`. Returns its format version and its payload.
pub(crate) fn open_version(kind: ContentKind, supported: u8, sealed: &[u8]) -> Result<(u8, &[u8]), EnvelopeError> {
    if sealed_len(sealed)? != sealed.len() {
        return Err(EnvelopeError::Malformed);
    }
    let (header, payload) = sealed.split_at(HEADER_BYTES);
    let (front, crc) = header.split_at(HEADER_BYTES - 4);
    if crc32c::crc32c_append(crc32c::crc32c(front), payload).to_le_bytes() != *crc {
        return Err(EnvelopeError::Checksum);
    }
    if front[3] > supported {
        return Err(EnvelopeError::Newer { found: front[3], supported });
    }
    if front[2] != kind as u8 {
        return Err(EnvelopeError::OtherKind { found: front[2], wanted: kind as u8 });
    }
    Ok((front[3], payload))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_layout_on_disk_is_pinned() {
        let sealed = seal(ContentKind::StateRow, b"abc");
        assert_eq!(sealed, [b'R', b'C', 6, 1, 3, 0, 0, 0, 219, 210, 177, 94, b'a', b'b', b'c']);
        assert_eq!(open(ContentKind::StateRow, &sealed), Ok(&b"abc"[..]));
        assert_eq!(seal_value(ContentKind::StateRow, b"abc"), sealed);
    }

    #[test]
    fn every_bit_flip_and_truncation_is_detected() {
        let sealed = seal(ContentKind::LogEntry, b"something that was acknowledged");
        for bit in 0..sealed.len() * 8 {
            let mut bad = sealed.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(open(ContentKind::LogEntry, &bad).is_err(), "bit {bit}");
        }
        for len in 0..sealed.len() {
            assert!(open(ContentKind::LogEntry, &sealed[..len]).is_err(), "{len}");
        }
    }

    #[test]
    fn a_newer_version_is_reported_as_such() {
        let mut sealed = seal(ContentKind::Identity, b"x");
        sealed[3] = 9;
        let crc = crc32c::crc32c_append(crc32c::crc32c(&sealed[..8]), b"x").to_le_bytes();
        sealed[8..12].copy_from_slice(&crc);
        assert_eq!(open(ContentKind::Identity, &sealed), Err(EnvelopeError::Newer { found: 9, supported: 1 }));
    }
}
