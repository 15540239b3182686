//! Backups: the users of a cluster as a sequence of sealed items, in the same form in a file and between nodes.
//!
//! Each item is an envelope that is complete by itself and has a limited length. A backup that passes the check contains everything that
//! its cluster wrote into it: every item has the right checksum, every user has all parts, and the end marker has the right counts.

mod item_builder;
mod reader;
mod validator;
mod wrapper;

pub use reader::{BackupPage, BackupReader, ReadBackupError};
pub use validator::{BackupValidator, ValidatedBackup};
pub use wrapper::Wrapper;

use crate::protocol::envelope::{self, ContentKind, EnvelopeError, HEADER_BYTES};
use bincode::{Decode, Encode};
use rollcall_presence::{
    PartitionId, RestorePart, UnixMs, UserId, codec, deletion::DeletionMark, limits::RESTORED_PART_MAX_BYTES,
    restrictions::Restrictions, ring::UserDigest,
};
use std::io::{self, Read};
use thiserror::Error;

/// Longest sealed item, bytes: a full part of a user, its id, and the envelope.
pub const ITEM_MAX_BYTES: usize = RESTORED_PART_MAX_BYTES + 1_024;

/// An item of a backup. The tags are stored in files.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Item {
    /// The first item.
    Begin {
        /// A random number, repeated in every part of the backup.
        backup: u64,
        /// The cluster that the backup was taken from.
        cluster_id: String,
        /// When the backup was started, by the clock of the node that made it.
        taken_at: UnixMs,
    },
    /// Starts the users of a partition, all as they were at one revision.
    Section { partition: PartitionId, revision: u64 },
    /// A part of a user. The parts of one user follow one another.
    User { user: UserId, part: RestorePart },
    /// Cancels the section so far: it could not be read to its end, and starts again.
    CancelSection,
    /// The backup could not be finished, with the reason.
    Failed(String),
    /// The last item.
    End(BackupTotals),
    /// The ban and the revoked tokens of a user, who need not exist. They follow the user's parts.
    Restrictions(UserId, Restrictions),
    /// The mark of a user who was deleted. It follows the users of its section.
    Deletion(UserDigest, DeletionMark),
}

/// The counts of a backup's content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub struct BackupTotals {
    pub users: u64,
    pub history: u64,
}

impl BackupTotals {
    /// The sum of both.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self { users: self.users.saturating_add(other.users), history: self.history.saturating_add(other.history) }
    }
}

/// Why some data is not a complete backup.
#[derive(Debug, Error)]
pub enum BackupError {
    /// The data cannot be read.
    #[error("read failed: {0}")]
    Io(#[from] io::Error),
    /// An item is corrupt.
    #[error("an item is corrupt: {0}")]
    Envelope(#[from] EnvelopeError),
    /// An item claims to be longer than any item can be.
    #[error("an item declares a length of {bytes} bytes, above the limit of {ITEM_MAX_BYTES}")]
    TooLong {
        /// The claimed length.
        bytes: usize,
    },
    /// An item does not decode.
    #[error("cannot decode an item: {0}; it was written by a different version of Rollcall")]
    Undecodable(codec::CodecError),
    /// The items are in the wrong order.
    #[error("items are out of order: {0}")]
    OutOfOrder(&'static str),
    /// The end marker is missing.
    #[error("the data is truncated: the end marker is missing")]
    Truncated,
    /// The counts in the end marker do not match the backup.
    #[error(
        "the end marker records {} users and {} history entries, but the backup contains {} and {}",
        marked.users, marked.history, held.users, held.history
    )]
    Counts {
        /// The counts in the end marker.
        marked: BackupTotals,
        /// The counts of what was read.
        held: BackupTotals,
    },
    /// The cluster could not finish it.
    #[error("the cluster could not finish the backup: {0}")]
    Failed(String),
}

impl Item {
    /// The item in its stored form.
    #[must_use]
    pub fn sealed(&self) -> Vec<u8> {
        envelope::seal(ContentKind::Backup, &codec::encode(self))
    }

    /// The item at the start of `bytes`, and its length; `None` while the item is incomplete.
    ///
    /// # Errors
    /// When the bytes are not a complete and intact item.
    pub fn split_off(bytes: &[u8]) -> Result<Option<(usize, Self)>, BackupError> {
        let Some(header) = bytes.get(..HEADER_BYTES) else { return Ok(None) };
        let len = checked_len(header)?;
        bytes.get(..len).map(|sealed| Ok((len, decode_item(sealed)?))).transpose()
    }

    /// Reads the next item, and returns it with its length; `None` at the end. Memory use is limited to the size of one item.
    ///
    /// # Errors
    /// When the bytes are not a complete and intact item.
    pub fn read(from: &mut impl Read) -> Result<Option<(usize, Self)>, BackupError> {
        let mut sealed = Vec::with_capacity(HEADER_BYTES);
        from.by_ref().take(HEADER_BYTES as u64).read_to_end(&mut sealed)?;
        if sealed.is_empty() {
            return Ok(None);
        }
        let len = if sealed.len() < HEADER_BYTES { HEADER_BYTES } else { checked_len(&sealed)? };
        from.by_ref().take((len - sealed.len()) as u64).read_to_end(&mut sealed)?;
        if sealed.len() < len {
            return Err(BackupError::Truncated);
        }
        Ok(Some((len, decode_item(&sealed)?)))
    }
}

fn checked_len(header: &[u8]) -> Result<usize, BackupError> {
    let bytes = envelope::sealed_len(header)?;
    if bytes > ITEM_MAX_BYTES { Err(BackupError::TooLong { bytes }) } else { Ok(bytes) }
}

fn decode_item(sealed: &[u8]) -> Result<Item, BackupError> {
    codec::decode(envelope::open(ContentKind::Backup, sealed)?).map_err(BackupError::Undecodable)
}

#[cfg(test)]
mod tests {
    use super::*;
    use base16ct::lower::encode_string as hex;

    #[test]
    fn the_bytes_of_a_file_are_pinned() {
        let begin = Item::Begin { backup: 1, cluster_id: "c".into(), taken_at: 2 };
        let part = RestorePart {
            backup: 1,
            part: 0,
            overwrite: false,
            history_first: 0,
            history_next: 0,
            contacts: Vec::new(),
            blocks: Vec::new(),
            history: Vec::new(),
            groups: rollcall_presence::UserGroups::default(),
            last: None,
        };
        let items = [
            (begin, "0001016302"),
            (Item::Section { partition: PartitionId(3), revision: 4 }, "010304"),
            (Item::User { user: UserId::new("al").unwrap(), part }, "0202616c010000000000000000"),
            (Item::CancelSection, "03"),
            (Item::Restrictions(UserId::new("al").unwrap(), Restrictions::default()), "0602616c0000"),
            (
                Item::Deletion(UserDigest([1; 16]), DeletionMark { deleted_at: 2, issued_before: Some(3) }),
                "0701010101010101010101010101010101020103",
            ),
            (Item::Failed("w".into()), "040177"),
            (Item::End(BackupTotals { users: 5, history: 6 }), "050506"),
        ];
        for (item, golden) in items {
            let sealed = item.sealed();
            assert_eq!(hex(&sealed[..4]), "52430b01", "magic, kind, version");
            assert_eq!(hex(&sealed[HEADER_BYTES..]), golden, "{item:?}");
            assert_eq!(Item::split_off(&sealed).unwrap(), Some((sealed.len(), item.clone())));
            assert_eq!(Item::read(&mut sealed.as_slice()).unwrap(), Some((sealed.len(), item)));
        }
    }

    #[test]
    fn an_oversized_length_prefix_is_rejected() {
        let mut sealed = Item::CancelSection.sealed();
        sealed[4..8].copy_from_slice(&u32::MAX.to_le_bytes());
        assert!(matches!(Item::split_off(&sealed), Err(BackupError::TooLong { .. })));
        assert!(matches!(Item::read(&mut sealed.as_slice()), Err(BackupError::TooLong { .. })));
    }

    #[test]
    fn every_bit_flip_and_truncation_of_an_item_is_detected() {
        let sealed = Item::End(BackupTotals { users: 5, history: 6 }).sealed();
        for bit in 0..sealed.len() * 8 {
            let mut bad = sealed.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(Item::read(&mut bad.as_slice()).is_err(), "bit {bit}");
        }
        for len in 1..sealed.len() {
            assert!(Item::read(&mut &sealed[..len]).is_err(), "{len}");
        }
    }
}
