//! What a request to another node is, and how requests and their replies are encoded.
//!
//! A request is its tag, followed by its fields. A reply has no tag, because the sender knows its type. Bytes that do not decode completely
//! and within the limits are rejected.

use bincode::{
    Decode, Encode,
    de::{Decoder, read::Reader as _},
    error::DecodeError,
};
use rollcall_presence::{NodeInstance, codec, message_codec::AddedFields};

/// The tag of a request. Only the table in `process/lane.rs` implements this.
pub trait Tagged {
    const TAG: u8;
}

/// A request to another node, with its reply type and its handler.
pub trait PeerRequest: Tagged + Encode + Decode<()> + Send + Sync {
    type Reply: Encode + Decode<()> + Send;
    /// The part of a node that the handler works with.
    type Server: Sync;

    /// Serves the request of the node `from`. With `None`, that node gets no reply.
    fn serve(self, server: &Self::Server, from: &NodeInstance) -> impl Future<Output = Option<Self::Reply>> + Send;

    /// Whether its lists are short enough to be served.
    fn is_within_limits(&self) -> bool {
        true
    }

    /// How many users it subscribes to. Only so many may be in flight to one node.
    fn subscribed_users(&self) -> usize {
        0
    }
}

#[must_use]
pub fn encode_request<R: PeerRequest>(request: &R) -> Vec<u8> {
    codec::encode(&(R::TAG, request))
}

/// `None` for a request of another type, too.
#[must_use]
pub fn decode_request<R: PeerRequest>(bytes: &[u8]) -> Option<R> {
    decode_within(bytes.strip_prefix(&[R::TAG])?, R::is_within_limits)
}

/// Encodes a reply, followed by an empty list of added fields. A reply that is a plain value or a tuple can therefore gain a field too:
/// it becomes a struct with `message_codec!` that begins with the same values.
#[must_use]
pub fn encode_reply(reply: &impl Encode) -> Vec<u8> {
    codec::encode(&(reply, 0_u8))
}

#[must_use]
pub fn decode_reply<T: Decode<()>>(bytes: &[u8]) -> Option<T> {
    decode_within(bytes, |_| true).map(|ReceivedReply(reply)| reply)
}

/// A reply, and the lists of added fields that its type has not read.
struct ReceivedReply<T>(T);

impl<C, T: Decode<C>> Decode<C> for ReceivedReply<T> {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let reply = T::decode(decoder)?;
        while decoder.reader().peek_read(1).is_some() {
            AddedFields::read(decoder)?;
        }
        Ok(Self(reply))
    }
}

/// Decodes what a peer has sent, and logs why if it cannot.
pub(super) fn decode_within<T: Decode<()>>(bytes: &[u8], is_within_limits: fn(&T) -> bool) -> Option<T> {
    let value =
        codec::decode(bytes).map_err(|error| tracing::warn!(%error, "received a malformed peer message")).ok()?;
    if !is_within_limits(&value) {
        tracing::warn!("received a peer message with too many items");
        return None;
    }
    Some(value)
}

/// Is shown the types of all requests, replies and messages, each with a label that contains its tag.
#[cfg(any(test, fuzzing))]
pub(crate) trait TypeVisitor {
    fn visit<T: Encode + Decode<()> + std::fmt::Debug>(&mut self, label: &'static str);
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::message_codec;

    #[derive(Debug, PartialEq)]
    struct Grown {
        count: u64,
        stale: bool,
    }
    message_codec!(Grown { count; stale });

    #[test]
    fn a_plain_reply_can_become_a_struct_with_more_fields() {
        assert_eq!(encode_reply(&7_u64), [7, 0]);
        assert_eq!(decode_reply(&encode_reply(&7_u64)), Some(Grown { count: 7, stale: false }));
        let grown = encode_reply(&Grown { count: 7, stale: true });
        assert_eq!((decode_reply(&grown), decode_reply(&grown)), (Some(7_u64), Some(Grown { count: 7, stale: true })));
        assert_eq!(decode_reply::<u64>(&[7, 0, 1]), None, "the last byte is no list");
    }
}
