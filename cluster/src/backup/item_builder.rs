//! Turns the rows of a partition into the items of a backup. Rows come in the order of their keys.
//!
//! A user with more data than one part can hold is split into several. Sessions, idempotency keys and the index of timers are
//! left out, because they are useless in another cluster.

use super::{BackupTotals, Item};
use crate::{
    limits::BACKUP_PART_FILL_BYTES,
    store::{
        envelope::{self, ContentKind},
        key::{self, UserRowKind},
    },
};
use rollcall_presence::{BackupRecord, HistoryEntry, Profile, RestorePart, UnixMs, UserId, UserRecord, codec};
use std::io;

/// A user whose rows are being read.
struct PendingUser {
    id: UserId,
    record: Option<UserRecord>,
    profile: Option<Profile>,
    part: RestorePart,
    /// The number of bytes of the rows in `part`.
    part_bytes: usize,
    /// The pieces of a long value that were read so far.
    pieces: Vec<u8>,
}

/// Builds backup items from rows.
pub(super) struct ItemBuilder {
    backup: u64,
    alive_until: UnixMs,
    open: Option<PendingUser>,
    items: Vec<u8>,
    totals: BackupTotals,
}

impl ItemBuilder {
    /// Creates a builder for the backup with this number. Live sessions count as live until at least `alive_until`.
    pub(super) fn new(backup: u64, alive_until: UnixMs) -> Self {
        Self { backup, alive_until, open: None, items: Vec::new(), totals: BackupTotals::default() }
    }

    /// Adds a finished item.
    pub(super) fn add(&mut self, item: &Item) {
        self.items.extend_from_slice(&item.sealed());
    }

    /// Takes the items so far, with the counts of their content.
    pub(super) fn take_items(&mut self) -> (Vec<u8>, BackupTotals) {
        (std::mem::take(&mut self.items), std::mem::take(&mut self.totals))
    }

    /// Adds the next row.
    ///
    /// # Errors
    /// When the row is corrupt.
    pub(super) fn row(&mut self, row_key: &[u8], value: &[u8]) -> io::Result<()> {
        let Some(user) = key::user_of(row_key) else { return Ok(()) };
        if self.open.as_ref().is_none_or(|open| open.id.as_bytes() != user) {
            self.end_user();
            self.open = Some(PendingUser::new(self.backup, user)?);
        }
        let Some(open) = &mut self.open else { return Ok(()) };
        let prefix = key::users().len() + open.id.len() + 1;
        let Some((kind, rest)) = row_key.get(prefix..).and_then(<[u8]>::split_first) else { return Ok(()) };
        let len = rest.len() + value.len();
        if *kind == UserRowKind::Record as u8 {
            if let Some(record) = open.push_piece::<UserRecord>(value)? {
                (open.part.history_first, open.part.history_next) = (record.history_first, record.history_next);
                open.record = Some(record);
            }
        } else if *kind == UserRowKind::Profile as u8 {
            if let Some(profile) = open.push_piece(value)? {
                open.profile = Some(profile);
            }
        } else if *kind == UserRowKind::Contact as u8 {
            open.part.contacts.push((parse_user_id(rest)?, decode_row(value)?));
            open.part_bytes += len;
        } else if *kind == UserRowKind::Block as u8 {
            open.part.blocks.push((parse_user_id(rest)?, decode_row(value)?));
            open.part_bytes += len;
        } else if *kind == UserRowKind::History as u8 {
            open.part.history.push(decode_row::<HistoryEntry>(value)?);
            open.part_bytes += len;
        }
        if open.part_bytes >= BACKUP_PART_FILL_BYTES {
            self.emit_part(None);
        }
        Ok(())
    }

    /// Ends the current user. No more rows of that user follow.
    pub(super) fn end_user(&mut self) {
        let last =
            self.open.as_mut().and_then(|open| Some(BackupRecord::of(open.record.as_ref()?, open.profile.take())));
        // A user without a record was deleted, and only the key of the deletion is left.
        if let Some(mut kept) = last {
            kept.last_contact = kept.last_contact.map(|heard| heard.max(self.alive_until));
            self.emit_part(Some(kept));
        }
        self.open = None;
    }

    /// Emits the current part as an item.
    fn emit_part(&mut self, last: Option<BackupRecord>) {
        let Some(open) = &mut self.open else { return };
        let next = RestorePart {
            part: open.part.part.saturating_add(1),
            contacts: Vec::new(),
            blocks: Vec::new(),
            history: Vec::new(),
            last: None,
            ..open.part
        };
        let mut part = std::mem::replace(&mut open.part, next);
        open.part_bytes = 0;
        part.last = last.map(Box::new);
        self.totals = self
            .totals
            .plus(BackupTotals { users: u64::from(part.last.is_some()), history: part.history.len() as u64 });
        let item = Item::User { user: open.id.clone(), part };
        self.add(&item);
    }
}

impl PendingUser {
    fn new(backup: u64, user: &[u8]) -> io::Result<Self> {
        let part = RestorePart {
            backup,
            part: 0,
            overwrite: false,
            history_first: 0,
            history_next: 0,
            contacts: Vec::new(),
            blocks: Vec::new(),
            history: Vec::new(),
            last: None,
        };
        Ok(Self { id: parse_user_id(user)?, record: None, profile: None, part, part_bytes: 0, pieces: Vec::new() })
    }

    /// Adds a piece of a long value. Returns the value once it is complete.
    fn push_piece<T: bincode::Decode<()>>(&mut self, piece: &[u8]) -> io::Result<Option<T>> {
        self.pieces.extend_from_slice(piece);
        let len = envelope::sealed_len(&self.pieces).map_err(corrupt)?;
        if self.pieces.len() < len {
            return Ok(None);
        }
        decode_row(&std::mem::take(&mut self.pieces)).map(Some)
    }
}

fn corrupt(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("corrupt row: {reason}"))
}

fn decode_row<T: bincode::Decode<()>>(sealed: &[u8]) -> io::Result<T> {
    codec::decode(envelope::open(ContentKind::StateRow, sealed).map_err(corrupt)?).map_err(corrupt)
}

fn parse_user_id(bytes: &[u8]) -> io::Result<UserId> {
    let text = str::from_utf8(bytes).map_err(corrupt)?;
    UserId::new(text).map_err(corrupt)
}
