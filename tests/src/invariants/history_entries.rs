//! Finds the entries of a user's history that belong to a write.

use crate::history::{History, Micros, Op, Pages, ReadEntry, RequestOutcome};
use std::collections::BTreeMap;

/// How many idempotency keys the server remembers for each user, according to `docs/reference/http-api.md`.
pub(super) const KEYS_KEPT: usize = 16;

/// The entries in which each text was set, oldest first.
pub(super) fn by_serial(pages: &Pages) -> BTreeMap<&str, Vec<&ReadEntry>> {
    let mut entries: BTreeMap<&str, Vec<&ReadEntry>> = BTreeMap::new();
    for entry in pages.entries.iter().filter(|e| e.reason == "status_set") {
        if let Some(text) = &entry.text {
            entries.entry(text).or_default().push(entry);
        }
    }
    entries
}

/// For each version, how many entries were set without a text. The history leaves it out only while a user is offline.
pub(super) fn unnamed(pages: &Pages) -> BTreeMap<u64, usize> {
    let mut counts = BTreeMap::new();
    let set = pages.entries.iter().filter(|e| e.reason == "status_set" && e.status == "offline");
    for entry in set.filter(|e| e.text.is_none()) {
        *counts.entry(entry.version).or_default() += 1;
    }
    counts
}

/// Removes one entry with this version. Returns `false` if there is none.
pub(super) fn take(unnamed: &mut BTreeMap<u64, usize>, version: u64) -> bool {
    match unnamed.get_mut(&version) {
        Some(count) if *count > 0 => {
            *count -= 1;
            true
        }
        _ => false,
    }
}

/// The status that must be shown together with the text of `write`. `None` if it also depends on the user's devices.
pub(super) fn status_of(write: &Op) -> Option<&str> {
    write.status.as_deref().filter(|status| matches!(*status, "dnd" | "away"))
}

/// The earliest time at which `op` may have taken effect a second time, or `None` if it did not.
///
/// The API allows this for a repeated write if the user has made [`KEYS_KEPT`] other writes in between, since the server then no
/// longer remembers its idempotency key.
pub(super) fn came_again(history: &History, op: &Op, named: &BTreeMap<&str, Vec<&ReadEntry>>) -> Option<Micros> {
    let entries = named.get(op.serial.as_deref()?)?;
    let last = entries.last().filter(|_| (2..=op.attempts as usize).contains(&entries.len()))?;
    let keyed = history.ops.iter().filter(|other| other.user == op.user && other.serial.is_some());
    let later: Vec<&Op> = keyed.filter(|other| other.start >= op.end && other.outcome == RequestOutcome::Ok).collect();
    let before = later.iter().rposition(|other| other.version.is_some_and(|version| version < last.version))?;
    (before + 1 >= KEYS_KEPT).then(|| later[before].start)
}
