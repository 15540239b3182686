//! Interns user ids for all replicas of a node. A list then takes four bytes per id, and the ids that readers get share their text.

use hashbrown::HashTable;
use parking_lot::Mutex;
use rollcall_presence::UserId;
use std::{
    hash::{BuildHasher, RandomState},
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

/// Enough that threads rarely meet, and that a shard of ten million ids grows within a millisecond.
const SHARDS: u32 = 256;
/// The memory of an id without its text: a slot and a bucket in tables that are two thirds full, and the header of the text.
const ID_BYTES: usize = 64;

/// Stands for an id until its last reference is released.
pub(super) type IdHandle = [u8; 4];

struct Slot {
    id: Option<UserId>,
    references: u32,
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

    fn insert(&mut self, hash: u32, id: UserId) -> Option<u32> {
        let slot = Slot { id: Some(id), references: 0, hash };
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

/// The interned ids, each with a reference count.
pub(in crate::state) struct IdTable {
    shards: Box<[Mutex<Shard>]>,
    hasher: RandomState,
    bytes: AtomicUsize,
}

impl Default for IdTable {
    fn default() -> Self {
        Self {
            shards: (0..SHARDS).map(|_| Mutex::default()).collect(),
            hasher: RandomState::new(),
            bytes: AtomicUsize::new(0),
        }
    }
}

impl IdTable {
    /// The shard of `id`, and its hash there.
    fn locate(&self, id: &[u8]) -> (u32, u32) {
        let hash = self.hasher.hash_one(id);
        ((hash >> 32) as u32 % SHARDS, hash as u32)
    }

    fn slot_of(&self, handle: IdHandle) -> (&Mutex<Shard>, u32) {
        let handle = u32::from_ne_bytes(handle);
        (&self.shards[(handle % SHARDS) as usize], handle / SHARDS)
    }

    /// The handle of `id`, without a reference. It can be compared with handles that were referenced before this call and still are.
    pub(super) fn find(&self, id: &[u8]) -> Option<IdHandle> {
        let (number, hash) = self.locate(id);
        self.shards[number as usize].lock().find(hash, id).map(|at| (at * SHARDS + number).to_ne_bytes())
    }

    /// Adds a reference to `id`. `None` if it is not a valid id, or all handles are in use.
    pub(super) fn acquire(&self, id: &[u8]) -> Option<IdHandle> {
        let (number, hash) = self.locate(id);
        let mut shard = self.shards[number as usize].lock();
        let at = shard.find(hash, id).or_else(|| {
            let at = shard.insert(hash, UserId::new(str::from_utf8(id).ok()?).ok()?)?;
            self.bytes.fetch_add(ID_BYTES + id.len(), Relaxed);
            Some(at)
        })?;
        shard.slots[at as usize].references += 1;
        Some((at * SHARDS + number).to_ne_bytes())
    }

    /// Removes a reference.
    pub(super) fn release(&self, handle: IdHandle) {
        let (shard, at) = self.slot_of(handle);
        let Shard { table, slots, free } = &mut *shard.lock();
        let slot = &mut slots[at as usize];
        slot.references -= 1;
        if slot.references == 0
            && let Some(id) = slot.id.take()
            && let Ok(entry) = table.find_entry(widen(slot.hash), |other| *other == at)
        {
            entry.remove();
            free.push(at);
            self.bytes.fetch_sub(ID_BYTES + id.len(), Relaxed);
        }
    }

    /// The id of a handle that has a reference.
    pub(super) fn id(&self, handle: IdHandle) -> Option<UserId> {
        let (shard, at) = self.slot_of(handle);
        shard.lock().slots[at as usize].id.clone()
    }

    /// The estimated memory of all ids.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }
}
