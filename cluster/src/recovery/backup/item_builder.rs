//! Turns the rows of a partition into the items of a backup. Rows come in the order of their keys.
//!
//! A user with more data than one part can hold is split into several. Sessions, idempotency keys and the indexes are left out,
//! because they are useless in another cluster or are rebuilt there.

use super::{BackupTotals, Item};
use crate::{
    base::limits::BACKUP_PART_FILL_BYTES,
    protocol::envelope,
    state::format::{self, list::ListRow},
    storage::key::{self, UserRowKind},
};
use rollcall_presence::{
    BackupRecord, HistoryEntry, Profile, RestorePart, UnixMs, UserGroups, UserId, UserRecord,
    restrictions::Restrictions,
};
use std::io;

/// What a list entry counts toward the size of a part besides its id, bytes: more than its length and time take.
const LISTED_BYTES: usize = 24;
/// The same for a history entry, besides its text and device.
const HISTORY_ENTRY_BYTES: usize = 48;

/// A user whose rows are being read.
struct PendingUser {
    id: UserId,
    record: Option<UserRecord>,
    /// The newest history entries of a packed user. They come with the record, but belong after the chunks.
    tail: Vec<HistoryEntry>,
    profile: Option<Profile>,
    restrictions: Option<Restrictions>,
    part: RestorePart,
    /// The size of the lists and history in `part`.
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

    pub(super) fn add(&mut self, item: &Item) {
        self.items.extend_from_slice(&item.sealed());
    }

    /// The size of the items so far.
    pub(super) fn item_bytes(&self) -> usize {
        self.items.len()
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
        if let Some(user) = key::marked_user_of(row_key) {
            self.end_user();
            self.add(&Item::Deletion(user, format::decode(value).map_err(corrupt)?));
        }
        let Some(user) = key::user_of(row_key) else { return Ok(()) };
        if self.open.as_ref().is_none_or(|open| open.id.as_bytes() != user) {
            self.end_user();
            self.open = Some(PendingUser::new(self.backup, user)?);
        }
        let Some(open) = &mut self.open else { return Ok(()) };
        let prefix = key::users().len() + open.id.len() + 1;
        let Some((kind, rest)) = row_key.get(prefix..).and_then(<[u8]>::split_first) else { return Ok(()) };
        let is = |wanted: UserRowKind| *kind == wanted as u8;
        if is(UserRowKind::Contact) || is(UserRowKind::Block) {
            for listed in ListRow::open(rest, value).and_then(|row| row.entries()).map_err(corrupt)? {
                self.fill(LISTED_BYTES + listed.0.len(), |part| match is(UserRowKind::Contact) {
                    true => part.contacts.push(listed),
                    false => part.blocks.push(listed),
                });
            }
        } else if is(UserRowKind::History) {
            self.add_history([format::decode(value).map_err(corrupt)?]);
        } else if is(UserRowKind::HistoryChunk) {
            if let Some(sealed) = open.push_piece(value)? {
                self.add_history(format::history::open(&sealed).map_err(corrupt)?);
            }
        } else if is(UserRowKind::Record) {
            if let Some(sealed) = open.push_piece(value)? {
                let (record, tail) = format::record::open(&sealed).map_err(corrupt)?;
                open.tail = tail.map(|tail| tail.entries(&record)).transpose().map_err(corrupt)?.unwrap_or_default();
                (open.part.history_first, open.part.history_next) = (record.history_first, record.history_next);
                open.record = Some(record);
            }
        } else if is(UserRowKind::Restrictions) {
            open.restrictions = Some(format::decode(value).map_err(corrupt)?);
        } else if is(UserRowKind::Groups) {
            if let Some(sealed) = open.push_piece(value)? {
                self.add_groups(format::decode(&sealed).map_err(corrupt)?);
            }
        } else if is(UserRowKind::Profile)
            && let Some(sealed) = open.push_piece(value)?
        {
            open.profile = Some(format::decode(&sealed).map_err(corrupt)?);
        }
        Ok(())
    }

    fn add_groups(&mut self, UserGroups { list, mark, expiring, removed }: UserGroups) {
        for listed in list {
            self.fill(LISTED_BYTES + listed.0.len(), |part| part.groups.list.push(listed));
        }
        for named in expiring {
            self.fill(LISTED_BYTES + named.0.len(), |part| part.groups.expiring.extend([named]));
        }
        for removal in removed {
            self.fill(LISTED_BYTES + removal.0.len(), |part| part.groups.removed.extend([removal]));
        }
        self.fill(0, |part| part.groups.mark = mark.filter(|mark| !mark.is_deletion));
    }

    fn add_history(&mut self, entries: impl IntoIterator<Item = HistoryEntry>) {
        for entry in entries {
            let device_bytes = entry.end.as_ref().map_or(0, |end| end.device.len());
            let bytes = HISTORY_ENTRY_BYTES + entry.text.as_deref().map_or(0, str::len) + device_bytes;
            self.fill(bytes, |part| part.history.push(entry));
        }
    }

    /// Adds something of this size to the current part, and emits the part if it is full.
    fn fill(&mut self, bytes: usize, add: impl FnOnce(&mut RestorePart)) {
        let Some(open) = &mut self.open else { return };
        add(&mut open.part);
        open.part_bytes += bytes;
        if open.part_bytes >= BACKUP_PART_FILL_BYTES {
            self.emit_part(None);
        }
    }

    /// Ends the current user. No more rows of that user follow.
    pub(super) fn end_user(&mut self) {
        let tail = self.open.as_mut().map(|open| std::mem::take(&mut open.tail));
        self.add_history(tail.unwrap_or_default());
        let last =
            self.open.as_mut().and_then(|open| Some(BackupRecord::of(open.record.as_ref()?, open.profile.take())));
        // A user without a record has only a group mark or the key of a deletion.
        if let Some(mut kept) = last {
            kept.last_contact = kept.last_contact.map(|heard| heard.max(self.alive_until));
            self.emit_part(Some(kept));
        }
        if let Some(PendingUser { id, restrictions: Some(restrictions), .. }) = self.open.take() {
            self.add(&Item::Restrictions(id, restrictions));
        }
    }

    /// Emits the current part as an item.
    fn emit_part(&mut self, last: Option<BackupRecord>) {
        let Some(open) = &mut self.open else { return };
        let next = RestorePart {
            part: open.part.part.saturating_add(1),
            contacts: Vec::new(),
            blocks: Vec::new(),
            history: Vec::new(),
            groups: UserGroups::default(),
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
            groups: UserGroups::default(),
            last: None,
        };
        Ok(Self {
            id: parse_user_id(user)?,
            record: None,
            tail: Vec::new(),
            restrictions: None,
            profile: None,
            part,
            part_bytes: 0,
            pieces: Vec::new(),
        })
    }

    /// Adds a piece of a long value. Returns the value in its envelope once it is complete.
    fn push_piece(&mut self, piece: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.pieces.extend_from_slice(piece);
        let len = envelope::sealed_len(&self.pieces).map_err(corrupt)?;
        Ok((self.pieces.len() >= len).then(|| std::mem::take(&mut self.pieces)))
    }
}

fn corrupt(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("corrupt row: {reason}"))
}

fn parse_user_id(bytes: &[u8]) -> io::Result<UserId> {
    let text = str::from_utf8(bytes).map_err(corrupt)?;
    UserId::new(text).map_err(corrupt)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::tests::{Replica, change_list, id, ids, open, put_status};
    use rollcall_presence::{GroupId, Intent, ListKind, groups::ActiveGroups};

    fn parts_of(replica: &Replica) -> Vec<RestorePart> {
        let mut builder = ItemBuilder::new(1, 0);
        replica.rows().iter().for_each(|(key, value)| builder.row(key, value).unwrap());
        builder.end_user();
        let (items, mut parts) = (builder.take_items().0, Vec::new());
        let mut rest = items.as_slice();
        while let Some((_, Item::User { part, .. })) = Item::read(&mut rest).unwrap() {
            parts.push(part);
        }
        parts
    }

    #[test]
    fn groups_are_split_over_parts_and_tombstones_are_omitted() {
        let (mut replica, mut restored, alice) = (Replica::new(0), Replica::new(0), id("alice"));
        replica.run(5, &alice, Intent::DeleteUser);
        assert_eq!(parts_of(&replica), []);
        replica.run(5, &alice, put_status("back"));
        assert!(!parts_of(&replica)[0].has_groups(), "an older release can read the backup");
        let add = ids(0..1_000, 128).iter().map(|id| GroupId::new(id).unwrap()).collect();
        replica.run(5, &alice, Intent::ChangeGroups { add, remove: Vec::new(), max: 1_000 });
        let parts = parts_of(&replica);
        assert_eq!(parts.len(), 2);
        parts.into_iter().for_each(|part| restored.run(5, &alice, Intent::Restore(Box::new(part), None)));
        let [before, after] = [replica, restored].map(|of| of.state.read(|view| view.user_groups(&alice)).unwrap());
        assert!(before.mark.is_some() && before == after);
    }

    #[test]
    fn expiring_groups_and_removals_are_stored_and_backed_up_from_version_6() {
        let (mut replica, mut restored, alice) = (Replica::new(0), Replica::new(0), id("alice"));
        let groups: Vec<_> = ids(0..1_000, 128).iter().map(|id| GroupId::new(id).unwrap()).collect();
        let removal = Intent::ChangeGroups { add: Vec::new(), remove: groups[..1].to_vec(), max: 1_000 };
        let stored = |of: &Replica| of.state.read(|view| view.user_groups(&alice)).unwrap();
        replica.run(5, &alice, removal.clone());
        assert!(!stored(&replica).has_times(), "the row keeps its first format");
        let claim = ActiveGroups { groups, issued_at_s: stored(&replica).mark.unwrap().at_s + 1, keep_s: 60 };
        replica.run(6, &alice, Intent::UseGroups { claim, max: 1_000 });
        replica.run(6, &alice, removal);
        let parts = parts_of(&replica);
        assert_eq!(parts.len(), 4);
        parts.into_iter().for_each(|part| restored.run(6, &alice, Intent::Restore(Box::new(part), None)));
        let after = stored(&restored);
        assert_eq!((after.expiring.len(), after.removed.len()), (999, 1));
        assert!(after == stored(&replica));
    }

    #[test]
    fn the_source_of_a_restored_user_is_stored_from_version_8_and_deleted_with_the_user() {
        let (mut replica, alice) = (Replica::new(0), id("alice"));
        replica.run(7, &alice, put_status("away"));
        let source = key::user_row(&alice, UserRowKind::RestoredFrom);
        let has_source = |of: &Replica| of.rows().iter().any(|(key, _)| *key == source);
        for version in [7, 8] {
            let mut restored = Replica::new(0);
            restored.run(version, &alice, Intent::Restore(Box::new(parts_of(&replica).remove(0)), None));
            assert_eq!(has_source(&restored), version == 8);
            restored.run(version, &alice, Intent::DeleteUser);
            assert!(!has_source(&restored));
        }
    }

    #[test]
    fn both_layouts_give_the_same_backup() {
        let [unpacked, packed] = [4, 5].map(|version| {
            let (mut replica, alice) = (Replica::new(0), id("alice"));
            replica.run(version, &alice, open("a"));
            replica.run(version, &alice, change_list(ListKind::Contacts, ids(0..1_000, 128), Vec::new()));
            replica.run(version, &alice, change_list(ListKind::Blocks, ids(0..3, 9), Vec::new()));
            let lengths = [512; 40].into_iter().chain([1; 3]);
            lengths.enumerate().for_each(|(n, len)| replica.run(version, &alice, put_status(&format!("{n:0len$}"))));
            let mut builder = ItemBuilder::new(1, 0);
            replica.rows().iter().for_each(|(key, value)| builder.row(key, value).unwrap());
            builder.end_user();
            builder.take_items()
        });
        assert_eq!(packed.1, BackupTotals { users: 1, history: 44 });
        assert!(packed == unpacked);
    }
}
