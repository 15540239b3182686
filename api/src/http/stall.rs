//! A stream that detects clients that have stopped reading: a write fails with `TimedOut` if no data got through for
//! [`STALL_MAX`], or for the [`StallLimit`] of the current response. It fails much sooner while [`SocketMemory`] is short.
//!
//! No data is lost, so the caller may try the write again. A pause of this process is not the client's fault and counts as
//! one step only.

use super::send_buffer::SendBuffer;
use crate::service::SocketMemory;
use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};

/// How long a client may stop reading.
pub(crate) const STALL_MAX: Duration = Duration::from_secs(30);
/// The timeout advances in steps of this length. A pause of this process counts as at most one step.
const STEP: Duration = Duration::from_secs(1);
/// How many steps a client may stop reading while memory is short. That outlasts a few retransmissions.
const SHEDDING_STEPS: u64 = 2;

/// A response extension that replaces [`STALL_MAX`] until the next response.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StallLimit(pub(crate) Duration);

/// The limit of one connection, in seconds. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct CurrentStallLimit(Arc<AtomicU64>);

impl Default for CurrentStallLimit {
    fn default() -> Self {
        Self(Arc::new(STALL_MAX.as_secs().into()))
    }
}

impl CurrentStallLimit {
    /// Applies the limit of the response that is sent next.
    pub(crate) fn set(&self, limit: Option<&StallLimit>) {
        self.0.store(limit.map_or(STALL_MAX, |limit| limit.0).as_secs(), Ordering::Relaxed);
    }
}

/// A stream whose writes time out.
pub(crate) struct WriteTimeoutStream<S: SendBuffer> {
    inner: S,
    limit: CurrentStallLimit,
    memory: Box<dyn Fn() -> SocketMemory + Send + Sync>,
    /// Whether a write has timed out for lack of memory.
    is_shed: bool,
    /// Set while a write is blocked. It is boxed because this is rare.
    waiting: Option<Box<WriteTimeout>>,
}

/// The timeout of a blocked write.
#[derive(Debug)]
struct WriteTimeout {
    step: Pin<Box<Sleep>>,
    steps: u64,
}

impl<S: SendBuffer> WriteTimeoutStream<S> {
    pub(crate) fn new(
        inner: S,
        limit: CurrentStallLimit,
        memory: impl Fn() -> SocketMemory + Send + Sync + 'static,
    ) -> Self {
        Self { inner, limit, memory: Box::new(memory), is_shed: false, waiting: None }
    }

    /// Whether a stall ends early. Gateways and backups have their own [`StallLimit`], and closing those few would free little.
    fn is_shedding(&self) -> bool {
        let is_short = match (self.memory)() {
            SocketMemory::Ample => false,
            SocketMemory::Low => !self.is_shed,
            SocketMemory::Full => true,
        };
        is_short && self.limit.0.load(Ordering::Relaxed) == STALL_MAX.as_secs()
    }

    fn limit_backlog(&self) {
        if self.is_shedding() {
            self.inner.block_if_backlogged();
        }
    }

    fn check_stall<T>(&mut self, written: Poll<io::Result<T>>, cx: &mut Context<'_>) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.waiting = None;
            return written;
        }
        let is_shedding = self.is_shedding();
        let steps_max = if is_shedding { SHEDDING_STEPS } else { self.limit.0.load(Ordering::Relaxed) };
        let waiting =
            self.waiting.get_or_insert_with(|| Box::new(WriteTimeout { step: Box::pin(sleep(STEP)), steps: 0 }));
        while waiting.steps < steps_max {
            ready!(waiting.step.as_mut().poll(cx));
            waiting.steps += 1;
            waiting.step.set(sleep(STEP));
        }
        self.waiting = None;
        self.is_shed |= is_shedding;
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: SendBuffer> Drop for WriteTimeoutStream<S> {
    fn drop(&mut self) {
        if self.is_shed {
            self.inner.discard_backlog();
        }
    }
}

impl<S: AsyncRead + SendBuffer + Unpin> AsyncRead for WriteTimeoutStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + SendBuffer + Unpin> AsyncWrite for WriteTimeoutStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.limit_backlog();
        let written = Pin::new(&mut self.inner).poll_write(cx, buf);
        self.check_stall(written, cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.limit_backlog();
        let written = Pin::new(&mut self.inner).poll_write_vectored(cx, bufs);
        self.check_stall(written, cx)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.inner).poll_flush(cx);
        // TLS buffers what the client does not read, so a flush blocks like a write. A plain TCP flush always succeeds, which says
        // nothing about the client.
        if flushed.is_pending() { self.check_stall(flushed, cx) } else { flushed }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    impl SendBuffer for DuplexStream {}

    #[tokio::test(start_paused = true)]
    async fn a_write_times_out_if_the_peer_does_not_read_and_can_continue_later() {
        let (near, mut far) = duplex(4);
        let mut patient = WriteTimeoutStream::new(near, CurrentStallLimit::default(), || SocketMemory::Ample);
        let started = tokio::time::Instant::now();
        let error = patient.write_all(b"12345678").await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(started.elapsed() >= STALL_MAX);
        let mut read = [0; 4];
        far.read_exact(&mut read).await.unwrap();
        patient.write_all(b"5678").await.unwrap();
        far.read_exact(&mut read).await.unwrap();
        assert_eq!(&read, b"5678");
    }

    #[tokio::test(start_paused = true)]
    async fn a_process_pause_does_not_count_as_a_client_stall() {
        let (near, mut far) = duplex(4);
        let mut patient = WriteTimeoutStream::new(near, CurrentStallLimit::default(), || SocketMemory::Ample);
        let writing = tokio::spawn(async move { patient.write_all(b"12345678").await });
        tokio::task::yield_now().await;
        tokio::time::advance(2 * STALL_MAX).await;
        tokio::task::yield_now().await;
        let mut read = [0; 8];
        far.read_exact(&mut read).await.unwrap();
        writing.await.unwrap().unwrap();
    }
}
