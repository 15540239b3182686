//! Loads rows into [memory](super::resident): one user on demand, or the next slice of all rows.
//!
//! The caller holds the state's lock, so no row changes between its read and its insertion.

use super::{
    old_rows::SealedRow,
    resident::{budget::ResidentStats, user::is_resident},
    rows::Rows,
};
use crate::{
    base::{
        limits::{LOAD_SLICE_BYTES, SCAN_SKIPPED_ROWS_MAX},
        off_worker::off_worker,
    },
    storage::key::{self, UserRowKind},
};
use rollcall_presence::UserId;
use std::io;

impl Rows {
    /// Loads a user for this `reason`, if the budget admits that.
    pub(super) fn admit(&self, user: &UserId, reason: u8) -> io::Result<()> {
        if !self.resident.read().admits() {
            return Ok(());
        }
        // The history lies between the two ranges.
        let [gap_start, gap_end] = [UserRowKind::Part, UserRowKind::Groups].map(|kind| key::user_row(user, kind));
        let ranges = [(key::user(user), gap_start), (gap_end, key::after(&key::user(user)))];
        let rows = ranges.iter().flat_map(|(from, to)| self.scan_stored(from, to, false));
        let rows: Vec<SealedRow> = off_worker(|| rows.collect::<io::Result<_>>())?;
        let loaded = self.resident.read().intern(user.as_bytes(), &rows);
        loaded.add_reason(reason);
        let mut resident = self.resident.write();
        resident.insert(loaded);
        resident.trim();
        Ok(())
    }

    /// Evicts some users if there are too many. Returns whether [`load_slice`](Self::load_slice) has work to do.
    pub(super) fn needs_loading(&self, stored_users: u64) -> bool {
        let mut resident = self.resident.write();
        resident.retry_loading(stored_users);
        resident.trim() || resident.unloaded().is_some()
    }

    /// Loads the next rows, or evicts some users. Returns whether there is more to do. Only one task may call this.
    ///
    /// # Errors
    /// When the disk fails.
    pub(crate) fn load_slice(&self) -> io::Result<bool> {
        let unloaded = self.resident.read().unloaded();
        let Some((from, to)) = unloaded else { return Ok(self.resident.write().trim()) };
        let (mut rows, mut bytes, mut next) = (Vec::<SealedRow>::new(), 0, None);
        let (mut scan, mut skipped) = (self.scan_stored(&from, to, false), 0);
        while let Some(row) = scan.next() {
            let (key, value) = row?;
            let is_same_user = |user| rows.last().is_some_and(|(last, _)| key::user_of(last) == Some(user));
            if bytes >= LOAD_SLICE_BYTES && !key::user_of(&key).is_some_and(is_same_user) {
                next = Some(key);
                break;
            }
            bytes += key.len() + value.len();
            match key::split_user(&key) {
                Some((_, suffix @ [_, rest @ ..])) if !is_resident(suffix) => {
                    skipped += 1;
                    if skipped >= SCAN_SKIPPED_ROWS_MAX {
                        // A long history is many times the size of the user's other rows.
                        scan = self.scan_stored(&key::after(&key[..key.len() - rest.len()]), to, false);
                    }
                }
                _ => skipped = 0,
            }
            rows.push((key, value));
        }
        for rows in rows.chunk_by(|a, b| key::user_of(&a.0) == key::user_of(&b.0)) {
            match key::user_of(&rows[0].0) {
                Some(user) => {
                    let loaded = self.resident.read().intern(user, rows);
                    self.resident.write().insert(loaded);
                }
                None => rows.iter().for_each(|(key, value)| self.resident.write().set(key, Some(value))),
            }
        }
        let mut resident = self.resident.write();
        resident.loaded(&from, next);
        Ok(resident.trim() || resident.unloaded().is_some())
    }

    /// Adds what this replica holds in memory to `stats`.
    pub(crate) fn add_resident_stats(&self, stats: &mut ResidentStats) {
        self.resident.read().add_to(stats);
    }
}
