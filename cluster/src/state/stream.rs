//! Streams a partition's state in chunks, as it was at one moment, while more entries are applied.
//!
//! This is copy on write: if a row changes before the stream has reached it, its old value is kept. A backup needs
//! the rows in order, so it keeps the value until it gets there. A snapshot sends it with the next chunk, and then keeps
//! only the key. If too much has to be kept, the stream fails, and the receiver has to start again.

use super::{
    rows::{Rows, ScannedRow},
    shared_state::SharedState,
};
use crate::{
    limits::{SNAPSHOT_CHUNK_BYTES, STREAM_RETAINED_MAX_BYTES, STREAM_SLICE_BYTES},
    store::{
        envelope::{self, ContentKind},
        key,
        metadata::{Digest, StateHeader},
    },
};
use bincode::{Decode, Encode};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rollcall_presence::codec;
use std::{collections::BTreeMap, io, sync::Arc};

/// A relative key, and a value in its envelope or a piece of one.
pub(crate) type SealedRow = (Vec<u8>, Vec<u8>);

/// A part of a snapshot, as it is sent.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Chunk {
    /// The header of the rows that follow. Its epoch has no meaning for the receiver.
    Header(StateHeader),
    /// Rows: relative keys, and values in their envelopes.
    Rows(Vec<SealedRow>),
}

impl Chunk {
    /// The stored form.
    #[must_use]
    pub(crate) fn sealed(&self) -> Vec<u8> {
        envelope::seal(ContentKind::SnapshotChunk, &codec::encode(self))
    }

    /// Reads the stored form.
    ///
    /// # Errors
    /// When it is corrupt or not of this kind.
    pub(crate) fn opened(sealed: &[u8]) -> io::Result<Self> {
        let corrupt = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
        let payload = envelope::open(ContentKind::SnapshotChunk, sealed).map_err(|e| corrupt(e.to_string()))?;
        codec::decode(payload).map_err(|e| corrupt(e.to_string()))
    }
}

/// A source of a snapshot's chunks: this node's state, or another node.
pub trait ChunkSource: Send {
    /// The next chunk in its envelope; `None` at the end.
    fn next(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>>;

    /// The header of the rows, if all of them are on this disk already and no chunks are left.
    #[allow(private_interfaces, reason = "only this crate's local snapshots override it")]
    fn staged(&self) -> Option<&StateHeader> {
        None
    }

    /// An estimate of how much was streamed; 0 if that is not known.
    fn percent(&self) -> u8 {
        0
    }
}

/// A snapshot that is being sent or received.
pub(crate) type SnapshotStream = Box<dyn ChunkSource>;

/// The memory that a kept row takes besides its key and value: two vectors, their allocations, and room in the map.
const ROW_OVERHEAD_BYTES: usize = 96;

fn memory_of(key: &[u8], value: Option<&[u8]>) -> usize {
    ROW_OVERHEAD_BYTES + key.len() + value.map_or(0, <[u8]>::len)
}

#[derive(Debug, Default)]
struct RetainedRows {
    /// The stream has passed all rows before this key.
    next: Vec<u8>,
    ended: bool,
    broken: bool,
    /// The changed rows from `next` on. Those without a value are skipped: they are new, or go out through `early`.
    rows: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// Old rows that are streamed next, out of order; `None` if the order matters.
    early: Option<Vec<SealedRow>>,
    /// The memory of `rows` and `early`.
    bytes: usize,
}

impl RetainedRows {
    /// Takes about [`STREAM_SLICE_BYTES`] of the rows that go out early.
    fn take_early(&mut self) -> Vec<SealedRow> {
        let (mut slice, mut bytes) = (Vec::new(), 0);
        while bytes < STREAM_SLICE_BYTES
            && let Some((key, value)) = self.early.as_mut().and_then(Vec::pop)
        {
            bytes += key.len() + value.len();
            self.bytes -= memory_of(&key, Some(&value));
            slice.push((key, value));
        }
        slice
    }

    /// Takes about [`STREAM_SLICE_BYTES`] of the next rows in order. Where a row has changed, its old value counts.
    fn take_in_order(&mut self, rows: &Rows) -> io::Result<Vec<SealedRow>> {
        let (mut slice, mut bytes, from) = (Vec::new(), 0, self.next.clone());
        let mut current = rows.scan(&from, &[u8::MAX]).peekable();
        while bytes < STREAM_SLICE_BYTES {
            let is_next = |old: &Vec<u8>, row: Option<&ScannedRow>| {
                row.is_none_or(|row| row.as_ref().is_ok_and(|(key, _)| old <= key))
            };
            let (key, value) = match self.rows.first_entry().filter(|old| is_next(old.key(), current.peek())) {
                Some(old) => {
                    let (key, value) = old.remove_entry();
                    self.bytes -= memory_of(&key, value.as_deref());
                    current.next_if(|row| row.as_ref().is_ok_and(|(changed, _)| *changed == key));
                    (key, value)
                }
                None => match current.next().transpose()? {
                    Some((key, value)) => (key, Some(value)),
                    None => {
                        self.ended = true;
                        break;
                    }
                },
            };
            bytes += key.len() + value.as_ref().map_or(0, Vec::len);
            self.next.clone_from(&key);
            self.next.push(0); // the smallest key after this one
            slice.extend(value.map(|value| (key, value)));
        }
        Ok(slice)
    }
}

/// The old values of rows that changed after the stream began.
#[derive(Debug, Default)]
pub(crate) struct OldRows(Mutex<RetainedRows>);

impl OldRows {
    /// Keeps the old value of `key`, if the stream has not passed it yet and this is the row's first change.
    pub(crate) fn keep(&self, key: &[u8], mut old: Option<&[u8]>) {
        let kept = &mut *self.0.lock();
        if kept.ended || kept.broken || key < kept.next.as_slice() || kept.rows.contains_key(key) {
            return;
        }
        if let Some(early) = &mut kept.early
            && let Some(old) = old.take()
        {
            kept.bytes += memory_of(key, Some(old));
            early.push((key.to_vec(), old.to_vec()));
        }
        kept.bytes += memory_of(key, old);
        kept.rows.insert(key.to_vec(), old.map(<[u8]>::to_vec));
        if kept.bytes > STREAM_RETAINED_MAX_BYTES {
            *kept = RetainedRows { broken: true, ..RetainedRows::default() };
        }
    }

    /// Makes the stream fail.
    pub(crate) fn abort(&self) {
        self.0.lock().broken = true;
    }
}

/// Streams this node's state.
pub(crate) struct StateStream {
    shared_state: Arc<SharedState>,
    header: Option<StateHeader>,
    kept: Arc<OldRows>,
    users: u64,
    /// The users that the stream has reached, and the last of them.
    reached: (u64, Vec<u8>),
}

impl StateStream {
    /// Streams the state of `shared_state`, which has this `header`. `kept` must have been registered at the same moment.
    #[must_use]
    pub(crate) fn new(shared_state: Arc<SharedState>, header: StateHeader, kept: Arc<OldRows>) -> Self {
        Self { shared_state, users: header.ledger.users, header: Some(header), kept, reached: (0, Vec::new()) }
    }

    /// Whether it streams the state of `shared_state`.
    pub(crate) fn is_for(&self, shared_state: &Arc<SharedState>) -> bool {
        Arc::ptr_eq(&self.shared_state, shared_state)
    }

    /// The next few rows as they were when the stream began; `None` at the end. They come in order unless the stream is
    /// read as a [`ChunkSource`].
    ///
    /// # Errors
    /// When they cannot be read, or too many have changed meanwhile.
    pub(crate) fn next_rows(&mut self) -> io::Result<Option<Vec<SealedRow>>> {
        // No entry is applied while the rows are read, so none of them changes before the stream has passed it.
        self.shared_state.with_rows(|rows| {
            let mut kept = self.kept.0.lock();
            if kept.broken {
                return Err(io::Error::other(
                    "the state changed faster than it could be streamed; the transfer must restart",
                ));
            }
            if kept.ended {
                return Ok(None);
            }
            let early = kept.take_early();
            if !early.is_empty() {
                return Ok(Some(early));
            }
            let slice = kept.take_in_order(rows)?;
            for user in slice.iter().filter_map(|(key, _)| key::user_of(key)) {
                if user != self.reached.1 {
                    self.reached = (self.reached.0 + 1, user.to_vec());
                }
            }
            Ok(Some(slice))
        })
    }
}

impl ChunkSource for StateStream {
    fn next(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            if let Some(header) = self.header.take() {
                // The receiver of a snapshot accepts rows in any order.
                self.kept.0.lock().early = Some(Vec::new());
                return Ok(Some(Chunk::Header(header).sealed()));
            }
            let (mut chunk, mut bytes) = (Vec::new(), 0);
            while bytes < SNAPSHOT_CHUNK_BYTES
                && let Some(rows) = self.next_rows()?
            {
                bytes += bytes_of(&rows);
                chunk.extend(rows);
                tokio::task::yield_now().await;
            }
            Ok((!chunk.is_empty()).then(|| Chunk::Rows(chunk).sealed()))
        })
    }

    /// The share of the users that the stream has reached. The size of a state is not known.
    fn percent(&self) -> u8 {
        u8::try_from(self.reached.0 * 100 / self.users.max(1)).unwrap_or(u8::MAX).min(99)
    }
}

/// The size of the keys and values of `rows`.
pub(crate) fn bytes_of(rows: &[SealedRow]) -> usize {
    rows.iter().map(|(key, value)| key.len() + value.len()).sum()
}

/// Adds up received rows, to compare them with the digest in their header.
#[derive(Debug, Default)]
pub(crate) struct ReceivedDigest {
    /// The digest of the rows so far.
    pub digest: Digest,
}

impl ReceivedDigest {
    /// Adds rows to the digest.
    pub(crate) fn add(&mut self, rows: &[(Vec<u8>, Vec<u8>)]) {
        for (key, value) in rows {
            self.digest.add(key, value);
        }
    }
}
