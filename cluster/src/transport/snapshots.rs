//! Snapshots between nodes: each on a connection of its own, sent in chunks.
//!
//! The receiver confirms each chunk. The sender is only a few chunks ahead, and a single small one on a slow link. Both sides send
//! keep-alive messages, and a side that receives nothing aborts. A snapshot that was interrupted is an error on both sides, never a shorter
//! snapshot.

use super::{
    dial::{self, DialFailure},
    flow::window::{InFlight, Window},
    frame::{FrameKind, LaneMessage, Messages},
    handshake::Lane,
    interface::{GroupSnapshot, GroupSnapshotResponse, LinkError, Peer},
    limits::{
        HANDSHAKE_MAX_MS, OTHER_QUEUE_MAX_MESSAGES, RAFT_QUEUE_MAX_BYTES, SNAPSHOT_IDLE_TIMEOUT_MS,
        SNAPSHOT_KEEPALIVE_MS, SNAPSHOT_WINDOW,
    },
    link_context::{DialedMember, LinkContext},
    outbox::{Incoming, LaneOutbox},
    wire::{SnapshotDescriptor, decode_snapshot_response, encode_snapshot_response},
};
use crate::{
    base::limits::CHUNK_WINDOW,
    state::stream::{ChunkSource, SnapshotStream},
};
use bytes::Bytes;
use futures::future::BoxFuture;
use std::{collections::VecDeque, io, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, Interval, MissedTickBehavior, interval},
};

const IDLE_TIMEOUT: Duration = Duration::from_millis(SNAPSHOT_IDLE_TIMEOUT_MS);

fn keepalive_ticks() -> Interval {
    let mut ticks = interval(Duration::from_millis(SNAPSHOT_KEEPALIVE_MS));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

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
    let opened = async {
        let endpoint = context.transport.endpoint(&context.dial_address(&member.at), &member.at.address);
        let unreachable = |error: tonic::transport::Error| DialFailure::Unreachable(error.to_string());
        let channel = endpoint.map_err(unreachable)?.connect().await.map_err(unreachable)?;
        let room = (OTHER_QUEUE_MAX_MESSAGES, RAFT_QUEUE_MAX_BYTES);
        dial::open(context, channel, Lane::Snapshot, Some(member), room).await
    };
    let opened = tokio::time::timeout(Duration::from_millis(HANDSHAKE_MAX_MS), opened).await;
    let (abort_guard, incoming, peer) = match opened {
        Ok(Ok(opened)) => opened,
        Ok(Err(failure)) => {
            tracing::debug!(peer = %member.at.name, "cannot send a snapshot: {failure}");
            return Err(unreachable());
        }
        Err(_) => return Err(unreachable()),
    };
    if peer != expected {
        return Err(unreachable());
    }
    let (window, in_flight) = (Window::new(CHUNK_WINDOW), VecDeque::new());
    let sending = SnapshotSender { outbox: &abort_guard.0, incoming, stream, sent: 0, window, in_flight, ended: false };
    let sent = sending.run(&header).await.inspect_err(|error| {
        tracing::warn!(peer = %member.at.name, partition = %header.partition, "sending a snapshot failed: {error}");
    });
    drop(abort_guard);
    sent.map_err(|_| LinkError::NoResponse(member.at.name.clone()))
}

fn broken(reason: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, reason)
}

struct SnapshotSender<'a> {
    outbox: &'a LaneOutbox,
    incoming: Incoming,
    stream: SnapshotStream,
    sent: usize,
    /// Not shared with other transfers: the receiver acknowledges nothing until it is this one's turn.
    window: Window,
    in_flight: VecDeque<InFlight>,
    ended: bool,
}

impl SnapshotSender<'_> {
    fn push(&self, message: LaneMessage) -> io::Result<()> {
        self.outbox.push(message).map_err(|_| broken("the receiver stopped reading"))
    }

    async fn run(mut self, header: &SnapshotDescriptor) -> io::Result<GroupSnapshotResponse> {
        self.push(LaneMessage::new(FrameKind::SnapshotHeader, 0, header.encoded()))?;
        let mut ticks = keepalive_ticks();
        let mut received = Instant::now();
        loop {
            while !self.ended
                && self.in_flight.len() < SNAPSHOT_WINDOW
                && let Some(room) = self.window.room(1)
            {
                self.stream.limit_chunks(room);
                let chunk = tokio::time::timeout(IDLE_TIMEOUT, self.stream.next()).await;
                self.chunk(chunk.map_err(|_| broken("timed out reading the local state"))??)?;
            }
            tokio::select! {
                frame = self.incoming.message() => {
                    let frame = frame.ok().flatten().ok_or_else(|| broken("the receiver disconnected"))?;
                    received = Instant::now();
                    if let Some(response) = self.received(frame)? {
                        return decode_snapshot_response(&response).map_err(|_| broken("malformed response"));
                    }
                }
                _ = ticks.tick() => self.push(LaneMessage::empty(FrameKind::KeepAlive))?,
                () = tokio::time::sleep_until(received + IDLE_TIMEOUT) => return Err(broken("the receiver timed out")),
            }
        }
    }

    fn chunk(&mut self, chunk: Option<Vec<u8>>) -> io::Result<()> {
        match chunk {
            Some(chunk) => {
                self.sent += 1;
                self.in_flight.push_back(self.window.send(chunk.len()));
                self.push(LaneMessage::new(FrameKind::Chunk, self.sent as u64, chunk))
            }
            None => {
                self.ended = true;
                self.push(LaneMessage::new(FrameKind::SnapshotEnd, self.sent as u64, Bytes::new()))
            }
        }
    }

    fn received(&mut self, frame: Bytes) -> io::Result<Option<Bytes>> {
        for message in Messages::of(frame) {
            let message = message.map_err(|_| broken("malformed frame from the receiver"))?;
            match message.kind {
                FrameKind::ChunkAck => {
                    let chunk = self.in_flight.pop_front().ok_or_else(|| broken("unexpected acknowledgment"))?;
                    self.window.acknowledge(chunk);
                }
                FrameKind::KeepAlive => {}
                FrameKind::Response => return Ok(Some(message.body)),
                FrameKind::NoResponse | FrameKind::Goodbye => return Err(broken("the receiver rejected the snapshot")),
                _ => return Err(broken("unexpected message from the receiver")),
            }
        }
        Ok(None)
    }
}

/// The chunks of a snapshot that a peer sends.
struct IncomingChunks {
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
            match self.chunks.recv().await {
                Some(Some(chunk)) => {
                    let _ = self.outbox.push(LaneMessage::empty(FrameKind::ChunkAck)); // the next chunk shows whether the stream is lost
                    Ok(Some(chunk))
                }
                Some(None) => {
                    self.ended = true;
                    Ok(None)
                }
                None => Err(broken("the snapshot transfer was interrupted")),
            }
        })
    }
}

/// Receives a snapshot from `peer`, and sends the response.
pub(crate) async fn receive(context: &LinkContext, peer: &Peer, incoming: &mut Incoming, outbox: &Arc<LaneOutbox>) {
    let Ok(_permit) = context.receiving.try_acquire() else {
        let _ = outbox.push(LaneMessage::empty(FrameKind::NoResponse)); // the sender tries again
        return;
    };
    let response = match receive_and_install(context, peer, incoming, outbox).await {
        Ok(Some(response)) => LaneMessage::new(FrameKind::Response, 0, encode_snapshot_response(&response)),
        Ok(None) => LaneMessage::empty(FrameKind::NoResponse),
        Err(error) => {
            tracing::warn!(peer = %peer.name, "receiving a snapshot failed: {error}");
            return outbox.abort();
        }
    };
    let _ = outbox.push(response); // a sender that disconnected retries
}

async fn receive_and_install(
    context: &LinkContext,
    peer: &Peer,
    incoming: &mut Incoming,
    outbox: &Arc<LaneOutbox>,
) -> io::Result<Option<GroupSnapshotResponse>> {
    // Room for the chunks within the window, and for the end marker.
    let (sender, chunks) = mpsc::channel(SNAPSHOT_WINDOW + 1);
    let mut receiving = SnapshotReceiver { sender: Some(sender), received: 0 };
    let frame = tokio::time::timeout(IDLE_TIMEOUT, incoming.message())
        .await
        .map_err(|_| broken("timed out waiting for the snapshot header"))?;
    let frame = frame.ok().flatten().ok_or_else(|| broken("the snapshot header is missing"))?;
    let mut messages = Messages::of(frame);
    let header = match messages.next() {
        Some(Ok(message)) if message.kind == FrameKind::SnapshotHeader => {
            SnapshotDescriptor::decoded(&message.body).ok()
        }
        _ => None,
    };
    let header = header.ok_or_else(|| broken("malformed snapshot header"))?;
    receiving.messages(messages)?;
    let (partition, vote) = (header.partition, header.vote);
    let stream = Box::new(IncomingChunks { chunks, outbox: Arc::clone(outbox), ended: false });
    let snapshot: GroupSnapshot = header.with_stream(stream);
    let mut installed = context.handler.snapshot(peer, partition, vote, snapshot);
    let mut ticks = keepalive_ticks();
    let mut received = Instant::now();
    loop {
        tokio::select! {
            response = &mut installed => return Ok(response),
            _ = outbox.aborted() => return Err(broken("the sender stopped reading")),
            frame = incoming.message() => {
                receiving.messages(Messages::of(frame.ok().flatten().ok_or_else(|| broken("the sender disconnected"))?))?;
                received = Instant::now();
            }
            _ = ticks.tick() => outbox.push(LaneMessage::empty(FrameKind::KeepAlive)).map_err(|_| broken("the sender disconnected"))?,
            () = tokio::time::sleep_until(received + IDLE_TIMEOUT) => return Err(broken("the sender timed out")),
        }
    }
}

struct SnapshotReceiver {
    sender: Option<mpsc::Sender<Option<Vec<u8>>>>,
    received: u64,
}

impl SnapshotReceiver {
    fn messages(&mut self, messages: Messages) -> io::Result<()> {
        for message in messages {
            let message = message.map_err(|_| broken("malformed frame from the sender"))?;
            match message.kind {
                FrameKind::KeepAlive => {}
                FrameKind::Chunk if message.id == self.received + 1 => {
                    self.received += 1;
                    self.put(Some(message.body.into()))?;
                }
                FrameKind::SnapshotEnd if message.id == self.received => {
                    self.put(None)?;
                    self.sender = None;
                }
                _ => return Err(broken("unexpected message from the sender")),
            }
        }
        Ok(())
    }

    fn put(&self, chunk: Option<Vec<u8>>) -> io::Result<()> {
        let sender = self.sender.as_ref().ok_or_else(|| broken("data follows the end of the snapshot"))?;
        match sender.try_send(chunk) {
            Ok(()) => Ok(()),
            Err(mpsc::error::TrySendError::Full(_)) => Err(broken("the sender exceeded the flow-control window")),
            // The receiver does not want the rest. Its response follows in a moment.
            Err(mpsc::error::TrySendError::Closed(_)) => Ok(()),
        }
    }
}
