//! A partition's state without Raft, on a disk in memory that counts its reads.

use crate::{
    protocol::wire::StoredLogId,
    state::{partition_state::State, resident::budget::ResidentBudget, shared_state::SharedState, step::apply_entry},
    storage::{
        disk::{Batch, Bytes, Disk, Scan},
        metadata::StateHeader,
    },
};
use parking_lot::Mutex;
use rollcall_presence::{Command, Correction, Entry, Intent, Outcome, PartitionId, Policy, UserId};
use std::{collections::BTreeMap, io, sync::Arc};

#[derive(Default)]
pub(super) struct MemoryDisk {
    rows: Mutex<BTreeMap<Bytes, Bytes>>,
    /// The gets and the scans so far.
    pub(super) reads: Mutex<(usize, usize)>,
}

impl Disk for MemoryDisk {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.reads.lock().0 += 1;
        Ok(self.rows.lock().get(key).cloned())
    }
    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        self.reads.lock().1 += 1;
        let rows = self.rows.lock();
        let range = rows.range(Bytes::from(from)..Bytes::from(to.max(from)));
        Box::new(range.map(|(key, value)| Ok((key.clone(), value.clone()))).collect::<Vec<_>>().into_iter())
    }
    fn apply(&self, batch: Batch) -> io::Result<()> {
        let mut rows = self.rows.lock();
        for (key, value) in batch.into_rows() {
            match value {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
        Ok(())
    }
    fn flush(&self) -> io::Result<()> {
        Ok(())
    }
    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
    fn close(&self) {}
}

pub(crate) struct Replica {
    pub(crate) state: Arc<SharedState>,
    disk: Arc<dyn Disk>,
    pub(super) budget: ResidentBudget,
    /// The changes that are only in the overlay, and the number of the last step.
    unsynced: (Batch, u64),
    /// The number of rows that the last step changed.
    pub(super) changed: usize,
}

impl Replica {
    pub(super) fn on(disk: Arc<dyn Disk>, resident_bytes: u64) -> Self {
        let budget = ResidentBudget::from(resident_bytes);
        let state = SharedState::new(PartitionId(0), Arc::clone(&disk), StateHeader::default(), budget.clone());
        Self { state, disk, budget, unsynced: Default::default(), changed: 0 }
    }

    pub(crate) fn new(resident_bytes: u64) -> Self {
        Self::on(Arc::new(MemoryDisk::default()), resident_bytes)
    }

    pub(super) fn step<T>(&mut self, change: impl FnOnce(&mut State) -> io::Result<T>) -> T {
        let (result, step) = self.state.step(StoredLogId { term: 1, index: 1 }, None, change).unwrap();
        (self.changed, self.unsynced.1) = (step.rows.len(), step.seq);
        step.rows.into_iter().for_each(|row| self.unsynced.0.push(row));
        result
    }

    pub(super) fn apply(&mut self, entry: &Entry) -> Arc<Outcome> {
        self.state.read_ahead(entry);
        self.step(|state| apply_entry(state, 1, entry)).remove(0)
    }

    /// Applies one command with the default policy, and syncs.
    pub(crate) fn run(&mut self, protocol_version: u16, user: &UserId, intent: Intent) {
        let commands = vec![Command { user: user.clone(), term: 1, at: self.state.time() + 1, key: None, intent }];
        let entry = Entry { protocol_version, policy: Policy::default(), correction: Correction::None, commands };
        assert!(self.apply(&entry).reply.is_ok());
        self.sync();
    }

    pub(super) fn sync(&mut self) {
        self.disk.apply(std::mem::take(&mut self.unsynced.0)).unwrap();
        self.state.synced(self.unsynced.1);
    }

    /// Forgets everything that is not on the disk or in the header.
    pub(super) fn restart(&mut self) {
        self.sync();
        self.state = SharedState::new(PartitionId(0), Arc::clone(&self.disk), self.state.header(), self.budget.clone());
    }

    pub(crate) fn rows(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.state.with_rows(|rows| rows.scan(&[], &[u8::MAX]).map(Result::unwrap).collect())
    }
}
