//! Interns user ids for all replicas of a node. A list then takes four bytes per id, and the ids that readers get share their text.

use hashbrown::HashTable;
use parking_lot::RwLock;
use rollcall_presence::UserId;
use std::{
    hash::{BuildHasher, RandomState},
    hint::black_box,
    sync::atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed},
};

/// Enough that a shard of ten million ids grows within a millisecond.
const SHARDS: u32 = 256;
/// The memory of an id without its text: a slot and a bucket in tables that are two thirds full, and the header of the text.
const ID_BYTES: usize = 64;

/// Stands for an id until its last reference is released.
pub(super) type IdHandle = [u8; 4];

struct Slot {
    id: Option<UserId>,
    references: AtomicU32,
    hash: u32,
}

#[derive(Default)]
struct Shard {
    table: HashTable<u32>,
    slots: Vec<Slot>,
    free: Vec<u32>,
}

/// The table uses both ends of a hash.
fn widen(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl Shard {
    fn find(&self, hash: u32, id: &[u8]) -> Option<u32> {
        self.table
            .find(widen(hash), |at| self.slots[*at as usize].id.as_ref().is_some_and(|known| known.as_bytes() == id))
            .copied()
    }

    fn acquire(&self, hash: u32, id: &[u8]) -> Option<u32> {
        let at = self.find(hash, id)?;
        self.slots[at as usize].references.fetch_add(1, Relaxed);
        Some(at)
    }

    /// Another thread may have acquired or freed the slot since its last reference was released.
    fn remove_if_unused(&mut self, at: u32) -> Option<UserId> {
        let slot = &mut self.slots[at as usize];
        let id = slot.id.take_if(|_| *slot.references.get_mut() == 0)?;
        self.table.find_entry(widen(slot.hash), |other| *other == at).ok()?.remove();
        self.free.push(at);
        Some(id)
    }

    fn insert(&mut self, hash: u32, id: UserId) -> Option<u32> {
        let slot = Slot { id: Some(id), references: AtomicU32::new(1), hash };
        let at =
            self.free.pop().or_else(|| u32::try_from(self.slots.len()).ok().filter(|at| *at < u32::MAX / SHARDS))?;
        match self.slots.get_mut(at as usize) {
            Some(free) => *free = slot,
            None => self.slots.push(slot),
        }
        self.table.insert_unique(widen(hash), at, |at| widen(self.slots[*at as usize].hash));
        Some(at)
    }
}

/// The interned ids, each with a reference count. Only adding or freeing an id takes the write lock.
///
/// A lookup is a chain of cache misses. Lists are therefore handled in passes, one for each link, in which the misses overlap.
pub(in crate::state) struct IdTable {
    shards: RwLock<Box<[Shard]>>,
    hasher: RandomState,
    bytes: AtomicUsize,
}

impl Default for IdTable {
    fn default() -> Self {
        let shards = RwLock::new((0..SHARDS).map(|_| Shard::default()).collect());
        Self { shards, hasher: RandomState::new(), bytes: AtomicUsize::new(0) }
    }
}

fn handle_of(shard: usize, at: u32) -> IdHandle {
    (at * SHARDS + shard as u32).to_ne_bytes()
}

/// The shard of a handle, and its slot there.
fn split(handle: IdHandle) -> (usize, u32) {
    let handle = u32::from_ne_bytes(handle);
    ((handle % SHARDS) as usize, handle / SHARDS)
}

fn slot_of(shards: &[Shard], handle: IdHandle) -> &Slot {
    let (shard, at) = split(handle);
    &shards[shard].slots[at as usize]
}

/// The ids of those `handles` that are in use. Their text is then in the CPU's cache.
fn prefetch<'a>(shards: &'a [Shard], handles: &[IdHandle]) -> Vec<&'a UserId> {
    let mut ids = Vec::with_capacity(handles.len());
    ids.extend(handles.iter().filter_map(|handle| slot_of(shards, *handle).id.as_ref()));
    black_box(ids.iter().fold(0, |bits, id| bits | id.as_bytes()[0]));
    ids
}

/// The same for ids with these shards and hashes.
fn prefetch_places(shards: &[Shard], places: &[(usize, u32)]) {
    let guess =
        |&(shard, hash): &(usize, u32)| Some(handle_of(shard, *shards[shard].table.iter_hash(widen(hash)).next()?));
    prefetch(shards, &places.iter().filter_map(guess).collect::<Vec<_>>());
}

impl IdTable {
    /// Prepares the CPU's cache for lookups of `ids`.
    pub(super) fn prefetch(&self, ids: &[&UserId]) {
        let places: Vec<_> = ids.iter().map(|id| self.locate(id.as_bytes())).collect();
        prefetch_places(&self.shards.read(), &places);
    }

    /// The shard of `id`, and its hash there.
    fn locate(&self, id: &[u8]) -> (usize, u32) {
        let hash = self.hasher.hash_one(id);
        (((hash >> 32) as u32 % SHARDS) as usize, hash as u32)
    }

    /// The handle of `id`, without a reference. It can be compared with handles that were referenced before this call and still are.
    pub(super) fn find(&self, id: &[u8]) -> Option<IdHandle> {
        let (shard, hash) = self.locate(id);
        self.shards.read()[shard].find(hash, id).map(|at| handle_of(shard, at))
    }

    /// The interned copy of `id`, if there is one.
    pub(super) fn get(&self, id: &[u8]) -> Option<UserId> {
        let (shard, hash) = self.locate(id);
        let shard = &self.shards.read()[shard];
        shard.slots[shard.find(hash, id)? as usize].id.clone()
    }

    /// Adds a reference to each of `ids`. Adds none if one is not a valid id, or all handles are in use.
    pub(super) fn acquire(&self, ids: &[&[u8]]) -> Option<Vec<IdHandle>> {
        let places: Vec<_> = ids.iter().map(|id| self.locate(id)).collect();
        let shards = self.shards.read();
        prefetch_places(&shards, &places);
        let known =
            |(id, &(shard, hash)): (&&[u8], &(usize, u32))| Some(handle_of(shard, shards[shard].acquire(hash, id)?));
        let mut handles: Vec<_> = ids.iter().zip(&places).map(known).collect();
        drop(shards);
        if handles.contains(&None) {
            let mut shards = self.shards.write();
            for ((handle, id), (shard, hash)) in handles.iter_mut().zip(ids).zip(places) {
                *handle = handle.or_else(|| Some(handle_of(shard, self.add(&mut shards[shard], hash, id)?)));
            }
        }
        let handles: Vec<_> = handles.into_iter().flatten().collect();
        if handles.len() < ids.len() {
            self.release(&handles);
            return None;
        }
        Some(handles)
    }

    fn add(&self, shard: &mut Shard, hash: u32, id: &[u8]) -> Option<u32> {
        shard.acquire(hash, id).or_else(|| {
            let at = shard.insert(hash, UserId::new(str::from_utf8(id).ok()?).ok()?)?;
            self.bytes.fetch_add(ID_BYTES + id.len(), Relaxed);
            Some(at)
        })
    }

    /// Removes a reference from each of `handles`.
    pub(super) fn release(&self, handles: &[IdHandle]) {
        if handles.is_empty() {
            return;
        }
        let shards = self.shards.read();
        black_box(handles.iter().fold(0, |bits, handle| bits | slot_of(&shards, *handle).hash));
        let was_last = |handle: &IdHandle| slot_of(&shards, *handle).references.fetch_sub(1, Relaxed) == 1;
        let unused: Vec<_> = handles.iter().copied().filter(was_last).collect();
        drop(shards);
        if !unused.is_empty() {
            let mut shards = self.shards.write();
            for id in unused.into_iter().map(split).filter_map(|(shard, at)| shards[shard].remove_if_unused(at)) {
                self.bytes.fetch_sub(ID_BYTES + id.len(), Relaxed);
            }
        }
    }

    /// The ids of handles that have a reference.
    pub(super) fn ids(&self, handles: &[IdHandle]) -> Vec<UserId> {
        prefetch(&self.shards.read(), handles).into_iter().cloned().collect()
    }

    /// The estimated memory of all ids.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_with_an_invalid_id_keeps_no_reference() {
        let table = IdTable::default();
        assert_eq!((table.acquire(&[b"alice", b"not an id"]), table.bytes()), (None, 0));
    }

    #[test]
    fn an_id_that_is_acquired_while_another_thread_frees_it_stays_valid() {
        let table = IdTable::default();
        let churn = || {
            for _ in 0..20_000 {
                let handles = table.acquire(&[b"alice", b"bob"]).unwrap();
                assert!(table.ids(&handles).iter().map(UserId::as_str).eq(["alice", "bob"]));
                table.release(&handles);
            }
        };
        std::thread::scope(|scope| drop([scope.spawn(churn), scope.spawn(churn)]));
        assert_eq!(table.bytes(), 0);
    }
}
