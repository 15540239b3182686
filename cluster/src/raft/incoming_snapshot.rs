//! Receives a snapshot: writes its rows under a new prefix, which is not read yet, and verifies their digest.
//!
//! This happens before openraft learns of the snapshot, because openraft treats an install that is interrupted as a broken store, and stops
//! the group. A staged snapshot is complete and durable, so installing it is only a switch.

use crate::{
    state::{
        shared_state::SharedState,
        stream::{Chunk, ChunkSource, ReceivedDigest, SnapshotStream},
    },
    storage::{
        key,
        metadata::StateHeader,
        work::{BulkWork, Change, completion},
        writer::Writer,
    },
};
use futures::future::BoxFuture;
use std::{io, sync::Arc};

/// A snapshot with all its rows on this disk.
struct StagedSnapshot(StateHeader);

impl ChunkSource for StagedSnapshot {
    /// No chunks are left to receive.
    fn next(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        Box::pin(std::future::ready(Ok(None)))
    }

    fn staged(&self) -> Option<&StateHeader> {
        Some(&self.0)
    }
}

/// Removes the rows under `prefix` when it is dropped. No deletion of a user would reach them.
struct IncompleteRows<'a> {
    writer: &'a Writer,
    prefix: Option<&'a [u8]>,
}

impl Drop for IncompleteRows<'_> {
    fn drop(&mut self) {
        if let Some(prefix) = self.prefix {
            self.writer.queue().bulk(BulkWork::DeleteRange(prefix.to_vec(), key::after(prefix), Box::new(|| {})));
        }
    }
}

/// Writes the rows of `stream` to disk, for the state of `shared_state`. Only one snapshot can be staged at a time, because all use the same
/// prefix.
///
/// # Errors
/// When the stream is interrupted or corrupt, or the writer has ended. The state is unchanged, and the rows that arrived are removed.
pub(crate) async fn stage(
    shared_state: &SharedState,
    writer: &Writer,
    mut stream: SnapshotStream,
) -> io::Result<SnapshotStream> {
    let corrupt = |reason: &str| io::Error::new(io::ErrorKind::InvalidData, reason.to_owned());
    let epoch = shared_state.header().epoch.wrapping_add(1);
    let prefix = key::state_prefix(shared_state.partition(), epoch);
    // Rows left by an interrupted transfer would make the digest wrong at the next start.
    delete_range(writer, prefix.clone(), key::after(&prefix)).await?;
    let mut incomplete = IncompleteRows { writer, prefix: Some(&prefix) };
    let first = stream.next().await?.ok_or_else(|| corrupt("the snapshot is empty"))?;
    let Chunk::Header(header, protocol_version) = Chunk::opened(&first)? else {
        return Err(corrupt("the snapshot does not begin with a header"));
    };
    writer.require_protocol(protocol_version).await?;
    let mut received = ReceivedDigest::default();
    while let Some(chunk) = stream.next().await? {
        let Chunk::Rows(rows) = Chunk::opened(&chunk)? else {
            return Err(corrupt("the snapshot has two headers"));
        };
        received.add(&rows);
        let absolute = |(key, value): (Vec<u8>, Vec<u8>)| ([prefix.as_slice(), &key].concat(), Some(value));
        write(writer, rows.into_iter().map(absolute).collect()).await?;
    }
    if received.digest != header.digest {
        return Err(corrupt("the snapshot's rows do not match the digest in its header"));
    }
    incomplete.prefix = None;
    // openraft says which entry and members the snapshot belongs to.
    Ok(Box::new(StagedSnapshot(StateHeader { epoch, applied: None, members: Arc::default(), ..header })))
}

/// Waits until `rows` are durable.
async fn write(writer: &Writer, rows: Vec<Change>) -> io::Result<()> {
    let (done, wait) = completion();
    writer.queue().bulk(BulkWork::Rows(rows, done));
    wait.await.map_err(|_| writer_stopped())
}

/// Removes a range of rows, and waits until they are gone.
///
/// # Errors
/// When the writer has ended.
pub(crate) async fn delete_range(writer: &Writer, from: Vec<u8>, to: Vec<u8>) -> io::Result<()> {
    let (done, swept) = completion();
    writer.queue().bulk(BulkWork::DeleteRange(from, to, done));
    swept.await.map_err(|_| writer_stopped())
}

/// The error of a task that waited for a writer which has ended.
pub(super) fn writer_stopped() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the store's writer has stopped")
}
