//! Encodes the row of a user's record. Its format says which layout all rows of the user have.
//!
//! Format 1 is the record alone: the user has a row for each contact, block and history entry. Format 2 has the time of the oldest history
//! entry, the newest entries, and the record: the user is packed.

use super::{FormatError, SINGLE, history, take};
use crate::{protocol::envelope, storage::disk::Bytes};
use rollcall_presence::{HistoryEntry, UnixMs, UserRecord, codec};

/// The format of a packed user's record, and the newest one.
const PACKED: u8 = 2;

/// The part of a packed user's history that is stored with the record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tail {
    /// The time of the entry at `history_first`. Each new entry checks whether that one has expired.
    pub(crate) oldest: Option<UnixMs>,
    /// The newest entries. They stay encoded, because most readers need only the record.
    encoded: Bytes,
}

impl Tail {
    /// Encodes `entries` for `record`. They do not repeat the text of its manual status.
    pub(crate) fn new(record: &UserRecord, oldest: Option<UnixMs>, entries: &[HistoryEntry]) -> Self {
        let mut encoded = Vec::with_capacity(2 * crate::base::limits::HISTORY_TAIL_MAX_BYTES);
        history::append(&mut encoded, entries, record.setting.text.as_deref());
        Self { oldest, encoded: encoded.as_slice().into() }
    }

    /// The size of the encoded entries.
    pub(crate) fn bytes(&self) -> usize {
        self.encoded.len()
    }

    /// The entries, oldest first. `record` is the one that they were stored with.
    ///
    /// # Errors
    /// When they do not decode.
    pub(crate) fn entries(&self, record: &UserRecord) -> Result<Vec<HistoryEntry>, FormatError> {
        Ok(history::entries(&self.encoded, record.setting.text.as_deref())?)
    }
}

/// The stored form of a record. A packed user has a `tail`.
pub(crate) fn seal(record: &UserRecord, tail: Option<&Tail>) -> Vec<u8> {
    match tail {
        None => envelope::seal_row(SINGLE, |bytes| codec::append(bytes, record)),
        Some(tail) => envelope::seal_row(PACKED, |bytes| codec::append(bytes, &(tail.oldest, &*tail.encoded, record))),
    }
}

/// Reverses [`seal`].
///
/// # Errors
/// When the row is corrupt, or has a newer format.
pub(crate) fn open(sealed: &[u8]) -> Result<(UserRecord, Option<Tail>), FormatError> {
    let (format, mut payload) = envelope::open_row(sealed, PACKED)?;
    let tail: Option<(Option<UnixMs>, &[u8])> = (format == PACKED).then(|| take(&mut payload)).transpose()?;
    Ok((codec::decode(payload)?, tail.map(|(oldest, encoded)| Tail { oldest, encoded: encoded.into() })))
}
