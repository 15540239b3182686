//! Finds the entries of a user's history that belong to a write.

use crate::history::{Op, Pages, ReadEntry};
use std::collections::BTreeMap;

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
