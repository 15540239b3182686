//! Finds the damage that sled's recovery would skip.
//!
//! At a message with a wrong checksum, sled drops the rest of the segment and continues with the next one. If that loses half of a page
//! split, all rows still read correctly, but scans miss rows that are written later. sled reports nothing, so this module reads its file.
//! The format is that of sled 0.34.7, whose version is pinned.

use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
};

const SEGMENT_BYTES: usize = 512 * 1_024;
/// A checksum and two log positions.
const SEGMENT_HEADER_BYTES: usize = 20;
/// With less than this left in a segment, sled writes no further message.
const MESSAGE_HEADER_MAX_BYTES: usize = 32;
/// The kind of message that pads a segment.
const PADDING: u8 = 2;

/// Whether sled's file `db` has a damaged segment before the newest one. Damage in the newest only cuts off the end of sled's log, which
/// leaves its tree consistent.
///
/// A crash can also leave a segment half overwritten. That is harmless, but looks the same.
pub(super) fn has_damaged_segment(db: &Path) -> io::Result<bool> {
    let mut file = match File::open(db) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        file => file?,
    };
    let (mut segment, mut segments) = (Vec::with_capacity(SEGMENT_BYTES), Vec::new());
    while (&mut file).take(SEGMENT_BYTES as u64).read_to_end(&mut segment)? > 0 {
        // When sled zeroes a free segment, it zeroes all of it. It skips any other segment without a valid header.
        if segment.iter().any(|byte| *byte != 0) {
            let Some(number) = segment_number(&segment) else { return Ok(true) };
            segments.push((number, is_intact(&segment, number)));
        }
        segment.clear();
    }
    segments.sort_unstable();
    Ok(segments.iter().rev().skip(1).any(|(_, is_intact)| !is_intact))
}

/// The position of a segment in sled's log, if its header is intact.
fn segment_number(segment: &[u8]) -> Option<u64> {
    let (checksum, positions) = segment.get(..SEGMENT_HEADER_BYTES)?.split_first_chunk()?;
    let offset = u64::from_le_bytes(*positions.first_chunk()?) ^ (u64::MAX >> 1);
    matches(*checksum, &[positions]).then_some(offset / SEGMENT_BYTES as u64)
}

fn is_intact(segment: &[u8], number: u64) -> bool {
    let mut offset = SEGMENT_HEADER_BYTES;
    while offset + MESSAGE_HEADER_MAX_BYTES <= SEGMENT_BYTES {
        match message(&segment[offset..], number) {
            Some((PADDING, _)) => break,
            Some((_, len)) => offset += len,
            None => return false,
        }
    }
    true
}

/// The kind and the length of the first message in `bytes`, if it is intact and was written for this segment.
fn message(bytes: &[u8], number: u64) -> Option<(u8, usize)> {
    let (checksum, after_checksum) = bytes.split_first_chunk()?;
    let (kind, rest) = after_checksum.split_first()?;
    let (len, rest) = varint(rest)?;
    let (written_for, rest) = varint(rest)?;
    let (_page, rest) = varint(rest)?;
    let header = &after_checksum[..after_checksum.len() - rest.len()];
    let (body, rest) = rest.split_at_checked(usize::try_from(len).ok()?)?;
    (written_for == number && matches(*checksum, &[body, header])).then_some((*kind, bytes.len() - rest.len()))
}

fn matches(checksum: [u8; 4], parts: &[&[u8]]) -> bool {
    let mut hasher = crc32fast::Hasher::new();
    for part in parts {
        hasher.update(part);
    }
    !hasher.finalize() == u32::from_le_bytes(checksum)
}

/// Decodes one of sled's variable-length integers, and returns also the bytes after it.
fn varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    Some(match bytes {
        [first @ 0..=240, rest @ ..] => (u64::from(*first), rest),
        [first @ 241..=248, low, rest @ ..] => (240 + 256 * u64::from(first - 241) + u64::from(*low), rest),
        [249, high, low, rest @ ..] => (2_288 + 256 * u64::from(*high) + u64::from(*low), rest),
        [first @ 250..=255, rest @ ..] => {
            let (digits, rest) = rest.split_at_checked(usize::from(first - 247))?;
            (digits.iter().rev().fold(0, |value, digit| value << 8 | u64::from(*digit)), rest)
        }
        _ => return None,
    })
}

#[cfg(test)]
#[path = "sled_damage_tests.rs"]
mod tests;
