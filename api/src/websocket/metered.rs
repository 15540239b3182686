//! A stream below tungstenite that holds back a large message until the node's [upload budget](crate::admission::uploads) has room.
//!
//! tungstenite allocates a frame's whole length as soon as it has read the header. So this stream follows the frame boundaries, and
//! withholds the last byte of the header that makes a message large.

use crate::admission::uploads::{PolledReservation, UNCOUNTED_MAX_BYTES, UploadBudget, Uploader};
use std::{
    io::{self, Cursor},
    mem,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, Empty, ReadBuf};
use tokio_tungstenite::tungstenite::protocol::frame::{FrameHeader, coding::OpCode};
use tokio_util::either::Either;

/// The longest frame header, bytes. Source: RFC 6455, section 5.2.
const HEADER_MAX_BYTES: usize = 14;

/// Who pays for the large messages of a stream.
#[derive(Clone)]
pub(crate) struct Payer {
    pub(super) budget: UploadBudget,
    pub(super) uploader: Uploader,
    /// The largest message that tungstenite accepts.
    pub(super) message_max_bytes: usize,
}

/// Where the stream is within the client's frames.
#[derive(Default)]
struct Position {
    header: [u8; HEADER_MAX_BYTES],
    header_len: u8,
    /// Whether the current frame ends a message.
    is_last: bool,
    payload_left: u64,
    /// The payload of the current message's frames so far.
    message_bytes: u64,
}

pub(super) struct MeteredStream<S> {
    /// Empty once [`renew`](Self::renew) has taken it.
    inner: Either<S, Empty>,
    /// `None` if nothing is counted.
    payer: Option<Payer>,
    position: Position,
    /// Bytes that were read, but not passed on yet.
    held: Vec<u8>,
    large: Option<Box<PolledReservation>>,
}

impl<S> MeteredStream<S> {
    pub(super) fn new(inner: S, payer: Option<Payer>) -> Self {
        Self { inner: Either::Left(inner), payer, position: Position::default(), held: Vec::new(), large: None }
    }

    /// Whether a large message has been let through. Nothing behind its end has been, unless the reader has asked for more.
    pub(super) fn has_reservation(&self) -> bool {
        matches!(self.large.as_deref(), Some(PolledReservation::Granted(..)))
    }

    /// Moves the connection into a new stream, at the end of a message. The reservation stays with this one.
    pub(super) fn renew(&mut self) -> Self {
        let inner = mem::replace(&mut self.inner, Either::Right(tokio::io::empty()));
        let (payer, held) = (self.payer.take(), mem::take(&mut self.held));
        Self { inner, payer, position: Position::default(), held, large: None }
    }

    /// Follows the frames in `bytes`, and returns how many of them may be passed on.
    fn scan(&mut self, bytes: &[u8]) -> usize {
        let Some(payer) = &self.payer else { return bytes.len() };
        let (position, mut passed) = (&mut self.position, 0);
        while passed < bytes.len() {
            if position.payload_left > 0 {
                let count = position.payload_left.min((bytes.len() - passed) as u64);
                position.payload_left -= count;
                passed += count as usize;
            } else {
                match position.parse_header(bytes[passed]) {
                    Ok(None) => position.header_len += 1,
                    Ok(Some((header, length))) => {
                        let size = position.message_bytes.saturating_add(length);
                        if size > UNCOUNTED_MAX_BYTES as u64 && self.large.is_none() {
                            self.large = Some(payer.reserve(&header, size));
                            return passed;
                        }
                        position.begin_payload(&header, length);
                    }
                    // tungstenite rejects the frame too, and reads no further ones.
                    Err(()) => position.payload_left = u64::MAX,
                }
                passed += 1;
            }
            if position.payload_left == 0 && position.is_last {
                *position = Position::default();
                if self.large.is_some() {
                    break;
                }
            }
        }
        passed
    }
}

impl Position {
    /// The header and its payload's length, if `byte` completes it.
    fn parse_header(&mut self, byte: u8) -> Result<Option<(FrameHeader, u64)>, ()> {
        let at = usize::from(self.header_len);
        *self.header.get_mut(at).ok_or(())? = byte;
        FrameHeader::parse(&mut Cursor::new(&self.header[..=at])).map_err(drop)
    }

    fn begin_payload(&mut self, header: &FrameHeader, length: u64) {
        (self.header_len, self.payload_left) = (0, length);
        // Control frames may come between the frames of a message.
        if matches!(header.opcode, OpCode::Data(_)) {
            self.message_bytes = self.message_bytes.saturating_add(length);
            self.is_last = header.is_final;
        }
    }
}

impl Payer {
    /// Starts to wait for the bytes of a message that has `size` bytes up to the end of this frame.
    fn reserve(&self, header: &FrameHeader, size: u64) -> Box<PolledReservation> {
        let is_known = header.is_final && matches!(header.opcode, OpCode::Data(_));
        // The frames of a fragmented message are copied together.
        let max = self.message_max_bytes;
        let bytes = if is_known { size.min(max as u64) as usize } else { 2 * max };
        PolledReservation::new(&self.budget, self.uploader.clone(), bytes)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for MeteredStream<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (this, before) = (self.get_mut(), buf.filled().len());
        loop {
            if let Some(large) = &mut this.large {
                ready!(large.poll_granted(cx));
            }
            if !this.held.is_empty() {
                let count = this.held.len().min(buf.remaining());
                buf.put_slice(&this.held[..count]);
                this.held = this.held.split_off(count);
            } else if Pin::new(&mut this.inner).poll_read(cx, buf)?.is_pending() {
                if let Some(large) = &mut this.large {
                    ready!(large.poll_contended(cx));
                    return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
                }
                return Poll::Pending;
            }
            let fresh = &buf.filled()[before..];
            let passed = this.scan(fresh);
            if passed == fresh.len() {
                return Poll::Ready(Ok(()));
            }
            this.held.splice(..0, fresh[passed..].iter().copied());
            buf.set_filled(before + passed);
            if passed > 0 {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for MeteredStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use proptest::prelude::*;
    use tokio::io::AsyncReadExt as _;
    use tokio_tungstenite::tungstenite::protocol::frame::{Frame, coding::Data};

    const MAX: usize = 128 * 1_024;

    fn metered<'a>(bytes: &'a [u8], budget: &UploadBudget) -> MeteredStream<&'a [u8]> {
        let payer = Payer { budget: budget.clone(), uploader: Uploader::Unknown, message_max_bytes: MAX };
        MeteredStream::new(bytes, Some(payer))
    }

    /// A message with frames of these sizes, and a ping before each.
    fn message(sizes: &[usize]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (at, size) in sizes.iter().enumerate() {
            let opcode = OpCode::Data(if at == 0 { Data::Text } else { Data::Continue });
            for mut frame in [Frame::ping(Vec::new()), Frame::message(vec![b'x'; *size], opcode, at + 1 == sizes.len())]
            {
                frame.header_mut().mask = Some([1, 2, 3, 4]);
                frame.format(&mut bytes).unwrap();
            }
        }
        bytes
    }

    fn read(stream: &mut MeteredStream<&[u8]>, max: usize) -> Option<Vec<u8>> {
        let mut piece = vec![0; max];
        let count = stream.read(&mut piece).now_or_never()?.unwrap();
        Some(piece[..count].to_vec())
    }

    #[test]
    fn without_room_small_messages_pass_and_the_header_of_a_large_one_stays_incomplete() {
        let budget = UploadBudget::default();
        let _full = budget.clone().reserve(Uploader::Unknown, usize::MAX).now_or_never().unwrap();
        let small = message(&[UNCOUNTED_MAX_BYTES]);
        for (sizes, last) in [(&[MAX][..], MAX), (&[UNCOUNTED_MAX_BYTES, 1], 1)] {
            let bytes = [&small[..], &small, &message(sizes)].concat();
            let mut stream = metered(&bytes, &budget);
            let passed = std::iter::from_fn(|| read(&mut stream, 1_024)).take(1_000).flatten().count();
            assert_eq!(passed, bytes.len() - last - 1);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn all_bytes_pass_in_order_and_none_behind_a_large_message(
            messages in prop::collection::vec(prop::collection::vec(prop_oneof![0..3_usize, 0..6_000_usize], 1..3), 1..5),
            piece_max in prop_oneof![1..20_usize, Just(1_024)],
        ) {
            let bytes = Vec::from_iter(messages.iter().flat_map(|sizes| message(sizes)));
            let (mut stream, mut passed, mut end) = (metered(&bytes, &UploadBudget::default()), Vec::new(), 0);
            for sizes in &messages {
                end += message(sizes).len();
                while passed.len() < end {
                    passed.extend(read(&mut stream, piece_max).filter(|piece| !piece.is_empty()).unwrap());
                }
                prop_assert_eq!(stream.has_reservation(), sizes.iter().sum::<usize>() > UNCOUNTED_MAX_BYTES);
                if stream.has_reservation() {
                    prop_assert_eq!(passed.len(), end);
                    stream = stream.renew();
                }
            }
            prop_assert_eq!(&passed, &bytes);
        }
    }
}
