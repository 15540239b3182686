//! The kinds of work for the writers.

use super::{checkpoint_row::CheckpointRow, disk::ChangedRow, metadata::StateHeader};
use crate::protocol::wire::{StoredLogId, StoredVote};
use rollcall_presence::PartitionId;
use std::collections::BTreeMap;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// Called once the work is durable. Dropped without a call if the writer ends before.
pub(crate) type Done = Box<dyn FnOnce() + Send>;

/// A [`Done`], and a receiver that waits for it.
pub(crate) fn completion() -> (Done, oneshot::Receiver<()>) {
    let (done, wait) = oneshot::channel();
    // It does not matter if the receiver was dropped.
    let done = move || {
        let _ = done.send(());
    };
    (Box::new(done), wait)
}

/// A row to set, or to remove if there is no value.
pub(crate) type Change = (Vec<u8>, Option<Vec<u8>>);

/// A log entry in its stored form.
#[derive(Debug, Clone)]
pub(crate) struct SealedEntry {
    /// Its term and index.
    pub id: StoredLogId,
    /// Its envelope.
    pub sealed: Vec<u8>,
}

/// What happens to the last vote of a replica that is dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LastVote {
    /// It stays for the next replica of the partition: this node must not vote again for a leader that it has
    /// abandoned.
    Keep,
    /// It is removed: no other node is left that could rely on it.
    Discard,
}

/// Work on a group's log, or on metadata rows.
pub(crate) enum LogWork {
    Vote(PartitionId, StoredVote, Done),
    Append {
        partition: PartitionId,
        entries: Vec<SealedEntry>,
        /// The reserved room in the queue.
        permit: Option<OwnedSemaphorePermit>,
        /// Called when the entries are durable.
        done: Done,
    },
    /// Remove the entries after this one, or all.
    Truncate(PartitionId, Option<StoredLogId>, Done),
    /// Purge the entries up to this one, once the state is durable that far. This keeps its order with appends: after a
    /// snapshot was installed, there is a gap before the next entry, which is only valid because of the purge. The rows
    /// are removed later, as bulk work.
    Purge(PartitionId, StoredLogId),
    /// Drop a replica. No replica owns its rows afterwards; the caller removes them.
    DropReplica(PartitionId, LastVote, Done),
    /// Mark a replica as being on probation, or remove the mark. This keeps its order with appends, so that no entry is
    /// on disk without the mark.
    Probation(PartitionId, bool, Done),
    /// Set a metadata row.
    PutMetadata(Vec<u8>, Vec<u8>, Done),
    /// Raise the format of the identity to this one, unless it is that high already. No work lowers it.
    RaiseFormat(u8, Done),
    /// Record a checkpoint that is durable, with the headers in it. Their logs may then be purged that far.
    Checkpoint(CheckpointRow, BTreeMap<PartitionId, StateHeader>, Done),
}

impl LogWork {
    pub(super) fn partition(&self) -> Option<PartitionId> {
        match self {
            Self::Vote(p, ..)
            | Self::Append { partition: p, .. }
            | Self::Truncate(p, ..)
            | Self::Purge(p, _)
            | Self::DropReplica(p, ..)
            | Self::Probation(p, ..) => Some(*p),
            Self::PutMetadata(..) | Self::RaiseFormat(..) | Self::Checkpoint(..) => None,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Append { entries, .. } => entries.iter().map(|e| e.sealed.len()).sum(),
            _ => 0,
        }
    }
}

/// The rows that an entry changed, and the new header. They take effect on disk together.
pub(crate) struct StateWork {
    pub partition: PartitionId,
    pub rows: Vec<ChangedRow>,
    /// The header. Only the last one of a batch is encoded.
    pub header: StateHeader,
    /// The size of the rows.
    pub bytes: usize,
    /// The reserved room in the overlay.
    pub permit: Option<OwnedSemaphorePermit>,
    /// Called when the rows are durable.
    pub done: Done,
}

/// Work that is not urgent.
pub(crate) enum BulkWork {
    /// Write rows of a snapshot that is being installed. One chunk has at most half of a batch's bulk work.
    Rows(Vec<Change>, Done),
    /// Remove all rows of `from..to`.
    DeleteRange(Vec<u8>, Vec<u8>, Done),
}
