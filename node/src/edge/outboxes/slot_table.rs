//! The slots of one connection, by number and by user. A slot keeps its number until it is removed.

use hashbrown::HashTable;
use rollcall_presence::UserId;
use std::{
    hash::{BuildHasher, RandomState},
    ops::{Deref, DerefMut},
};

/// Up to this many slots, one is found by a scan. That saves an index.
const SCANNED_MAX: usize = 64;

/// What the table needs of a slot.
pub(crate) trait Slot {
    fn user(&self) -> &UserId;
}

#[derive(Debug, Default)]
struct Index {
    by_user: HashTable<u32>,
    hasher: RandomState,
    free: Vec<u32>,
}

impl Index {
    fn insert(&mut self, slots: &[Option<impl Slot>], number: u32) {
        let hash = |number: &u32| slots[*number as usize].as_ref().map_or(0, |slot| self.hasher.hash_one(slot.user()));
        self.by_user.insert_unique(hash(&number), number, hash);
    }
}

#[derive(Debug)]
pub(crate) struct SlotTable<S> {
    slots: Vec<Option<S>>,
    index: Option<Box<Index>>,
}

impl<S> Default for SlotTable<S> {
    fn default() -> Self {
        Self { slots: Vec::new(), index: None }
    }
}

impl<S> Deref for SlotTable<S> {
    type Target = [Option<S>];

    fn deref(&self) -> &Self::Target {
        &self.slots
    }
}

impl<S> DerefMut for SlotTable<S> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.slots
    }
}

impl<S: Slot> SlotTable<S> {
    pub(crate) fn used(&self) -> usize {
        self.index.as_ref().map_or_else(|| self.slots.iter().flatten().count(), |index| index.by_user.len())
    }

    pub(crate) fn find(&self, user: &UserId) -> Option<u32> {
        let is_it = |slot: &Option<S>| slot.as_ref().is_some_and(|slot| slot.user() == user);
        match &self.index {
            Some(index) => {
                index.by_user.find(index.hasher.hash_one(user), |n| is_it(&self.slots[*n as usize])).copied()
            }
            None => self.slots.iter().position(is_it).map(|number| number as u32),
        }
    }

    /// The same for the user at `position` in a list. The first list of a connection fills the slots in order, so it needs no search.
    pub(crate) fn find_listed(&self, position: usize, user: &UserId) -> Option<u32> {
        match self.slots.get(position) {
            Some(Some(slot)) if slot.user() == user => Some(position as u32),
            _ => self.find(user),
        }
    }

    /// Makes room for the first `count` slots at once. An index that grows step by step reads each subject again every time.
    pub(crate) fn reserve(&mut self, count: usize) {
        if self.slots.is_empty() {
            self.slots.reserve_exact(count);
            let index = || Box::new(Index { by_user: HashTable::with_capacity(count), ..Index::default() });
            self.index = (count > SCANNED_MAX).then(index);
        }
    }

    /// Returns the number of the new slot.
    pub(crate) fn insert(&mut self, slot: S) -> u32 {
        let free = match &mut self.index {
            Some(index) => index.free.pop().map(|number| number as usize),
            None => self.slots.iter().position(Option::is_none),
        };
        let number = free.unwrap_or(self.slots.len());
        if number == self.slots.capacity() {
            self.slots.reserve_exact(1 + number / 8); // one new contact must not double the table
        }
        if free.is_none() {
            self.slots.push(None);
        }
        self.slots[number] = Some(slot);
        if let Some(index) = &mut self.index {
            index.insert(&self.slots, number as u32);
        } else if number == SCANNED_MAX {
            let index = self.index.insert(Box::default());
            (0..=number as u32).for_each(|number| index.insert(&self.slots, number));
        }
        number as u32
    }

    pub(crate) fn remove(&mut self, number: u32) -> Option<S> {
        let slot = self.slots.get_mut(number as usize)?.take()?;
        if let Some(Index { by_user, hasher, free }) = self.index.as_deref_mut()
            && let Ok(entry) = by_user.find_entry(hasher.hash_one(slot.user()), |other| *other == number)
        {
            entry.remove();
            free.push(number);
        }
        Some(slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashMap;

    impl Slot for UserId {
        fn user(&self) -> &UserId {
            self
        }
    }

    #[test]
    fn slots_keep_their_numbers_with_and_without_an_index() {
        for (count, reserved) in [(SCANNED_MAX, 0), (SCANNED_MAX + 1, 3), (2 * SCANNED_MAX, 2 * SCANNED_MAX)] {
            let users: Vec<_> = (0..count).map(|n| UserId::new(&format!("u{n}")).unwrap()).collect();
            let (mut table, mut numbers) = (SlotTable::<UserId>::default(), HashMap::new());
            table.reserve(reserved);
            for user in [1, 3, 2, 1].into_iter().flat_map(|step| users.iter().step_by(step)) {
                match numbers.remove(user) {
                    Some(number) => assert_eq!(table.remove(number).as_ref(), Some(user)),
                    None => _ = numbers.insert(user, table.insert(user.clone())),
                }
                assert!(users.iter().all(|user| table.find(user) == numbers.get(user).copied()));
                assert!((0..=count).all(|position| table.find_listed(position, user) == table.find(user)));
                assert_eq!(table.used(), numbers.len());
            }
            assert_eq!(table.len(), count, "free slots are used again");
        }
    }
}
