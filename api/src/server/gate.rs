//! A stream between a client and hyper. It checks the head (request line and headers) of every request before hyper reads it, and
//! passes bodies through unchanged.
//!
//! A request that must be rejected is passed on without its body, together with a [`HeadVerdict`]. The service then handles it like any
//! other request. Without the gate, hyper would close the connection without a response, or accept requests that two servers could
//! read differently.
//!
//! The gate knows where a head starts: at the start of the stream and after a body of known length. After a chunked body or an
//! upgrade it checks nothing more, so the connection ends there. It holds at most one head, and the bytes that arrived behind a
//! request in the same read. A large head needs a reservation in the node's [upload budget](crate::admission::uploads).

use super::request_head::{self, HeadVerdict, PLACEHOLDER_REQUEST, ParsedHead};
use crate::admission::uploads::{PolledReservation, UploadBudget, Uploader};
use bytes::{Buf, BytesMut};
use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};

/// The largest head of a request, bytes: a query with 500 ids of 128 bytes each, and a token.
pub(crate) const HEAD_MAX_BYTES: usize = 80 * 1_024;
/// More of a head than this needs a reservation, bytes. It has room for a long token and for cookies, and two full reads reach it.
const HEAD_UNCOUNTED_MAX_BYTES: usize = 16_000;
/// The longest read, bytes. If one fills hyper's buffer of 8 KiB, hyper doubles that for the rest of the connection.
const READ_MAX_BYTES: u64 = 8 * 1_024 - 1;
/// How much of a head that is too large is still read. The client can read the rejection only after it has finished sending.
const DISCARD_MAX_BYTES: usize = 4 * 1_024 * 1_024;
/// How long a rejected client may take to close its side. If the server closed first, the client might not receive the reason.
const LINGER_MAX: Duration = Duration::from_secs(1);
const SCRATCH_BYTES: usize = 4 * 1_024;

/// Passes the gate's note about the next request to the service.
#[derive(Debug, Clone, Default)]
pub(crate) struct VerdictSlot(Arc<AtomicU8>);

impl VerdictSlot {
    fn put(&self, verdict: HeadVerdict) {
        self.0.store(verdict as u8, Ordering::Relaxed);
    }

    /// Returns the note on the request that hyper has just read. hyper calls the service before it reads further, so the note
    /// belongs to this request.
    pub(crate) fn take(&self) -> HeadVerdict {
        let all = [
            HeadVerdict::Last,
            HeadVerdict::InvalidLength,
            HeadVerdict::MultipleHosts,
            HeadVerdict::Unencoded,
            HeadVerdict::Malformed,
            HeadVerdict::TooLarge,
            HeadVerdict::TimedOut,
        ];
        let verdict = self.0.swap(HeadVerdict::Valid as u8, Ordering::Relaxed);
        all.into_iter().find(|n| *n as u8 == verdict).unwrap_or_default()
    }
}

/// What happens to the bytes of an incomplete head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Buffering,
    /// The rest of the current line is dropped, because it contains a token longer than any valid one.
    Clipping,
    /// The rest of the head is dropped.
    Discarding,
    /// The request was rejected. Anything that the client still sends is ignored.
    Rejected,
}

/// A stream whose request heads are checked.
pub(crate) struct Gate<S> {
    inner: S,
    verdicts: VerdictSlot,
    /// An incomplete head, or bytes that hyper reads next.
    buffered: BytesMut,
    /// How many of the next bytes are passed to hyper. `u64::MAX` means all.
    pass: u64,
    mode: Mode,
    /// Bytes that were dropped from the current head.
    dropped_bytes: usize,
    header_timeout: Duration,
    /// Set while a head is incomplete or a rejected client may still read. It is boxed because it is rarely needed.
    timer: Option<Pin<Box<Sleep>>>,
    budget: UploadBudget,
    /// The reservation of a large head, from the wait for it until the response.
    reservation: Option<Box<PolledReservation>>,
}

impl<S> Gate<S> {
    /// Wraps `inner` and writes notes to `verdicts`. An incomplete head times out after `header_timeout`.
    pub(crate) fn new(inner: S, header_timeout: Duration, verdicts: VerdictSlot, budget: UploadBudget) -> Self {
        let (buffered, mode) = (BytesMut::new(), Mode::Buffering);
        Self {
            inner,
            verdicts,
            buffered,
            pass: 0,
            mode,
            dropped_bytes: 0,
            header_timeout,
            timer: None,
            budget,
            reservation: None,
        }
    }

    fn passed(&mut self, count: usize) {
        if self.pass != u64::MAX {
            self.pass = self.pass.saturating_sub(count as u64);
        }
    }

    fn passes(&self, count: usize) -> usize {
        usize::try_from(self.pass).unwrap_or(usize::MAX).min(count)
    }

    /// Lets a complete head of `len` bytes and its `body` through.
    fn admit(&mut self, len: usize, body: Option<u64>) {
        // hyper's buffer would stay as large as the head.
        let is_reusable = body.is_some() && len <= HEAD_UNCOUNTED_MAX_BYTES;
        if let Some(reservation) = &mut self.reservation {
            reservation.shrink(2 * len);
        }
        self.verdicts.put(if is_reusable { HeadVerdict::Valid } else { HeadVerdict::Last });
        self.pass = body.map_or(u64::MAX, |body| body.saturating_add(len as u64));
        (self.timer, self.mode, self.dropped_bytes) = (None, Mode::Buffering, 0);
    }

    fn reject(&mut self, verdict: HeadVerdict, replacement: &[u8]) {
        self.verdicts.put(verdict);
        self.buffered = BytesMut::from(replacement);
        self.pass = replacement.len() as u64;
        (self.timer, self.mode) = (None, Mode::Rejected);
    }

    /// Ready if more of the current head may be read.
    fn poll_reservation(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.buffered.len() < HEAD_UNCOUNTED_MAX_BYTES {
            return Poll::Ready(());
        }
        // The head is copied into hyper's buffer.
        let reserving = || PolledReservation::new(&self.budget, Uploader::Headers, 2 * HEAD_MAX_BYTES);
        self.reservation.get_or_insert_with(reserving).poll_granted(cx)
    }

    /// Called when a response is written, which may also be that of the request before an incomplete head.
    fn release_head(&mut self) {
        if self.buffered.is_empty() && self.timer.is_none() {
            self.reservation = None;
        }
    }

    /// Adds a piece of an incomplete head.
    fn append(&mut self, mut piece: &[u8]) {
        if self.mode == Mode::Clipping {
            let end = piece.iter().position(|b| *b == b'\n');
            self.dropped_bytes += end.unwrap_or(piece.len());
            match end {
                Some(end) => {
                    self.mode = Mode::Buffering;
                    self.buffered.extend_from_slice(b"\r\n");
                    piece = &piece[end + 1..];
                }
                None if self.dropped_bytes > DISCARD_MAX_BYTES => {
                    return self.reject(HeadVerdict::TooLarge, PLACEHOLDER_REQUEST);
                }
                None => return,
            }
        }
        let before = self.buffered.len();
        self.buffered.extend_from_slice(piece);
        if self.mode == Mode::Discarding {
            self.dropped_bytes += piece.len();
            if request_head::has_blank_line(&self.buffered, before) || self.dropped_bytes > DISCARD_MAX_BYTES {
                return self.reject(HeadVerdict::TooLarge, PLACEHOLDER_REQUEST);
            }
            let kept = self.buffered.len().saturating_sub(3);
            return self.buffered.advance(kept);
        }
        // The head is parsed again only once it may be complete.
        if before == 0 || request_head::has_blank_line(&self.buffered, before) {
            self.examine();
        } else if self.buffered.len() > HEAD_MAX_BYTES {
            self.shorten(self.buffered.len());
        }
    }

    /// Parses the held bytes as the start of a head.
    fn examine(&mut self) {
        let blank = self.buffered.iter().take_while(|b| matches!(**b, b'\r' | b'\n')).count();
        self.buffered.advance(blank);
        match request_head::parse(&self.buffered) {
            ParsedHead::Complete { len, body } if len <= HEAD_MAX_BYTES => self.admit(len, body),
            ParsedHead::Complete { len, .. } => self.shorten(len),
            ParsedHead::Rejected(verdict, replacement) => self.reject(verdict, &replacement),
            ParsedHead::Partial if self.buffered.len() > HEAD_MAX_BYTES => self.shorten(self.buffered.len()),
            ParsedHead::Partial => {}
        }
    }

    /// Shortens a head of `len` bytes by clipping tokens. If it is still too large, it is rejected.
    fn shorten(&mut self, len: usize) {
        let excess = self.buffered.split_off(len);
        if request_head::clip(&mut self.buffered) {
            self.mode = Mode::Clipping;
        }
        if self.buffered.len() > HEAD_MAX_BYTES {
            // If the head is complete, it is rejected now. Otherwise the rest of it must be read first.
            if request_head::has_blank_line(&self.buffered, 0) {
                return self.reject(HeadVerdict::TooLarge, PLACEHOLDER_REQUEST);
            }
            self.mode = Mode::Discarding;
            return self.buffered.clear();
        }
        self.buffered.unsplit(excess);
        if self.mode == Mode::Buffering && request_head::has_blank_line(&self.buffered, 0) {
            self.examine();
        }
    }
}

impl<S: AsyncRead + Unpin> Gate<S> {
    fn poll_inner(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut (&mut self.inner).take(READ_MAX_BYTES)).poll_read(cx, buf)
    }

    /// Passes on the bytes of the current request.
    fn poll_pass(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !self.buffered.is_empty() {
            let count = self.passes(self.buffered.len().min(buf.remaining()));
            buf.put_slice(&self.buffered[..count]);
            self.buffered.advance(count);
            if self.buffered.is_empty() {
                self.buffered = BytesMut::new();
            }
            self.passed(count);
            return Poll::Ready(Ok(()));
        }
        let before = buf.filled().len();
        ready!(self.poll_inner(cx, buf))?;
        self.buffer_excess(buf, before);
        Poll::Ready(Ok(()))
    }

    /// Takes back the bytes that were read behind the end of the current request.
    fn buffer_excess(&mut self, buf: &mut ReadBuf<'_>, before: usize) {
        let fresh = &buf.filled()[before..];
        let count = self.passes(fresh.len());
        self.buffered.extend_from_slice(&fresh[count..]);
        self.passed(count);
        buf.set_filled(before + count);
    }

    /// Waits for a complete head. Returns `true` if `buf` has bytes or the stream ended, and `false` if there are held bytes to
    /// pass on.
    fn poll_headers(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<bool>> {
        if !self.buffered.is_empty() && self.timer.is_none() {
            // These bytes arrived behind the last request.
            self.examine();
        }
        while self.pass == 0 {
            let before = buf.filled().len();
            if self.poll_reservation(cx).is_pending() || self.poll_inner(cx, buf)?.is_pending() {
                return self.poll_timeout(cx).map(Ok);
            }
            let fresh = &buf.filled()[before..];
            if fresh.is_empty() {
                return Poll::Ready(Ok(true));
            }
            if self.buffered.is_empty()
                && self.mode == Mode::Buffering
                && let ParsedHead::Complete { len, body } = request_head::parse(fresh)
            {
                // The usual case: one complete head, which stays in hyper's buffer.
                self.admit(len, body);
                self.buffer_excess(buf, before);
                return Poll::Ready(Ok(true));
            }
            self.append(&buf.filled()[before..]);
            buf.set_filled(before);
        }
        Poll::Ready(Ok(false))
    }

    /// Called when no bytes arrive. Rejects an incomplete head after its timeout, or once others wait for its reservation.
    fn poll_timeout(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        if self.buffered.is_empty() && self.mode == Mode::Buffering {
            return Poll::Pending;
        }
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep(self.header_timeout)));
        if self.reservation.as_mut().is_none_or(|reservation| reservation.poll_contended(cx).is_pending()) {
            ready!(timer.as_mut().poll(cx));
        }
        self.reject(
            if self.mode == Mode::Discarding { HeadVerdict::TooLarge } else { HeadVerdict::TimedOut },
            PLACEHOLDER_REQUEST,
        );
        Poll::Ready(false)
    }

    /// Reads and drops what a rejected client still sends, up to a limit in time and size.
    fn poll_linger(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut scratch = [0; SCRATCH_BYTES];
        while self.dropped_bytes <= DISCARD_MAX_BYTES {
            let mut buf = ReadBuf::new(&mut scratch);
            match Pin::new(&mut self.inner).poll_read(cx, &mut buf) {
                Poll::Ready(Ok(())) if !buf.filled().is_empty() => self.dropped_bytes += buf.filled().len(),
                Poll::Ready(_) => return Poll::Ready(()),
                Poll::Pending => {
                    let timer = self.timer.get_or_insert_with(|| Box::pin(sleep(LINGER_MAX)));
                    return timer.as_mut().poll(cx);
                }
            }
        }
        Poll::Ready(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Gate<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.pass == 0 {
            if this.mode == Mode::Rejected {
                // The response closes the connection, so hyper gets no more bytes.
                return Poll::Pending;
            }
            if ready!(this.poll_headers(cx, buf))? {
                return Poll::Ready(Ok(()));
            }
        }
        this.poll_pass(cx, buf)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Gate<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.release_head();
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.release_head();
        Pin::new(&mut self.inner).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.inner).poll_shutdown(cx))?;
        if self.mode == Mode::Rejected {
            ready!(self.poll_linger(cx));
        }
        Poll::Ready(Ok(()))
    }
}
