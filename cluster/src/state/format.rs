//! The stored formats of a partition's rows.
//!
//! Each kind of row has its own format version, in its envelope. To store another field, add a format to that kind, keep the code that reads
//! the older ones, and write it only under a new protocol version.
//!
//! | kind | format 1 | format 2 |
//! |---|---|---|
//! | [`record`] | the record | the record and the tail of its history |
//! | [`list`] | one contact or block | a chunk of them |
//! | [`history`] chunk | the entries of a range of sequence numbers | |
//! | all others | one value | |

pub(crate) mod history;
pub(crate) mod list;
pub(crate) mod record;
#[cfg(test)]
mod tests;

use crate::protocol::envelope::{self, EnvelopeError};
use bincode::{BorrowDecode, Decode};
use rollcall_presence::codec::{self, CodecError};
use thiserror::Error;

/// The format of a row that holds one value. Every kind starts with it.
const SINGLE: u8 = 1;

/// Why the bytes of a row cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum FormatError {
    /// The envelope is corrupt, or has a newer format.
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    /// The content does not decode.
    #[error(transparent)]
    Codec(#[from] CodecError),
}

/// Decodes a row of a kind that has only one format.
///
/// # Errors
/// When it is corrupt, or has a newer format.
pub(crate) fn decode<T: Decode<()>>(sealed: &[u8]) -> Result<T, FormatError> {
    Ok(codec::decode(envelope::open_row(sealed, SINGLE)?.1)?)
}

/// Decodes the value at the start of `bytes`, and moves past it. `T` must borrow its strings, so that no length causes an allocation.
pub(super) fn take<'a, T: BorrowDecode<'a, ()>>(bytes: &mut &'a [u8]) -> Result<T, CodecError> {
    let (value, used) =
        bincode::borrow_decode_from_slice(bytes, bincode::config::standard()).map_err(|_| CodecError::Malformed)?;
    *bytes = &bytes[used..];
    Ok(value)
}

/// The difference from `previous` to `value`, which then becomes `previous`. Small differences of either sign take few bytes.
pub(super) fn delta(previous: &mut u64, value: u64) -> i64 {
    value.wrapping_sub(std::mem::replace(previous, value)).cast_signed()
}

/// Reverses [`delta`].
pub(super) fn add_delta(previous: &mut u64, delta: i64) -> u64 {
    *previous = previous.wrapping_add_signed(delta);
    *previous
}
