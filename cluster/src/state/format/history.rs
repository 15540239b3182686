//! Delta-encodes history entries, for chunks and for the tail in a record.
//!
//! Entries are stored newest first. Each has its sequence number, version and time as differences from the entry before it, and a text only
//! if that differs from the last one. The end of a session precedes the text, so that an entry without one takes no byte for it.

use super::{FormatError, add_delta, delta, take};
use crate::protocol::envelope;
use bincode::{BorrowDecode, Encode};
use rollcall_presence::{
    Cause, Device, HistoryEntry, SessionEnd, UnixMs,
    codec::{self, CodecError},
};

/// The newest format of a history chunk.
const FORMAT: u8 = 1;

/// The text of an entry. The order of the variants is on disk.
#[derive(Encode, BorrowDecode)]
enum Text<'a> {
    None,
    Repeated,
    New(&'a str),
    /// The device and the cause of a session's end. One of the other variants follows. Since protocol version 10.
    AfterEnd(&'a str, Option<Cause>),
    /// The start and the end of the entry's gap. One of the variants above follows. Since protocol version 11.
    AfterGap(UnixMs, UnixMs),
}

/// Appends `entries`, which are in order of their sequence numbers. `known` is a text that the reader has already.
pub(super) fn append<'a>(bytes: &mut Vec<u8>, entries: &'a [HistoryEntry], mut known: Option<&'a str>) {
    let (mut seq, mut version, mut at) = (0, 0, 0);
    for entry in entries.iter().rev() {
        let text = match entry.text.as_deref() {
            None => Text::None,
            Some(text) if known.replace(text) == Some(text) => Text::Repeated,
            Some(text) => Text::New(text),
        };
        let deltas = (delta(&mut seq, entry.seq), delta(&mut version, entry.version), delta(&mut at, entry.at));
        codec::append(bytes, &(deltas, entry.status, entry.reason));
        if let Some(gap) = &entry.gap {
            codec::append(bytes, &Text::AfterGap(gap.start, gap.end));
        }
        if let Some(SessionEnd { device, cause }) = &entry.end {
            codec::append(bytes, &Text::AfterEnd(device.as_str(), *cause));
        }
        codec::append(bytes, &text);
    }
}

/// Reverses [`append`].
pub(super) fn entries<'a>(mut bytes: &'a [u8], mut known: Option<&'a str>) -> Result<Vec<HistoryEntry>, CodecError> {
    let (mut seq, mut version, mut at) = (0, 0, 0);
    let mut entries = Vec::new();
    while !bytes.is_empty() {
        let ((seq_delta, version_delta, at_delta), status, reason, text) = take(&mut bytes)?;
        let (gap, text) = match text {
            Text::AfterGap(start, end) => (Some(start..end), take(&mut bytes)?),
            text => (None, text),
        };
        let (end, text) = match text {
            Text::AfterEnd(device, cause) => {
                let device = Device::new(device).map_err(|_| CodecError::Malformed)?;
                (Some(SessionEnd { device, cause }), take(&mut bytes)?)
            }
            text => (None, text),
        };
        let text = match text {
            Text::AfterEnd(..) | Text::AfterGap(..) => return Err(CodecError::Malformed),
            Text::None => None,
            Text::Repeated => Some(known.ok_or(CodecError::Malformed)?),
            Text::New(text) => Some(*known.insert(text)),
        };
        entries.push(HistoryEntry {
            seq: add_delta(&mut seq, seq_delta),
            version: add_delta(&mut version, version_delta),
            at: add_delta(&mut at, at_delta),
            status,
            text: text.map(Into::into),
            reason,
            end,
            gap,
        });
    }
    entries.reverse();
    Ok(entries)
}

/// The stored form of a chunk.
pub(crate) fn seal(entries: &[HistoryEntry]) -> Vec<u8> {
    envelope::seal_row(FORMAT, |bytes| append(bytes, entries, None))
}

/// The entries of a chunk, oldest first.
///
/// # Errors
/// When it is corrupt, or has a newer format.
pub(crate) fn open(sealed: &[u8]) -> Result<Vec<HistoryEntry>, FormatError> {
    Ok(entries(envelope::open_row(sealed, FORMAT)?.1, None)?)
}
