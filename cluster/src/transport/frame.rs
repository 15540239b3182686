//! The format of a lane: one message per length-delimited frame.
//!
//! A frame is `length u32, kind u8, id u64, timeout_ms u32` (little endian) and the body. The length counts what follows it, and is checked
//! before any memory is reserved. Tests pin the layout and the numbers of the kinds.

use bytes::{Buf, BufMut, BytesMut};
use std::io;
use tokio_util::codec::{Decoder, LengthDelimitedCodec};

/// Length of a message before its body, bytes: kind 1, id 8, timeout 4.
const HEADER_BYTES: usize = 13;

/// The kind of a message. The numbers are part of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum FrameKind {
    /// A request. Its response has the same id.
    Request = 1,
    Response = 2,
    /// The request gets no response. It may have been executed.
    NoResponse = 3,
    /// There is no room for the request. It was not executed.
    Busy = 4,
    /// A message that needs no response.
    Notification = 5,
    /// The dialer has opened the lane. Messages that were sent before it never come after this.
    Ready = 6,
    /// A part of a snapshot.
    Chunk = 7,
    SnapshotEnd = 8,
    ChunkAck = 9,
    /// The sender is alive, but has nothing to send.
    KeepAlive = 10,
}

impl FrameKind {
    fn of(number: u8) -> Option<Self> {
        use FrameKind::*;
        [Request, Response, NoResponse, Busy, Notification, Ready, Chunk, SnapshotEnd, ChunkAck, KeepAlive]
            .into_iter()
            .find(|kind| *kind as u8 == number)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LaneMessage {
    pub(crate) kind: FrameKind,
    /// The number of a request, in it and in its response.
    pub(crate) id: u64,
    /// How long the sender waits for a response, ms; set for requests only.
    pub(crate) timeout_ms: u32,
    pub(crate) body: Vec<u8>,
}

impl LaneMessage {
    /// A message of `kind` with a body.
    #[must_use]
    pub(crate) fn new(kind: FrameKind, id: u64, body: Vec<u8>) -> Self {
        Self { kind, id, timeout_ms: 0, body }
    }

    /// A message without a body.
    #[must_use]
    pub(crate) fn empty(kind: FrameKind) -> Self {
        Self::new(kind, 0, Vec::new())
    }

    /// The response to the request `id`, or the message that there is none.
    #[must_use]
    pub(crate) fn response(id: u64, body: Option<Vec<u8>>) -> Self {
        let kind = if body.is_some() { FrameKind::Response } else { FrameKind::NoResponse };
        Self::new(kind, id, body.unwrap_or_default())
    }

    /// The length of its frame, bytes.
    pub(crate) fn len(&self) -> usize {
        HEADER_BYTES + self.body.len()
    }

    /// Appends its frame to `buffer`.
    pub(crate) fn write(&self, buffer: &mut BytesMut) {
        // The limit for messages keeps them far below 4 GiB.
        buffer.put_u32_le(self.len() as u32);
        buffer.put_u8(self.kind as u8);
        buffer.put_u64_le(self.id);
        buffer.put_u32_le(self.timeout_ms);
        buffer.put_slice(&self.body);
    }

    fn read(mut frame: &[u8]) -> Option<Self> {
        let kind = FrameKind::of(frame.try_get_u8().ok()?)?;
        let (id, timeout_ms) = (frame.try_get_u64_le().ok()?, frame.try_get_u32_le().ok()?);
        Some(Self { kind, id, timeout_ms, body: frame.to_vec() })
    }
}

/// Splits received bytes into messages.
pub(crate) struct FrameDecoder(LengthDelimitedCodec);

impl FrameDecoder {
    /// A decoder that rejects a message whose body is longer than `body_max_bytes`.
    #[must_use]
    pub(crate) fn new(body_max_bytes: usize) -> Self {
        let mut frames = LengthDelimitedCodec::builder();
        Self(frames.little_endian().max_frame_length(HEADER_BYTES + body_max_bytes).new_codec())
    }
}

impl Decoder for FrameDecoder {
    type Item = LaneMessage;
    type Error = io::Error;

    fn decode(&mut self, received: &mut BytesMut) -> io::Result<Option<LaneMessage>> {
        let malformed = || io::Error::new(io::ErrorKind::InvalidData, "malformed frame");
        self.0.decode(received)?.map(|frame| LaneMessage::read(&frame).ok_or_else(malformed)).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(messages: &[LaneMessage]) -> BytesMut {
        let mut buffer = BytesMut::new();
        messages.iter().for_each(|message| message.write(&mut buffer));
        buffer
    }

    #[test]
    fn the_wire_layout_is_pinned() {
        let message = LaneMessage { kind: FrameKind::Request, id: 258, timeout_ms: 500, body: b"ab".to_vec() };
        assert_eq!(written(&[message]), [15, 0, 0, 0, 1, 2, 1, 0, 0, 0, 0, 0, 0, 244, 1, 0, 0, b'a', b'b'][..]);
        assert_eq!(written(&[LaneMessage::empty(FrameKind::KeepAlive)])[4], 10);
    }

    #[test]
    fn messages_are_decoded_in_order_when_they_arrive_byte_by_byte() {
        let messages: Vec<_> =
            (1..=10).map(|n| LaneMessage::new(FrameKind::of(n).unwrap(), n.into(), vec![n; n.into()])).collect();
        let (mut decoder, mut received, mut decoded) = (FrameDecoder::new(10), BytesMut::new(), Vec::new());
        for byte in written(&messages) {
            received.put_u8(byte);
            decoded.extend(decoder.decode(&mut received).unwrap());
        }
        assert_eq!(decoded, messages);
    }

    #[test]
    fn an_unknown_kind_and_a_frame_without_a_whole_header_are_rejected() {
        for number in [0, 11, 255] {
            let mut bytes = written(&[LaneMessage::empty(FrameKind::Ready)]);
            bytes[4] = number;
            assert!(FrameDecoder::new(10).decode(&mut bytes).is_err(), "{number}");
        }
        assert!(FrameDecoder::new(10).decode(&mut BytesMut::from(&[2, 0, 0, 0, 1, 1][..])).is_err());
    }

    #[test]
    fn a_length_over_the_limit_is_rejected_before_memory_is_reserved() {
        let mut received = BytesMut::from(&(HEADER_BYTES as u32 + 1_025).to_le_bytes()[..]);
        assert!(FrameDecoder::new(1_024).decode(&mut received).is_err());
        assert!(received.capacity() < 1_024);
    }
}
