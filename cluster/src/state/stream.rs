//! Streams a partition's state in chunks, as it was at one moment, while more entries are applied.
//!
//! Rows that change meanwhile are streamed with their [old values](super::old_rows).

use super::{
    old_rows::{OldRows, SealedRow},
    shared_state::SharedState,
};
use crate::{
    base::{limits::SNAPSHOT_CHUNK_BYTES, off_worker::off_worker},
    protocol::envelope::{self, ContentKind},
    storage::{
        key,
        metadata::{Digest, StateHeader},
    },
};
use futures::future::BoxFuture;
use rollcall_presence::{PROTOCOL_VERSION, codec, message_codec};
use std::{io, sync::Arc};

/// A part of a snapshot, as it is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Chunk {
    /// The header of the rows that follow, and the newest protocol version that they may have been written under. The header's epoch has
    /// no meaning for the receiver.
    Header(StateHeader, u16),
    /// Rows: relative keys, and values in their envelopes.
    Rows(Vec<SealedRow>),
}
message_codec!(enum Chunk {
    0 => Header(header, protocol_version),
    1 => Rows(rows),
});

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

    /// Asks for chunks of about this size from now on, for a slow link.
    fn limit_chunks(&mut self, _bytes: usize) {}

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

/// Streams this node's state.
pub(crate) struct StateStream {
    shared_state: Arc<SharedState>,
    header: Option<StateHeader>,
    protocol_version: u16,
    kept: Arc<OldRows>,
    users: u64,
    chunk_bytes: usize,
    /// The users that the stream has reached, and the last of them.
    reached: (u64, Vec<u8>),
}

impl StateStream {
    /// Starts a stream of the current state. Also returns its header and the number of its last step.
    #[must_use]
    pub(crate) fn start(shared_state: &Arc<SharedState>) -> (StateHeader, u64, Self) {
        let (shared_state, kept) = (Arc::clone(shared_state), Arc::default());
        let (header, seq) = shared_state.watch_rows(&kept);
        let (users, chunk_bytes, reached) = (header.ledger.users, SNAPSHOT_CHUNK_BYTES, (0, Vec::new()));
        let (protocol_version, own) = (PROTOCOL_VERSION, Some(header.clone()));
        (header, seq, Self { shared_state, header: own, protocol_version, kept, users, chunk_bytes, reached })
    }

    /// The same stream, for a state that has no rows of a newer protocol version than this one.
    #[must_use]
    pub(crate) fn with_protocol_version(self, protocol_version: u16) -> Self {
        Self { protocol_version, ..self }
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
            let from = kept.next.clone();
            let slice = off_worker(|| kept.take_in_order(rows.scan_stored(&from, &[u8::MAX], false)))?;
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
                return Ok(Some(Chunk::Header(header, self.protocol_version).sealed()));
            }
            let (mut chunk, mut bytes) = (Vec::new(), 0);
            while bytes < self.chunk_bytes
                && let Some(rows) = self.next_rows()?
            {
                bytes += bytes_of(&rows);
                chunk.extend(rows);
                tokio::task::yield_now().await;
            }
            Ok((!chunk.is_empty()).then(|| Chunk::Rows(chunk).sealed()))
        })
    }

    fn limit_chunks(&mut self, bytes: usize) {
        self.chunk_bytes = bytes.clamp(1, SNAPSHOT_CHUNK_BYTES);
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
