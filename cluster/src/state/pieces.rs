//! Cuts long values into pieces, because the size of a stored value is limited.

use crate::{
    base::limits::VALUE_MAX_BYTES,
    protocol::envelope::{self, EnvelopeError},
    storage::disk::Bytes,
};
use std::borrow::Cow;

/// The stored pieces of a long value. Code that replaces the value can pass them on instead of reading them again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Pieces(pub(super) Vec<Bytes>);

impl Pieces {
    /// The value in its envelope, if there is one.
    pub(super) fn joined(&self) -> Option<Cow<'_, [u8]>> {
        match self.0.as_slice() {
            [] => None,
            [whole] => Some(Cow::Borrowed(whole)),
            several => Some(Cow::Owned(several.concat())),
        }
    }
}

/// The key of a piece of the value under `key`.
pub(super) fn piece_key(key: &[u8], piece: u8) -> Vec<u8> {
    let mut piece_key = Vec::with_capacity(key.len() + 1);
    piece_key.extend_from_slice(key);
    piece_key.push(piece);
    piece_key
}

/// The number of pieces of a value, read from the first piece.
pub(super) fn pieces_of(first: &[u8]) -> Result<u8, EnvelopeError> {
    let len = envelope::sealed_len(first)?;
    u8::try_from(len.div_ceil(VALUE_MAX_BYTES)).map_err(|_| EnvelopeError::Malformed)
}
