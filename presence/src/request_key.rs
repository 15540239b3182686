//! What identifies a write that may be sent more than once: its client's idempotency key, and its node's stamp.

use alloc::boxed::Box;
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};

/// Identifies all copies of a write that one node sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct WriteStamp {
    /// A random number that each process draws once. A replacement node may repeat its name and generation.
    pub origin: u64,
    /// Increases with each write of that origin.
    pub sequence: u64,
}

/// The idempotency key of a request, with a digest of the request. Without newer fields, its encoding is that of older protocol versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestKey {
    /// 1 to 64 visible ASCII characters.
    pub key: Box<str>,
    /// SHA-256 over method, path and body.
    pub digest: [u8; 32],
    /// Set by the node that routes the request.
    pub stamp: Option<WriteStamp>,
    /// Whether a service has sent it. A user's own keys do not count against the limit of those.
    pub is_service: bool,
}

impl RequestKey {
    /// The key of a user's own request, before it is routed.
    #[must_use]
    pub fn new(key: impl Into<Box<str>>, digest: [u8; 32]) -> Self {
        Self { key: key.into(), digest, stamp: None, is_service: false }
    }
}

/// Precedes the encoded key of a service. No key is a single space.
const SERVICE: &str = " ";

impl Encode for RequestKey {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        if self.is_service {
            SERVICE.encode(encoder)?;
        }
        if let Some(stamp) = self.stamp {
            ("", stamp).encode(encoder)?; // no key is empty
        }
        (&self.key, self.digest).encode(encoder)
    }
}

impl<C> Decode<C> for RequestKey {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let mut first: Box<str> = Decode::decode(decoder)?;
        let is_service = &*first == SERVICE;
        if is_service {
            first = Decode::decode(decoder)?;
        }
        let (stamp, key) =
            if first.is_empty() { (Some(Decode::decode(decoder)?), Decode::decode(decoder)?) } else { (None, first) };
        Ok(Self { key, digest: Decode::decode(decoder)?, stamp, is_service })
    }
}

bincode::impl_borrow_decode!(RequestKey);
