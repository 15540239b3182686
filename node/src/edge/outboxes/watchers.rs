//! The watchers of one subject: for each, an outbox and the number of its slot there.

use crate::base::limits::is_oversized;
use hashbrown::HashTable;
use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

/// Up to this many watchers, one is found by a scan. That reads 3 KB in a row at most, and saves an index.
const SCANNED_MAX: usize = 256;

/// Two places for watchers. One alone would be a quarter padding.
#[derive(Debug)]
pub(super) struct Pair<T> {
    outboxes: [Option<Arc<T>>; 2],
    slots: [u32; 2],
}

impl<T> Pair<T> {
    fn places(&mut self) -> impl Iterator<Item = (&mut Option<Arc<T>>, &mut u32)> {
        self.outboxes.iter_mut().zip(&mut self.slots)
    }
}

/// The order of the list does not depend on addresses, so that a simulation can be repeated.
#[derive(Debug)]
pub(super) struct Indexed<T> {
    list: Vec<(Arc<T>, u32)>,
    /// By the address of the outbox.
    positions: HashTable<u32>,
    hasher: RandomState,
}

impl<T> Indexed<T> {
    fn push(&mut self, outbox: Arc<T>, slot: u32) {
        let position = self.list.len() as u32;
        self.list.push((outbox, slot));
        let hash = |at: &u32| self.hasher.hash_one(Arc::as_ptr(&self.list[*at as usize].0));
        self.positions.insert_unique(hash(&position), position, hash);
    }

    fn remove(&mut self, outbox: *const T, slot: u32) -> bool {
        let Self { list, positions, hasher } = self;
        let is_it = |at: &u32| (Arc::as_ptr(&list[*at as usize].0), list[*at as usize].1) == (outbox, slot);
        let Ok(entry) = positions.find_entry(hasher.hash_one(outbox), is_it) else { return false };
        let (position, _) = entry.remove();
        list.swap_remove(position as usize);
        if let Some((moved, _)) = list.get(position as usize)
            && let Some(at) = positions.find_mut(hasher.hash_one(Arc::as_ptr(moved)), |at| *at as usize == list.len())
        {
            *at = position;
        }
        if is_oversized(list.len(), list.capacity()) {
            list.shrink_to_fit();
            positions.shrink_to_fit(|at| hasher.hash_one(Arc::as_ptr(&list[*at as usize].0)));
        }
        true
    }
}

#[derive(Debug)]
pub(super) enum Watchers<T> {
    Few(Box<[Pair<T>]>),
    Many(Box<Indexed<T>>),
}

impl<T> Default for Watchers<T> {
    fn default() -> Self {
        Self::Few(Box::default())
    }
}

impl<T> Watchers<T> {
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<T>, u32)> {
        let (pairs, list) = match self {
            Self::Few(pairs) => (&pairs[..], &[][..]),
            Self::Many(many) => (&[][..], &many.list[..]),
        };
        let places = pairs.iter().flat_map(|pair| pair.outboxes.iter().zip(pair.slots));
        let few = places.filter_map(|(outbox, slot)| Some((outbox.as_ref()?, slot)));
        few.chain(list.iter().map(|(outbox, slot)| (outbox, *slot)))
    }

    /// Loads a short list into the CPU's cache.
    pub(super) fn prefetch(&self) {
        if let Self::Few(pairs) = self {
            let slot = |pair: Option<&Pair<T>>| pair.map_or(0, |pair| pair.slots[0]);
            std::hint::black_box(slot(pairs.first()) | slot(pairs.get(pairs.len() / 2)) | slot(pairs.last()));
        }
    }

    pub(super) fn count(&self) -> usize {
        match self {
            Self::Few(_) => self.iter().count(),
            Self::Many(many) => many.list.len(),
        }
    }

    pub(super) fn push(&mut self, outbox: Arc<T>, slot: u32) {
        let pairs = match self {
            Self::Few(pairs) => pairs,
            Self::Many(many) => return many.push(outbox, slot),
        };
        if let Some(place) = pairs.iter_mut().flat_map(Pair::places).find(|place| place.0.is_none()) {
            (*place.0, *place.1) = (Some(outbox), slot);
            return;
        }
        if 2 * pairs.len() < SCANNED_MAX {
            // Doubling would leave a third of all places unused.
            let (more, mut grown) = (1 + pairs.len() / 8, std::mem::take(pairs).into_vec());
            grown.reserve_exact(more);
            grown.push(Pair { outboxes: [Some(outbox), None], slots: [slot, 0] });
            grown.extend((1..more).map(|_| Pair { outboxes: [None, None], slots: [0; 2] }));
            *pairs = grown.into();
        } else {
            let mut many = Indexed { list: Vec::new(), positions: HashTable::new(), hasher: RandomState::new() };
            self.iter().for_each(|(outbox, slot)| many.push(outbox.clone(), slot));
            many.push(outbox, slot);
            *self = Self::Many(Box::new(many));
        }
    }

    /// Returns whether there was such a watcher.
    pub(super) fn remove(&mut self, outbox: &T, slot: u32) -> bool {
        match self {
            Self::Few(pairs) => (pairs.iter_mut().flat_map(Pair::places))
                .any(|place| *place.1 == slot && place.0.take_if(|held| std::ptr::eq(&**held, outbox)).is_some()),
            Self::Many(many) => many.remove(outbox, slot),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn a_large_list_returns_its_memory_while_one_watcher_remains() {
        let outboxes: Vec<_> = (0..10_000).map(Arc::new).collect();
        let mut watchers = Watchers::default();
        outboxes.iter().for_each(|outbox| watchers.push(outbox.clone(), 0));
        assert!(outboxes[1..].iter().all(|outbox| watchers.remove(&**outbox, 0)));
        let Watchers::Many(many) = &watchers else { panic!("the list has no index") };
        assert!(many.list.capacity().max(many.positions.capacity()) < 1_000);
        assert!(watchers.remove(&*outboxes[0], 0));
    }

    #[test]
    fn watchers_come_and_go_with_and_without_an_index() {
        for count in [1, 5, 2 * SCANNED_MAX as u32] {
            let outboxes: Vec<_> = (0..count).map(Arc::new).collect();
            let (mut watchers, mut expected) = (Watchers::default(), BTreeSet::new());
            for n in [1, 7, 2, 11].into_iter().flat_map(|step| (0..count).map(move |n| n * step % count)) {
                let (outbox, slot) = (&outboxes[n as usize], n % 3);
                let was_there = expected.remove(&(n, slot));
                assert_eq!(watchers.remove(&**outbox, slot), was_there);
                if !was_there {
                    watchers.push(outbox.clone(), slot);
                    expected.insert((n, slot));
                }
                assert_eq!(watchers.iter().map(|(outbox, slot)| (**outbox, slot)).collect::<BTreeSet<_>>(), expected);
                assert_eq!(watchers.count(), expected.len());
            }
        }
    }
}
