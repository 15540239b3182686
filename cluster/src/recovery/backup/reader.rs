//! Reads the users of a partition from the local replica, page by page, all at one revision.

use super::{BackupTotals, Item, item_builder::ItemBuilder};
use crate::{
    base::{limits::SNAPSHOT_CHUNK_BYTES, off_worker::off_worker},
    replicas::partition::Partition,
    state::{
        read_error::NotHosted,
        stream::{StateStream, bytes_of},
    },
    storage::metadata::{Digest, StateHeader},
};
use bincode::{Decode, Encode};
use rollcall_presence::{PartitionId, UnixMs};
use std::io;
use thiserror::Error;

/// A part of a section, as it is sent between nodes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BackupPage {
    /// Sealed items, one after the other. There may be none.
    pub items: Vec<u8>,
    /// The counts of their content.
    pub totals: BackupTotals,
    /// Whether this is the last page.
    pub is_end: bool,
}

/// Why a section cannot be read to its end. Everything that was read from it must be discarded.
#[derive(Debug, Error)]
pub enum ReadBackupError {
    /// The replica is gone, or was replaced.
    #[error(transparent)]
    NotHosted(#[from] NotHosted),
    /// The rows cannot be read, are corrupt, or changed faster than they were read.
    #[error("{0}")]
    Rows(#[from] io::Error),
}

/// A section that is being read. While this exists, the old versions of changed rows are kept for it, up to a limit.
pub struct BackupReader {
    stream: StateStream,
    builder: ItemBuilder,
    /// The digest of the rows that are not read yet.
    unread: Digest,
}

impl BackupReader {
    fn page(&mut self) -> io::Result<BackupPage> {
        let (mut bytes, mut is_end) = (0, false);
        // Packed rows can be far smaller than their items.
        while bytes.max(self.builder.item_bytes()) < SNAPSHOT_CHUNK_BYTES && !is_end {
            let rows = self.stream.next_rows()?;
            for (key, value) in rows.iter().flatten() {
                self.unread.remove(key, value);
                self.builder.row(key, value)?;
            }
            bytes += rows.as_deref().map_or(0, bytes_of);
            is_end = rows.is_none();
        }
        if is_end {
            // The scrub may not have reached this replica yet.
            if self.unread != Digest::default() {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "the stored rows do not match their digest"));
            }
            self.builder.end_user();
        }
        let (items, totals) = self.builder.take_items();
        Ok(BackupPage { items, totals, is_end })
    }

    fn begin(id: PartitionId, header: &StateHeader, mut builder: ItemBuilder, stream: StateStream) -> Self {
        builder.add(&Item::Section { partition: id, revision: header.ledger.revision });
        Self { stream, builder, unread: header.digest }
    }
}

impl Partition {
    /// Starts reading the users as they are now, for the backup with this number. Users who are online now count as online until
    /// `alive_until` at least.
    ///
    /// # Errors
    /// [`NotHosted`] when no replica is hosted here.
    pub fn begin_backup(&self, backup: u64, alive_until: UnixMs) -> Result<BackupReader, NotHosted> {
        self.with_state(|state| {
            let (header, _, stream) = StateStream::start(state);
            BackupReader::begin(self.id(), &header, ItemBuilder::new(backup, alive_until), stream)
        })
    }

    /// Reads the next page.
    ///
    /// # Errors
    /// [`ReadBackupError`]. The section has to start again then.
    pub fn read_backup(&self, reader: &mut BackupReader) -> Result<BackupPage, ReadBackupError> {
        // The replica cannot be dropped meanwhile. Otherwise its rows would vanish one by one.
        self.with_state(|state| {
            if !reader.stream.is_for(state) {
                return Err(ReadBackupError::NotHosted(NotHosted));
            }
            Ok(off_worker(|| reader.page())?)
        })?
    }
}
