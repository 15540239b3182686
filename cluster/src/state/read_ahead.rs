//! Reads the history chunks that an entry will change before it is applied, so that the partition's readers do not wait for the disk.
//!
//! The digest needs a chunk's old bytes. The chunks are predicted from the resident records, and apply reads any that this misses, so a
//! prediction never changes a result.

use super::{
    format,
    history::chunks_of,
    pieces::{piece_key, pieces_of},
    rows::{ReadRows, Rows},
};
use crate::{
    base::{
        limits::{HISTORY_CHUNK_ENTRIES, HISTORY_TAIL_MAX_BYTES},
        off_worker::off_worker,
    },
    storage::{disk::Disk, key},
};
use rollcall_presence::{Command, Entry, Intent, UserRecord, gateway::StreamCommand, limits::history_trim_due, public};
use std::{ops::Range, sync::Arc};

/// What an entry without a new text usually adds to a tail, at most.
const ENTRY_BYTES: usize = 16;

/// The chunks to read for one entry.
pub(super) struct ReadAhead {
    disk: Arc<dyn Disk>,
    prefix: Vec<u8>,
    chunks: Vec<Vec<u8>>,
}

impl ReadAhead {
    /// `None` if the entry needs no chunk. This reads only memory.
    pub(super) fn plan(rows: &Rows, entry: &Entry) -> Option<Self> {
        let mut chunks = Vec::new();
        for command in &entry.commands {
            let numbers = changed_chunks(rows, entry, command).into_iter().flatten().flatten();
            chunks.extend(numbers.map(|number| key::history_chunk(&command.user, number)));
        }
        // The disk has an older version of these, and a checkpoint may end before the entry is applied.
        chunks.retain(|chunk| !rows.has_unsynced(chunk));
        chunks.sort_unstable();
        chunks.dedup();
        chunks.iter().for_each(|_| rows.resident.read().count_disk_read());
        (!chunks.is_empty()).then(|| Self { disk: Arc::clone(&rows.disk), prefix: rows.absolute(&[]), chunks })
    }

    /// Leaves out what cannot be read. Apply then reports the error.
    pub(super) fn read(self) -> ReadRows {
        let mut rows = ReadRows::new();
        let mut read = |key: Vec<u8>| {
            let value = self.disk.get(&[&self.prefix[..], &key].concat()).ok()?;
            rows.insert(key, value.clone());
            value
        };
        off_worker(|| {
            for chunk in &self.chunks {
                let pieces = read(piece_key(chunk, 0)).and_then(|first| pieces_of(&first).ok());
                (1..pieces.unwrap_or(0)).for_each(|piece| drop(read(piece_key(chunk, piece))));
            }
        });
        rows
    }
}

/// The numbers of the stored chunks that the command trims, and of the one that takes a full tail.
fn changed_chunks(rows: &Rows, entry: &Entry, command: &Command) -> Option<[Range<u64>; 2]> {
    if !changes_history(&command.intent) {
        return None;
    }
    let (record, tail) =
        format::record::open(rows.resident.read().user(command.user.as_bytes())?.sealed_record()?).ok()?;
    let (tail, policy, is_sweep) =
        (tail?, entry.policy.for_protocol_version(entry.protocol_version), command.intent.is_sweep());
    let kept = record.history_first..record.history_next + u64::from(!is_sweep);
    let mut first = kept.start;
    if is_sweep || history_trim_due(&kept, policy.history_max, entry.protocol_version).is_some() {
        let has_expired = tail.oldest.is_some_and(|at| at.saturating_add(policy.history_age_ms) <= command.at);
        first = if has_expired { first + HISTORY_CHUNK_ENTRIES } else { first };
        first = first.max(kept.end.saturating_sub(policy.history_max.into()));
    }
    let is_full =
        !is_sweep && tail.bytes() + ENTRY_BYTES + text_bytes(&record, &command.intent) > HISTORY_TAIL_MAX_BYTES;
    if first == kept.start && !is_full {
        return None;
    }
    let tail_start = tail.entries(&record).ok()?.first().map_or(record.history_next, |oldest| oldest.seq);
    // The record stores the time of the first entry that stays. A lowered limit can drop more than is worth holding in memory.
    let trimmed_end =
        if first > kept.start { tail_start.min(first.min(kept.start + 2 * HISTORY_CHUNK_ENTRIES) + 1) } else { 0 };
    let open_start = if is_full { kept.start.max(tail_start - tail_start % HISTORY_CHUNK_ENTRIES) } else { tail_start };
    Some([chunks_of(&(kept.start..trimmed_end)), chunks_of(&(open_start..tail_start))])
}

/// Rules out the frequent commands that never do.
fn changes_history(intent: &Intent) -> bool {
    !matches!(
        intent,
        Intent::AttachSession { .. }
            | Intent::ChangeList(_)
            | Intent::ChangeGroups { .. }
            | Intent::SetGroups { .. }
            | Intent::UseGroups { .. }
            | Intent::PutProfile(_)
            | Intent::ClaimProfile(..)
            | Intent::ImportLastSeen(_)
            | Intent::RemoveFromRoom(_)
            | Intent::ClearRoomRemoval(..)
    )
}

/// The text that the command adds to the tail. That leaves out the current text, so it gets the one that is replaced.
fn text_bytes(record: &UserRecord, intent: &Intent) -> usize {
    let keeps_text = match intent {
        Intent::Stream(_, command) => matches!(**command, StreamCommand::Open(_) | StreamCommand::End),
        Intent::OpenSession(opening) => opening.session.session_status().is_none(),
        Intent::UpdateSession(_, update) => update.session_status.is_none(),
        other => matches!(other, Intent::EndByConnection { .. }),
    };
    public::text(record).filter(|_| !keeps_text).map_or(0, str::len)
}
