//! The TCP connection below TLS. It counts the bytes that arrive, because TLS and frames hide them until a record or message is complete.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

pub(crate) struct Socket {
    stream: TcpStream,
    received_bytes: u64,
    /// The first bytes that arrived, which reveal a protocol other than TLS.
    beginning: [u8; 4],
}

impl Socket {
    pub(crate) fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self { stream, received_bytes: 0, beginning: [0; 4] })
    }

    pub(crate) fn received_bytes(&self) -> u64 {
        self.received_bytes
    }

    /// Whether the other side began as HTTP/2 does: a client with its preface, or a server with a `SETTINGS` frame.
    pub(crate) fn began_as_http2(&self) -> bool {
        matches!(&self.beginning, b"PRI " | [0, 0, _, 4])
    }

    /// Makes the close a reset. Unsent data is then discarded, and does not delay the news of the close.
    pub(crate) fn reset_on_close(&self) {
        let _ = self.stream.set_zero_linger(); // without it, the other side times out
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        let bytes = &buffer.filled()[before..];
        if self.received_bytes == 0 {
            self.beginning = bytes.first_chunk().copied().unwrap_or_default();
        }
        self.received_bytes += bytes.len() as u64;
        read
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
