//! Shares one partition's state between the code that applies entries and the code that reads, and tracks how much of it is on disk.
//!
//! While an entry is applied, readers wait, so they never see half an entry. Each applied entry is one step. The steps
//! go to the writer in order, each with a header that matches its rows.

use super::{
    conversion,
    old_rows::OldRows,
    partition_state::{State, ahead_until},
    read_ahead::ReadAhead,
    resident::budget::ResidentBudget,
    rows::Rows,
    term_history::{FirstWrite, TermHistory},
    view::View,
};
use crate::{
    base::off_worker::HandoffLock,
    protocol::wire::{StoredLogId, StoredMembers},
    storage::{
        disk::{ChangedRow, Disk},
        metadata::StateHeader,
    },
};
use rollcall_presence::{Entry, PartitionId, UnixMs};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::sync::watch;

/// The changes of one step, for the writer.
#[derive(Debug)]
pub(crate) struct StepChanges {
    /// The number of the step.
    pub seq: u64,
    pub rows: Vec<ChangedRow>,
    pub header: StateHeader,
}

/// The state, shared by the code that applies entries and the code that reads.
pub(crate) struct SharedState {
    partition: PartitionId,
    state: HandoffLock<State>,
    /// The partition's time. It is kept here too so that the proposer can read it without waiting for an entry to be
    /// applied.
    time: AtomicU64,
    synced: watch::Sender<u64>,
    term: watch::Sender<u64>,
}

impl SharedState {
    /// The state of `partition` on `disk`, as `header` describes it. Its rows in memory have a share of `budget`.
    #[must_use]
    pub(crate) fn new(
        partition: PartitionId,
        disk: Arc<dyn Disk>,
        header: StateHeader,
        budget: impl Into<ResidentBudget>,
    ) -> Arc<Self> {
        let rows = Rows::new(partition, disk, header.epoch, header.digest, budget.into());
        // Starts at 0: a home is up to date only once this process has applied an entry of its term.
        let term = watch::Sender::new(0);
        let StateHeader { applied, members, ledger, .. } = header;
        let time = AtomicU64::new(ledger.now);
        let state = State {
            ahead_until: ahead_until(&rows),
            is_converted: conversion::is_done(&rows),
            terms: TermHistory::load(&rows),
            rows,
            ledger,
            applied,
            members,
            seq: 0,
        };
        Arc::new(Self { partition, state: HandoffLock::new(state), time, synced: watch::Sender::new(0), term })
    }

    /// The partition's time after the last applied entry.
    pub(crate) fn time(&self) -> UnixMs {
        self.time.load(Ordering::Relaxed)
    }

    pub(crate) fn partition(&self) -> PartitionId {
        self.partition
    }

    /// Reads what the next step needs from the disk, without the lock. Only the task that applies entries may call this, since no row
    /// may change meanwhile.
    pub(crate) fn read_ahead(&self, entry: &Entry) {
        if let Some(plan) = self.with_rows(|rows| ReadAhead::plan(rows, entry)) {
            let rows = plan.read();
            self.state.write().rows.read_ahead = rows;
        }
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

    pub(crate) fn header(&self) -> StateHeader {
        self.state.read().header()
    }

    /// The first write of the latest term that has one up to `index`.
    pub(crate) fn first_write_up_to(&self, index: u64) -> Option<FirstWrite> {
        self.state.read().terms.first_write_up_to(index)
    }

    /// Whether this state has applied the entry `id`, and `first_write` before it. `None` if it has not got to that index, or its history
    /// of terms begins later.
    pub(crate) fn has_applied(&self, id: StoredLogId, first_write: Option<FirstWrite>) -> Option<bool> {
        let state = self.state.read();
        state.applied.filter(|applied| applied.index >= id.index)?;
        state.terms.contains(id, first_write)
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

    /// Whether rows remain to be loaded into memory, or to be evicted.
    pub(crate) fn needs_loading(&self) -> bool {
        let state = self.state.read();
        state.rows.needs_loading(state.ledger.users)
    }

    /// Makes `old_rows` keep the rows that change from now on. Returns the current header and the number of the last step.
    pub(super) fn watch_rows(&self, old_rows: &Arc<OldRows>) -> (StateHeader, u64) {
        let mut state = self.state.write();
        state.rows.watch(old_rows);
        (state.header(), state.seq)
    }

    /// Switches to a state that was installed on disk under another epoch.
    pub(crate) fn switch(&self, header: StateHeader) {
        let mut state = self.state.write();
        state.rows.switch(header.epoch, header.digest);
        state.ahead_until = ahead_until(&state.rows);
        state.is_converted = conversion::is_done(&state.rows);
        state.terms = TermHistory::load(&state.rows);
        state.ledger = header.ledger;
        self.time.store(header.ledger.now, Ordering::Relaxed);
        state.applied = header.applied;
        state.members = header.members;
        let seq = state.seq;
        drop(state);
        self.synced.send_replace(seq);
    }
}
