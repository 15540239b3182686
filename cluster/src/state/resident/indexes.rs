//! The rows of a partition that belong to no user: the indexes of live users and of group members, webhooks and rooms.
//!
//! They are read in order, so memory has all of them or none.

use std::{borrow::Borrow, cmp::Ordering, collections::BTreeSet};

/// The memory of a row without its key and value: a pointer in a node that is half full, and the rounding of an allocation.
const ROW_BYTES: usize = 40;

/// The length of the key in two bytes, the key, and the value. Rows compare by their keys.
pub(super) struct IndexRow(Box<[u8]>);

impl IndexRow {
    fn new(key: &[u8], value: &[u8]) -> Self {
        // A key holds a few ids at most.
        Self([&(key.len() as u16).to_ne_bytes(), key, value].concat().into())
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.0[2..][..usize::from(u16::from_ne_bytes([self.0[0], self.0[1]]))]
    }

    pub(super) fn value(&self) -> &[u8] {
        &self.0[2 + self.key().len()..]
    }
}

impl Borrow<[u8]> for IndexRow {
    fn borrow(&self) -> &[u8] {
        self.key()
    }
}

impl Ord for IndexRow {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(other.key())
    }
}

impl PartialOrd for IndexRow {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for IndexRow {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for IndexRow {}

pub(super) type IndexRows = BTreeSet<IndexRow>;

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
            Some(value) => self.rows.replace(IndexRow::new(key, value)),
            None => self.rows.take(key),
        };
        let bytes = |value: Option<&[u8]>| value.map_or(0, |value| ROW_BYTES + key.len() + value.len());
        self.bytes = self.bytes + bytes(value) - bytes(old.as_ref().map(IndexRow::value));
    }
}
