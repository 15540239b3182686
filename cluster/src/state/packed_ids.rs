//! A sorted list of user ids in one string. It takes half the memory of ids that are allocated one by one.
//!
//! A new connection searches one such list for each friend, and finds none of them in the CPU caches. A hash table reads three memory
//! locations for that, and a binary search about ten.

use hashbrown::HashTable;
use rollcall_presence::UserId;
use std::hash::{BuildHasher, RandomState};

/// Follows each id. No id contains it.
const END: char = ' ';

/// User ids in byte order.
#[derive(Debug)]
pub(super) struct PackedIds {
    text: Box<str>,
    /// Where each id begins in the text.
    starts: HashTable<u16>,
    hasher: RandomState,
}

/// The id that begins at `start`.
fn id_at(text: &str, start: u16) -> &str {
    text[usize::from(start)..].split(END).next().unwrap_or_default()
}

impl PackedIds {
    /// Packs `ids`, which are in byte order. `None` if they take 64 KiB or more.
    pub(super) fn new(ids: &[UserId]) -> Option<Self> {
        let bytes = u16::try_from(ids.iter().map(|id| id.len() + END.len_utf8()).sum::<usize>()).ok()?;
        let mut text = String::with_capacity(bytes.into());
        let (mut starts, hasher) = (HashTable::with_capacity(ids.len()), RandomState::new());
        for id in ids {
            let start = text.len() as u16;
            starts.insert_unique(hasher.hash_one(id.as_str()), start, |start| hasher.hash_one(id_at(&text, *start)));
            text.push_str(id);
            text.push(END);
        }
        Some(Self { text: text.into(), starts, hasher })
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.starts.find(self.hasher.hash_one(id), |start| id_at(&self.text, *start) == id).is_some()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        self.text.split_terminator(END)
    }

    /// The memory that the list takes.
    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.text.len() + self.starts.allocation_size()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_ids_are_found() {
        let names = ["al", "alice", "bob"];
        let packed = PackedIds::new(&names.map(|name| UserId::new(name).unwrap())).unwrap();
        assert!(packed.iter().eq(names));
        assert!(names.iter().all(|name| packed.contains(name)));
        assert!(!["a", "alal", "ice", "bobby"].iter().any(|name| packed.contains(name)));
    }

    #[test]
    fn a_list_that_is_too_long_is_not_packed() {
        let ids: Vec<_> = (0..1_024).map(|n| UserId::new(&format!("{n:063}")).unwrap()).collect();
        assert!(PackedIds::new(&ids).is_none());
        assert!(PackedIds::new(&ids[1..]).unwrap().contains(&ids[1_023]));
    }
}
