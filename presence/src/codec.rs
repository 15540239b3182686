//! The binary encoding of everything that is stored or sent: bincode 2, little endian, variable-length integers.
//!
//! Decoding limits how much memory a value can allocate, and rejects trailing bytes.

use crate::limits::COMMAND_MAX_BYTES;
use alloc::vec::Vec;
use bincode::{
    Decode, Encode, config,
    de::{
        Decoder, DecoderImpl,
        read::{Reader as _, SliceReader},
    },
    enc::{
        Encoder,
        write::{SizeWriter, Writer},
    },
    error::{DecodeError, EncodeError},
};

/// The maximum memory that a decoded value may allocate. Proposals are split at 1 MiB, so this leaves ample room for envelopes.
/// (A full entry of the largest commands would take 10 MiB.)
pub const DECODE_MAX_BYTES: usize = 4 * 1_024 * 1_024;

const _: () = assert!(COMMAND_MAX_BYTES < DECODE_MAX_BYTES);

/// A value of at most this many bytes may claim at most [`SMALL_ALLOC_MAX_BYTES`] of memory. Lengths inside the value
/// come from outside, and memory is allocated before the items are read. A few bytes must not cost a megabyte.
const SMALL_BYTES: usize = 4 * 1_024;
const SMALL_ALLOC_MAX_BYTES: usize = 256 * 1_024;
/// A larger value of at most this many bytes may claim at most [`MEDIUM_ALLOC_MAX_BYTES`]. Valid data never claims 16
/// times its size: lists that nodes send and store are limited (64 commands, 500 subjects, 1,024 partitions), or their
/// items take a few times their encoded size in memory.
const MEDIUM_BYTES: usize = 64 * 1_024;
const MEDIUM_ALLOC_MAX_BYTES: usize = 1_024 * 1_024;

/// A decoding error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The bytes are malformed, or would allocate more than [`DECODE_MAX_BYTES`].
    #[error("malformed binary data")]
    Malformed,
    /// A value was decoded, but bytes were left over.
    #[error("{0} trailing bytes after the value")]
    Trailing(usize),
}

/// Encodes `value`. This never fails for the types of this crate.
#[must_use]
pub fn encode<T: Encode>(value: &T) -> Vec<u8> {
    // Encoding into a vector fails only for values that cannot be encoded (a poisoned lock, a time before the epoch). No type
    // encoded here contains one; the golden-bytes tests encode each of them.
    let mut size = SizeWriter::default();
    let _ = bincode::encode_into_writer(value, &mut size, config::standard());
    let mut bytes = Vec::with_capacity(size.bytes_written);
    append(&mut bytes, value);
    bytes
}

/// Appends the encoded `value` to `bytes`. Unlike [`encode`], this does not go through the value a second time to measure it.
pub fn append<T: Encode>(bytes: &mut Vec<u8>, value: &T) {
    // As above, this never fails.
    let _ = bincode::encode_into_writer(value, Appender(bytes), config::standard());
}

struct Appender<'a>(&'a mut Vec<u8>);

impl Writer for Appender<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// Decodes one `T` from all of `bytes`.
///
/// # Errors
/// [`CodecError`] if the bytes are malformed, exceed the allocation limit, or continue after the value.
pub fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, CodecError> {
    let limit = if bytes.len() <= SMALL_BYTES {
        SMALL_ALLOC_MAX_BYTES
    } else if bytes.len() <= MEDIUM_BYTES {
        MEDIUM_ALLOC_MAX_BYTES
    } else {
        DECODE_MAX_BYTES
    };
    // bincode's limit is a type parameter, so each limit would compile all decoders again. Instead, the excess is claimed up front.
    let mut decoder =
        DecoderImpl::new(SliceReader::new(bytes), config::standard().with_limit::<DECODE_MAX_BYTES>(), ());
    decoder.claim_bytes_read(DECODE_MAX_BYTES - limit).map_err(|_| CodecError::Malformed)?;
    let value = T::decode(&mut decoder).map_err(|_| CodecError::Malformed)?;
    match unread_bytes(decoder.reader()) {
        0 => Ok(value),
        trailing => Err(CodecError::Trailing(trailing)),
    }
}

fn unread_bytes(reader: &mut SliceReader<'_>) -> usize {
    (1..).take_while(|count| reader.peek_read(*count).is_some()).count()
}

/// A flag whose byte also says whether a newer field follows. Without that field, it is encoded like a `bool` or the tag of an `Option`.
pub struct ExtendedFlag<T>(pub bool, pub Option<T>);

impl<T: Encode> Encode for ExtendedFlag<T> {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        match &self.1 {
            None => self.0.encode(encoder),
            Some(field) => (2 + u8::from(self.0), field).encode(encoder),
        }
    }
}

impl<C, T: Decode<C>> Decode<C> for ExtendedFlag<T> {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        match u8::decode(decoder)? {
            tag @ (0 | 1) => Ok(Self(tag == 1, None)),
            tag @ (2 | 3) => Ok(Self(tag == 3, Some(T::decode(decoder)?))),
            _ => Err(DecodeError::Other("flag")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    /// Takes 264 bytes in memory, but one byte encoded.
    const WIDE: Option<[u64; 32]> = None;

    #[test]
    fn a_short_input_cannot_cause_a_large_allocation() {
        let listed = |count: usize| decode::<Vec<Option<[u64; 32]>>>(&encode(&vec![WIDE; count]));
        assert_eq!(listed(900).map(|list| list.len()), Ok(900));
        assert_eq!(listed(1_000), Err(CodecError::Malformed), "over 256 KiB of a thousand bytes");
        assert_eq!(listed(5_000), Err(CodecError::Malformed), "over 1 MiB of five thousand");
        assert_eq!(listed(20_000), Err(CodecError::Malformed), "over 4 MiB are never taken");
    }
}
