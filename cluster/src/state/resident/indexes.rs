//! The rows of a partition that belong to no user: the indexes of live users and of group members, webhooks and rooms.
//!
//! They are read in order, so memory has all of them or none.

use std::collections::BTreeMap;

/// The memory of a row without its key and value: two pointers in a node that is half full, and the rounding of two allocations.
const ROW_BYTES: usize = 72;

pub(super) type IndexRows = BTreeMap<Box<[u8]>, Box<[u8]>>;

#[derive(Default)]
pub(super) struct Indexes {
    rows: IndexRows,
    pub(super) bytes: usize,
    /// The key at which loading continues; `None` once all rows are here.
    pub(super) load_from: Option<Vec<u8>>,
}

impl Indexes {
    pub(super) fn new(load_from: Option<Vec<u8>>) -> Self {
        Self { load_from, ..Self::default() }
    }

    /// All rows, if they are loaded.
    pub(super) fn rows(&self) -> Option<&IndexRows> {
        self.load_from.is_none().then_some(&self.rows)
    }

    pub(super) fn set(&mut self, key: &[u8], value: Option<&[u8]>) {
        let old = match value {
            Some(value) => self.rows.insert(key.into(), value.into()),
            None => self.rows.remove(key),
        };
        let bytes = |value: Option<&[u8]>| value.map_or(0, |value| ROW_BYTES + key.len() + value.len());
        self.bytes = self.bytes + bytes(value) - bytes(old.as_deref());
    }
}
