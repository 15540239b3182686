//! Snapshots between nodes: each on a connection of its own, sent as a request with its description, followed by chunks.
//!
//! The receiver confirms each chunk. The sender is only a few chunks ahead, and a single small one on a slow link. A snapshot that was
//! interrupted is an error on both sides, never a shorter snapshot.

use super::{
    connection::{Connection, LaneEnd},
    dial,
    flow::window::{InFlight, Window},
    frame::{FrameKind, LaneMessage},
    handshake::Lane,
    interface::{GroupSnapshotResponse, LinkError, Peer},
    limits::{SNAPSHOT_READ_MAX_MS, SNAPSHOT_WINDOW},
    link_context::{DialedMember, LinkContext},
    outbox::{LaneOutbox, Priority},
    wire::{SnapshotDescriptor, decode_snapshot_response, encode_snapshot_response},
};
use crate::{
    base::limits::CHUNK_WINDOW,
    state::stream::{ChunkSource, SnapshotStream},
};
use futures::future::BoxFuture;
use std::{collections::VecDeque, io, sync::Arc, time::Duration};
use tokio::{sync::mpsc, time::timeout};

/// Sends a snapshot to `member`, under the identity that its lane has authenticated.
///
/// # Errors
/// [`LinkError`].
pub(crate) async fn send(
    context: &LinkContext,
    member: &DialedMember,
    header: SnapshotDescriptor,
    stream: SnapshotStream,
) -> Result<GroupSnapshotResponse, LinkError> {
    let unreachable = || LinkError::Unreachable(member.at.name.clone());
    // The caller means the node that is linked now. A node that takes its place meanwhile gets nothing.
    let expected = member.raft.lane().ok_or_else(unreachable)?.peer.clone();
    // Without room the caller tries again later, with a new snapshot. This one would keep old rows in memory while it waits.
    let _permit = member.snapshots.try_acquire().map_err(|_| unreachable())?;
    let (connection, peer) = dial::open(context, Lane::Snapshot, &member.at).await.map_err(|failure| {
        tracing::debug!(peer = %member.at.name, "cannot send a snapshot: {failure}");
        unreachable()
    })?;
    if peer != expected {
        return Err(unreachable());
    }
    let (window, in_flight) = (Window::new(CHUNK_WINDOW), VecDeque::new());
    let sender = SnapshotSender { connection, stream, window, in_flight, ended: false };
    sender.run(&header).await.map_err(|error| {
        tracing::warn!(peer = %member.at.name, partition = %header.partition, "sending a snapshot failed: {error}");
        LinkError::NoResponse(member.at.name.clone())
    })
}

fn broken(reason: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, reason.to_string())
}

struct SnapshotSender {
    connection: Connection,
    stream: SnapshotStream,
    /// Not shared with other transfers: the receiver acknowledges nothing until it is this one's turn.
    window: Window,
    in_flight: VecDeque<InFlight>,
    ended: bool,
}

impl SnapshotSender {
    fn push(&self, kind: FrameKind, body: Vec<u8>) -> io::Result<()> {
        let pushed = self.connection.outbox().push_local(LaneMessage::new(kind, 0, body), None);
        pushed.map_err(|_| broken("the receiver stopped reading"))
    }

    async fn run(mut self, header: &SnapshotDescriptor) -> io::Result<GroupSnapshotResponse> {
        self.push(FrameKind::Request, header.encoded())?;
        loop {
            while !self.ended
                && self.in_flight.len() < SNAPSHOT_WINDOW
                && let Some(room) = self.window.room(1)
            {
                self.queue_chunk(room).await?;
            }
            let message = self.connection.receive().await.map_err(broken)?;
            match message.kind {
                FrameKind::ChunkAck => {
                    let chunk = self.in_flight.pop_front().ok_or_else(|| broken("unexpected acknowledgment"))?;
                    self.window.acknowledge(chunk);
                }
                FrameKind::Response => return decode_snapshot_response(&message.body).map_err(broken),
                FrameKind::NoResponse => return Err(broken("the receiver rejected the snapshot")),
                _ => return Err(broken("unexpected message from the receiver")),
            }
        }
    }

    /// Queues the next chunk, of about `bytes`, or the end of the snapshot.
    async fn queue_chunk(&mut self, bytes: usize) -> io::Result<()> {
        self.stream.limit_chunks(bytes);
        // What is queued leaves first, because the connection sends nothing while the state is read.
        self.connection.flush().await.map_err(broken)?;
        let chunk = timeout(Duration::from_millis(SNAPSHOT_READ_MAX_MS), self.stream.next()).await;
        match chunk.map_err(|_| broken("timed out reading the local state"))?? {
            Some(chunk) => {
                self.in_flight.push_back(self.window.send(chunk.len()));
                self.push(FrameKind::Chunk, chunk)
            }
            None => {
                self.ended = true;
                self.push(FrameKind::SnapshotEnd, Vec::new())
            }
        }
    }
}

/// The chunks of a snapshot that a peer sends.
struct IncomingChunks {
    /// `None` marks the end.
    chunks: mpsc::Receiver<Option<Vec<u8>>>,
    outbox: Arc<LaneOutbox>,
    ended: bool,
}

impl ChunkSource for IncomingChunks {
    fn next(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            if self.ended {
                return Ok(None);
            }
            let chunk = self.chunks.recv().await.ok_or_else(|| broken("the snapshot transfer was interrupted"))?;
            self.ended = chunk.is_none();
            if !self.ended {
                // The next chunk shows whether the connection is lost.
                let _ = self.outbox.push(LaneMessage::empty(FrameKind::ChunkAck), Priority::Normal);
            }
            Ok(chunk)
        })
    }
}

/// Receives a snapshot from `peer`, and queues the response.
pub(crate) async fn receive(context: &LinkContext, peer: &Peer, connection: &mut Connection) {
    let response = match context.receiving.try_acquire() {
        Ok(_permit) => receive_and_install(context, peer, connection).await,
        Err(_) => Ok(None),
    };
    match response {
        Ok(response) => {
            let response = LaneMessage::response(0, response.as_ref().map(encode_snapshot_response));
            let _ = connection.outbox().push_local(response, None); // a sender that disconnected retries
        }
        Err(error) => {
            tracing::warn!(peer = %peer.name, "receiving a snapshot failed: {error}");
            connection.outbox().abort();
        }
    }
}

async fn receive_and_install(
    context: &LinkContext,
    peer: &Peer,
    connection: &mut Connection,
) -> Result<Option<GroupSnapshotResponse>, LaneEnd> {
    let header = SnapshotDescriptor::decoded(&connection.receive().await?.body);
    let header = header.map_err(|_| LaneEnd::Aborted("malformed snapshot header"))?;
    // Room for the chunks within the window, and for the end marker.
    let (sender, chunks) = mpsc::channel(SNAPSHOT_WINDOW + 1);
    let stream = Box::new(IncomingChunks { chunks, outbox: Arc::clone(connection.outbox()), ended: false });
    let mut installed = context.handler.snapshot(peer, header.partition, header.vote, header.with_stream(stream));
    loop {
        let message = tokio::select! {
            response = &mut installed => return Ok(response),
            message = connection.receive() => message?,
        };
        let chunk = match message.kind {
            FrameKind::Chunk => Some(message.body),
            FrameKind::SnapshotEnd => None,
            _ => return Err(LaneEnd::Aborted("unexpected message from the sender")),
        };
        // A closed channel means that the replica does not want the rest. Its response follows in a moment.
        if let Err(mpsc::error::TrySendError::Full(_)) = sender.try_send(chunk) {
            return Err(LaneEnd::Aborted("the sender exceeded the flow-control window"));
        }
    }
}
