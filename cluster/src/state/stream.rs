//! Streams a partition's state in chunks, as it was at one moment, while more entries are applied.
//!
//! This is copy on write: if a row changes before the stream has reached it, its old value is kept. If too many old
//! values have to be kept, the stream fails, and the receiver has to start again.

use super::shared_state::SharedState;
use crate::{
    limits::{SNAPSHOT_CHUNK_BYTES, STREAM_RETAINED_MAX_BYTES},
    store::{
        envelope::{self, ContentKind},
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
}

/// A snapshot that is being sent or received.
pub(crate) type SnapshotStream = Box<dyn ChunkSource>;

#[derive(Debug, Default)]
struct RetainedRows {
    /// The stream has passed all rows before this key.
    next: Vec<u8>,
    ended: bool,
    broken: bool,
    rows: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    bytes: usize,
}

/// The old values of rows that changed after the stream began.
#[derive(Debug, Default)]
pub(crate) struct OldRows(Mutex<RetainedRows>);

impl OldRows {
    /// Keeps the old value of `key`, if the stream has not passed it yet and this is the row's first change.
    pub(crate) fn keep(&self, key: &[u8], old: Option<&[u8]>) {
        let mut kept = self.0.lock();
        if kept.ended || kept.broken || key < kept.next.as_slice() || kept.rows.contains_key(key) {
            return;
        }
        kept.bytes += key.len() + old.map_or(0, <[u8]>::len);
        kept.rows.insert(key.to_vec(), old.map(<[u8]>::to_vec));
        if kept.bytes > STREAM_RETAINED_MAX_BYTES {
            kept.rows.clear();
            kept.broken = true;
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
}

impl StateStream {
    /// Streams the state of `shared_state`, which has this `header`. `kept` must have been registered at the same moment.
    #[must_use]
    pub(crate) fn new(shared_state: Arc<SharedState>, header: StateHeader, kept: Arc<OldRows>) -> Self {
        Self { shared_state, header: Some(header), kept }
    }

    fn step(&mut self) -> io::Result<Option<Vec<u8>>> {
        if let Some(header) = self.header.take() {
            return Ok(Some(Chunk::Header(header).sealed()));
        }
        Ok(self.next_rows()?.map(|rows| Chunk::Rows(rows).sealed()))
    }

    /// Whether it streams the state of `shared_state`.
    pub(crate) fn is_for(&self, shared_state: &Arc<SharedState>) -> bool {
        Arc::ptr_eq(&self.shared_state, shared_state)
    }

    /// The next rows, in order, as they were when the stream began; `None` at the end.
    ///
    /// # Errors
    /// When they cannot be read, or too many have changed meanwhile.
    pub(crate) fn next_rows(&self) -> io::Result<Option<Vec<SealedRow>>> {
        // No entry is applied while this chunk is read, so no row changes before the stream has passed it.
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
            let mut chunk = Vec::new();
            let mut bytes = 0;
            let mut last = None;
            let mut now = rows.scan(&kept.next, &[u8::MAX]).peekable();
            let mut then = kept.rows.iter().peekable();
            while bytes < SNAPSHOT_CHUNK_BYTES {
                // If a row has an old value, that one is streamed. Both sources are in order.
                let old_first = match (now.peek(), then.peek()) {
                    (Some(Ok((key, _))), Some((old, _))) => *old <= key,
                    (None, Some(_)) => true,
                    _ => false,
                };
                let (key, value) = if old_first {
                    let Some((key, value)) = then.next() else { break };
                    now.next_if(|row| row.as_ref().is_ok_and(|(k, _)| k == key));
                    (key.clone(), value.clone())
                } else {
                    let Some(row) = now.next() else { break };
                    let (key, value) = row?;
                    (key, Some(value))
                };
                bytes += key.len() + value.as_ref().map_or(0, Vec::len);
                last = Some(key.clone());
                chunk.extend(value.map(|value| (key, value)));
            }
            drop((now, then));
            match last {
                Some(mut key) => {
                    key.push(0); // the smallest key after this one
                    kept.rows = kept.rows.split_off(&key);
                    kept.bytes = kept.rows.iter().map(|(k, v)| k.len() + v.as_ref().map_or(0, Vec::len)).sum();
                    kept.next = key;
                }
                None => kept.ended = true,
            }
            Ok((!kept.ended).then_some(chunk))
        })
    }
}

impl ChunkSource for StateStream {
    fn next(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        let step = self.step();
        Box::pin(std::future::ready(step))
    }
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
