//! One WebSocket. tungstenite reads frames and handles the protocol, but our data frames are written directly to the
//! stream below it.
//!
//! tungstenite's write buffer never shrinks: every idle connection would keep a buffer as large as its first snapshot.
//! Data frames therefore bypass it, after tungstenite has flushed its own frames. Nor does its read buffer, so tungstenite is replaced
//! after a large message.

use super::{
    metered::{MeteredStream, Payer},
    outbound::Frame,
};
use crate::admission::uploads::{UploadBudget, Uploader};
use bytes::Buf as _;
use futures::{FutureExt as _, Sink as _, SinkExt, Stream, StreamExt};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWrite as _, AsyncWriteExt},
    time::timeout,
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Error, Message,
        protocol::{CloseFrame, Role, WebSocketConfig},
    },
};

/// The largest frame and message from a client, bytes.
pub(super) const CLIENT_FRAME_MAX_BYTES: usize = 128 * 1_024;
/// The read buffer of a socket, bytes.
const READ_BUFFER_BYTES: usize = 1_024;
/// The limit for tungstenite's write buffer, bytes. tungstenite writes only pings, pongs and closes itself.
const WRITE_BUFFER_MAX_BYTES: usize = 4 * 1_024;
/// How long a closed socket waits for the client to close its side, so that the client can read the reason.
const LINGER_MAX: Duration = Duration::from_secs(2);

/// An upgraded connection.
pub(crate) struct ServedSocket {
    frames: WebSocketStream<MeteredStream<TokioIo<Upgraded>>>,
    /// Whether tungstenite may have something to send: the response to a ping or a close, or the rest of a ping.
    has_unsent: bool,
    /// Whether the last message was large, so that it still has its buffer and its reservation.
    is_enlarged: bool,
}

impl ServedSocket {
    /// The socket of a client, whose large messages count against the share of `uploader`.
    pub(crate) async fn new(upgraded: Upgraded, budget: &UploadBudget, uploader: Uploader) -> Self {
        let payer = Payer { budget: budget.clone(), uploader, message_max_bytes: CLIENT_FRAME_MAX_BYTES };
        Self::with_limits(upgraded, Some(payer), CLIENT_FRAME_MAX_BYTES, READ_BUFFER_BYTES, WRITE_BUFFER_MAX_BYTES)
            .await
    }

    pub(super) async fn with_limits(
        upgraded: Upgraded,
        payer: Option<Payer>,
        frame_max_bytes: usize,
        read_buffer_bytes: usize,
        write_buffer_max_bytes: usize,
    ) -> Self {
        let config = WebSocketConfig::default()
            .read_buffer_size(read_buffer_bytes)
            .write_buffer_size(0)
            .max_write_buffer_size(write_buffer_max_bytes)
            .max_message_size(Some(frame_max_bytes))
            .max_frame_size(Some(frame_max_bytes));
        let stream = MeteredStream::new(TokioIo::new(upgraded), payer);
        let frames = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).await;
        Self { frames, has_unsent: false, is_enlarged: false }
    }

    /// Polls for the client's next message; `None` once the client has closed the connection.
    pub(crate) fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Message, Error>>> {
        if self.is_enlarged {
            ready!(self.poll_shrink(cx))?;
        }
        let message = Pin::new(&mut self.frames).poll_next(cx);
        self.is_enlarged = matches!(message, Poll::Ready(Some(Ok(Message::Text(_) | Message::Binary(_)))))
            && self.frames.get_ref().has_reservation();
        self.has_unsent |= matches!(message, Poll::Ready(Some(Ok(Message::Ping(_) | Message::Close(_)))));
        message
    }

    /// Frees the buffer and the reservation of a large message. tungstenite has read nothing behind it.
    fn poll_shrink(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        if self.has_unsent {
            ready!(self.frames.poll_flush_unpin(cx))?;
        }
        let (config, stream) = (*self.frames.get_config(), self.frames.get_mut().renew());
        // Without a handshake, there is nothing to wait for.
        let frames = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).now_or_never();
        *self = Self { frames: frames.ok_or(Error::AlreadyClosed)?, has_unsent: false, is_enlarged: false };
        Poll::Ready(Ok(()))
    }

    /// Sends the unsent part of `frame`. Another task may continue the write.
    pub(crate) fn poll_send(&mut self, cx: &mut Context<'_>, frame: &mut Frame) -> Poll<io::Result<()>> {
        if self.has_unsent {
            ready!(Pin::new(&mut self.frames).poll_flush(cx)).map_err(to_io_error)?;
            self.has_unsent = false;
        }
        let mut stream = Pin::new(self.frames.get_mut());
        while frame.has_remaining() {
            let sent = ready!(stream.as_mut().poll_write(cx, frame.chunk()))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            frame.advance(sent);
        }
        // TLS may hold back the end of a frame.
        stream.poll_flush(cx)
    }

    pub(crate) async fn ping(&mut self) -> io::Result<()> {
        self.has_unsent = true;
        self.frames.send(Message::Ping(bytes::Bytes::new())).await.map_err(to_io_error)
    }

    pub(crate) async fn acknowledge(&mut self) {
        let _ = timeout(LINGER_MAX, self.frames.flush()).await;
    }

    /// Closes the connection with `code`, and waits a short time for the client to read it.
    pub(crate) async fn close(&mut self, code: u16, reason: &'static str) {
        let frame = CloseFrame { code: code.into(), reason: reason.into() };
        let closing = async {
            if self.frames.send(Message::Close(Some(frame))).await.is_err() {
                return;
            }
            while let Some(Ok(_)) = self.frames.next().await {}
            // After a protocol error tungstenite stops reading. Unread data would reset the connection, and the client
            // would lose the close frame.
            let stream = self.frames.get_mut();
            let _ = stream.shutdown().await;
            let mut rest = [0; READ_BUFFER_BYTES];
            while stream.read(&mut rest).await.is_ok_and(|n| n > 0) {}
        };
        let _ = timeout(LINGER_MAX, Box::pin(closing)).await;
    }

    /// Sends messages through tungstenite's buffer. Unlike with `poll_send`, the socket may be read while this is pending.
    pub(super) fn poll_send_all(
        &mut self,
        cx: &mut Context<'_>,
        mut next: impl FnMut() -> Option<Message>,
    ) -> Poll<io::Result<()>> {
        loop {
            ready!(self.frames.poll_ready_unpin(cx)).map_err(to_io_error)?;
            ready!(self.frames.poll_flush_unpin(cx)).map_err(to_io_error)?;
            let Some(message) = next() else { return Poll::Ready(Ok(())) };
            self.has_unsent = true;
            self.frames.start_send_unpin(message).map_err(to_io_error)?;
        }
    }
}

fn to_io_error(error: Error) -> io::Error {
    match error {
        Error::Io(error) => error,
        other => io::Error::other(other),
    }
}
