//! Holds one partition's state: its header, its rows, and how much of both is on disk.
//!
//! While an entry is applied, readers wait, so they never see half an entry. Each applied entry is one step. The steps
//! go to the writer in order, each with a header that matches its rows.

use super::{
    cache::CacheBudget,
    conversion,
    read_error::ReadError,
    rows::Rows,
    stream::{OldRows, StateStream},
    view::View,
};
use crate::{
    raft::wire::{StoredLogId, StoredMembers},
    store::{
        disk::{ChangedRow, Disk},
        key,
        metadata::StateHeader,
    },
};
use parking_lot::RwLock;
use rollcall_presence::{Correction, Ledger, PartitionId, UnixMs};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::sync::watch;

/// The rows of the state, and the fields of its header.
pub(crate) struct State {
    pub(super) rows: Rows,
    pub(super) ledger: Ledger,
    ahead_until: UnixMs,
    /// Whether the rows say that all users are packed.
    pub(super) is_converted: bool,
    applied: Option<StoredLogId>,
    members: Arc<StoredMembers>,
    seq: u64,
}

impl State {
    /// Loses the revision, for tests that inject this bug.
    pub(crate) fn forget_revision(&mut self) {
        self.ledger.revision = 0;
    }

    /// Rows may have times ahead of the partition's time, up to this one. 0 if there are none.
    pub(super) fn ahead_until(&self) -> UnixMs {
        self.ahead_until
    }

    /// Corrects the partition's time, or records that no row is ahead of it anymore.
    ///
    /// # Errors
    /// When rows cannot be read.
    pub(super) fn correct(&mut self, correction: Correction) -> Result<(), ReadError> {
        let key = key::ahead_until();
        match correction {
            Correction::None => {}
            Correction::Present(present) => {
                if let Some(until) = self.ledger.correct(present) {
                    // The value must differ from the one before. Then the home notices the new correction, and a late
                    // `Correction::Done` for the old one has no effect.
                    let next = self.rows.get::<UnixMs>(&key)?.map_or(0, |before| before.saturating_add(1));
                    self.ahead_until = until.max(next);
                    self.rows.set(&key, &self.ahead_until)?;
                }
            }
            Correction::Done(until) => {
                if self.rows.get(&key)? == Some(until) {
                    self.ahead_until = 0;
                    self.rows.remove(&key)?;
                }
            }
        }
        Ok(())
    }

    /// The current header.
    #[must_use]
    pub(crate) fn header(&self) -> StateHeader {
        StateHeader {
            epoch: self.rows.epoch(),
            applied: self.applied,
            members: self.members.clone(),
            ledger: self.ledger,
            digest: self.rows.digest(),
        }
    }
}

/// Reads up to which time rows may be ahead of the partition's time. If this cannot be read, returns the maximum: every
/// user is then checked, which changes nothing for users without such times.
fn ahead_until(rows: &Rows) -> UnixMs {
    rows.get(&key::ahead_until()).map_or(UnixMs::MAX, Option::unwrap_or_default)
}

/// The changes of one step, for the writer.
#[derive(Debug)]
pub(crate) struct StepChanges {
    /// The number of the step.
    pub seq: u64,
    /// The changed rows.
    pub rows: Vec<ChangedRow>,
    /// The new header.
    pub header: StateHeader,
}

/// The state, shared by the code that applies entries and the code that reads.
pub(crate) struct SharedState {
    partition: PartitionId,
    state: RwLock<State>,
    /// The partition's time. It is kept here too so that the proposer can read it without waiting for an entry to be
    /// applied.
    time: AtomicU64,
    synced: watch::Sender<u64>,
    term: watch::Sender<u64>,
}

impl SharedState {
    /// The state of `partition` on `disk`, as `header` describes it. Its user cache has a share of `cache`.
    #[must_use]
    pub(crate) fn new(
        partition: PartitionId,
        disk: Arc<dyn Disk>,
        header: StateHeader,
        cache: impl Into<CacheBudget>,
    ) -> Arc<Self> {
        let rows = Rows::new(partition, disk, header.epoch, header.digest, cache.into());
        // Starts at 0: a home is up to date only once this process has applied an entry of its term.
        let term = watch::Sender::new(0);
        let StateHeader { applied, members, ledger, .. } = header;
        let time = AtomicU64::new(ledger.now);
        let state = State {
            ahead_until: ahead_until(&rows),
            is_converted: conversion::is_done(&rows),
            rows,
            ledger,
            applied,
            members,
            seq: 0,
        };
        Arc::new(Self { partition, state: RwLock::new(state), time, synced: watch::Sender::new(0), term })
    }

    /// The partition's time after the last applied entry.
    #[must_use]
    pub(crate) fn time(&self) -> UnixMs {
        self.time.load(Ordering::Relaxed)
    }

    /// The partition.
    #[must_use]
    pub(crate) fn partition(&self) -> PartitionId {
        self.partition
    }

    /// Applies one entry. `change` changes the rows and counters; then the state counts as applied up to `id`.
    ///
    /// # Errors
    /// When rows could not be read. The state must not be used anymore then.
    pub(crate) fn step<T>(
        &self,
        id: StoredLogId,
        members: Option<StoredMembers>,
        change: impl FnOnce(&mut State) -> io::Result<T>,
    ) -> io::Result<(T, StepChanges)> {
        let mut state = self.state.write();
        let result = change(&mut state)?;
        self.time.store(state.ledger.now, Ordering::Relaxed);
        state.applied = Some(id);
        if let Some(members) = members {
            state.members = Arc::new(members);
        }
        state.seq += 1;
        let seq = state.seq;
        let rows = state.rows.end_step(seq);
        let step = StepChanges { seq, rows, header: state.header() };
        drop(state);
        Ok((result, step))
    }

    /// Notifies readers that an entry of `term` has been applied.
    pub(crate) fn applied_in(&self, term: u64) {
        self.term.send_if_modified(|known| std::mem::replace(known, term) != term);
    }

    /// The term of the last entry applied by this process; 0 before the first.
    #[must_use]
    pub(crate) fn term(&self) -> watch::Receiver<u64> {
        self.term.subscribe()
    }

    /// Records that the steps up to `seq` are on disk.
    pub(crate) fn synced(&self, seq: u64) {
        self.state.write().rows.synced(seq);
        self.synced.send_if_modified(|known| std::mem::replace(known, seq) != seq);
    }

    /// Waits until the steps up to `seq` are on disk. If the writer has failed, this never returns.
    pub(crate) async fn wait_synced(&self, seq: u64) {
        // The sender lives as long as this cell, so waiting cannot fail.
        let _ = self.synced.subscribe().wait_for(|synced| *synced >= seq).await;
    }

    /// Waits until all steps so far are on disk. If the writer has failed, this never returns.
    pub(crate) async fn wait_all_synced(&self) {
        let seq = self.state.read().seq;
        self.wait_synced(seq).await;
    }

    /// The current header.
    #[must_use]
    pub(crate) fn header(&self) -> StateHeader {
        self.state.read().header()
    }

    /// Reads from one consistent view. No entry is applied meanwhile.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&View<'_>) -> T) -> T {
        let state = self.state.read();
        read(&View::new(&state))
    }

    /// Reads rows. No entry is applied meanwhile.
    pub(crate) fn with_rows<T>(&self, read: impl FnOnce(&Rows) -> T) -> T {
        read(&self.state.read().rows)
    }

    /// Starts a stream of the current state. Also returns its header and the number of its last step.
    #[must_use]
    pub(crate) fn stream(self: &Arc<Self>) -> (StateHeader, u64, StateStream) {
        let mut state = self.state.write();
        let old_rows = Arc::new(OldRows::default());
        state.rows.watch(&old_rows);
        let (header, seq) = (state.header(), state.seq);
        drop(state);
        (header.clone(), seq, StateStream::new(Arc::clone(self), header, old_rows))
    }

    /// Switches to a state that was installed on disk under another epoch.
    pub(crate) fn switch(&self, header: StateHeader) {
        let mut state = self.state.write();
        state.rows.switch(header.epoch, header.digest);
        state.ahead_until = ahead_until(&state.rows);
        state.is_converted = conversion::is_done(&state.rows);
        state.ledger = header.ledger;
        self.time.store(header.ledger.now, Ordering::Relaxed);
        state.applied = header.applied;
        state.members = header.members;
        let seq = state.seq;
        drop(state);
        self.synced.send_replace(seq);
    }
}
