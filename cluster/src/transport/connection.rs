//! The TLS connection of one lane. It sends the messages of the lane's outbox, and receives those of the other side.
//!
//! It has no task of its own: it sends while its owner waits in [`Connection::receive`]. Until the other side has proved the cluster
//! key, only short messages are accepted.

use super::{
    frame::{FrameDecoder, FrameKind, LaneMessage},
    limits::{BATCH_MAX_BYTES, CLOSE_MAX_MS, HANDSHAKE_MESSAGE_MAX_BYTES, MESSAGE_MAX_BYTES, READ_BYTES},
    liveness::{Liveness, LivenessAction},
    outbox::LaneOutbox,
    socket::Socket,
};
use bytes::BytesMut;
use std::{
    future::poll_fn,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};
use thiserror::Error;
use tokio::{io::AsyncWrite, time::timeout};
use tokio_rustls::TlsStream;
use tokio_util::{
    codec::Decoder,
    io::{poll_read_buf, poll_write_buf},
};

/// Why a lane has ended.
#[derive(Debug, Error)]
pub(crate) enum LaneEnd {
    #[error("closed by the peer")]
    Closed,
    /// The connection failed, or its bytes were altered or malformed.
    #[error("connection lost: {0}")]
    Lost(#[from] io::Error),
    /// This node has ended it.
    #[error("{0}")]
    Aborted(&'static str),
}

/// Dropping it closes the connection and the outbox.
pub(crate) struct Connection {
    stream: TlsStream<Socket>,
    outbox: Arc<LaneOutbox>,
    decoder: FrameDecoder,
    received: BytesMut,
    sending: BytesMut,
    /// `None` during the handshake, which has a deadline of its own.
    liveness: Option<Liveness>,
    is_shut_down: bool,
}

impl Connection {
    /// A connection whose outbox holds up to `queue_max_messages`.
    #[must_use]
    pub(crate) fn new(stream: TlsStream<Socket>, queue_max_messages: usize) -> Self {
        Self {
            stream,
            outbox: LaneOutbox::new(queue_max_messages),
            decoder: FrameDecoder::new(HANDSHAKE_MESSAGE_MAX_BYTES),
            received: BytesMut::new(),
            sending: BytesMut::new(),
            liveness: None,
            is_shut_down: false,
        }
    }

    pub(crate) fn outbox(&self) -> &Arc<LaneOutbox> {
        &self.outbox
    }

    /// Ends the handshake. From now on messages may have their full size, and the lane ends after `silence_max_ms` without a byte.
    pub(crate) fn set_authenticated(&mut self, silence_max_ms: u64) {
        self.decoder = FrameDecoder::new(MESSAGE_MAX_BYTES);
        self.liveness = Some(Liveness::new(silence_max_ms));
    }

    /// Sends what is queued until a message arrives. Canceling this loses nothing.
    pub(crate) async fn receive(&mut self) -> Result<LaneMessage, LaneEnd> {
        poll_fn(|cx| self.poll_receive(cx)).await.inspect_err(|end| {
            if matches!(end, LaneEnd::Aborted(_)) {
                self.stream.get_ref().0.reset_on_close();
            }
        })
    }

    /// Sends as much of what is queued as the socket takes without waiting.
    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        let _: Poll<()> = poll_fn(|cx| Poll::Ready(self.poll_send(cx))).await?;
        Ok(())
    }

    /// Sends what is queued, and waits until the other side has closed too. An earlier close could discard what it has not read yet.
    pub(crate) async fn close(mut self) {
        self.outbox.finish();
        let drain = async { while self.receive().await.is_ok() {} };
        let _ = timeout(Duration::from_millis(CLOSE_MAX_MS), drain).await; // the other side may be gone, or too slow
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<LaneMessage, LaneEnd>> {
        loop {
            // Messages that arrived together are handled first, so that their responses leave together.
            while let Some(message) = self.decoder.decode(&mut self.received)? {
                if message.len() > BATCH_MAX_BYTES {
                    self.received = BytesMut::from(&self.received[..]); // frees the large buffer
                }
                if message.kind != FrameKind::KeepAlive {
                    return Poll::Ready(Ok(message));
                }
            }
            self.check_liveness(cx);
            self.outbox.register(cx.waker()).map_err(LaneEnd::Aborted)?;
            // Receiving continues while the socket takes no more data. Otherwise two full sides would wait for each other.
            let _: Poll<()> = self.poll_send(cx)?;
            self.received.reserve(READ_BYTES);
            if ready!(poll_read_buf(Pin::new(&mut self.stream), cx, &mut self.received))? == 0 {
                return Poll::Ready(Err(LaneEnd::Closed));
            }
        }
    }

    fn check_liveness(&mut self, cx: &mut Context<'_>) {
        let Some(liveness) = &mut self.liveness else { return };
        match liveness.poll(cx, self.stream.get_ref().0.received_bytes()) {
            Some(LivenessAction::GiveUp) => self.outbox.abort_because("nothing received within the keep-alive timeout"),
            Some(LivenessAction::SendKeepAlive) => {
                liveness.record_send();
                // A queue that rejects it has other messages to send, or is closed.
                let _ = self.outbox.push_local(LaneMessage::empty(FrameKind::KeepAlive), None);
            }
            None => {}
        }
    }

    /// Writes batches until the outbox is empty. A batch is taken only once the one before it has left, so that urgent messages can still
    /// pass others in the outbox.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.is_shut_down {
            while !self.sending.is_empty() {
                if ready!(poll_write_buf(Pin::new(&mut self.stream), cx, &mut self.sending))? == 0 {
                    return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
                }
            }
            ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
            match self.outbox.take_batch() {
                Some(batch) if batch.is_empty() => break,
                Some(batch) => self.start_batch(&batch),
                None => {
                    ready!(Pin::new(&mut self.stream).poll_shutdown(cx))?;
                    self.is_shut_down = true;
                }
            }
        }
        Poll::Ready(Ok(()))
    }

    fn start_batch(&mut self, batch: &[LaneMessage]) {
        if self.sending.try_reclaim(2 * BATCH_MAX_BYTES) {
            self.sending = BytesMut::new(); // frees the buffer of a large message
        }
        batch.iter().for_each(|message| message.write(&mut self.sending));
        if let Some(liveness) = &mut self.liveness {
            liveness.record_send();
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.outbox.abort();
    }
}
