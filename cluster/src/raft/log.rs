//! The log of a group for openraft, written through the queue of the store's writer.
//!
//! Entries are readable from memory as soon as they are appended. The writer makes them durable. A vote is durable when
//! `save_vote` returns, and no entry leaves memory before it can be read from disk.

use super::{erasure::Erasure, log_sizes::LogSizes, writer_guard::WriterGuard};
use crate::{
    base::{
        limits::{LOG_READ_MAX_BYTES, RECENT_APPLIED_BYTES, RECENT_APPLIED_ENTRIES, RECENT_MAX_ENTRIES},
        off_worker::off_worker,
    },
    protocol::{
        deletions::deletes,
        envelope,
        types::{LogId, RaftEntry, TypeConfig, Vote},
        wire::{self, StoredLogId, StoredVote},
    },
    storage::{
        checks::LogSummary,
        disk::Disk,
        key,
        metadata::LogMetadata,
        start_error::DISK_SNAPSHOTS_RUNBOOK,
        work::{Done, LogWork, SealedEntry, completion},
        writer::Writer,
    },
};
use openraft::{
    EntryPayload, LogState, OptionalSend, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
};
use parking_lot::Mutex;
use rollcall_presence::PartitionId;
use std::{
    collections::BTreeMap,
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

#[derive(Debug, Clone)]
struct CachedEntry {
    entry: RaftEntry,
    bytes: usize,
}

#[derive(Debug, Default)]
struct LogBounds {
    vote: Option<StoredVote>,
    committed: Option<StoredLogId>,
    purged: Option<StoredLogId>,
    last: Option<StoredLogId>,
    /// The last entry on disk.
    durable: u64,
    applied: u64,
    recent: BTreeMap<u64, CachedEntry>,
    sizes: LogSizes,
    /// What was appended since the last snapshot was requested.
    grown_bytes: u64,
    grown_entries: u64,
}

impl LogBounds {
    /// Drops entries from memory that can be read from disk and are not about to be applied or replicated.
    fn evict(&mut self) {
        while let Some((&index, _)) = self.recent.first_key_value() {
            let wanted = index > self.applied && self.recent.len() <= RECENT_MAX_ENTRIES;
            let is_short = || {
                self.recent.len() <= RECENT_APPLIED_ENTRIES
                    && self.recent.values().map(|entry| entry.bytes).sum::<usize>() <= RECENT_APPLIED_BYTES
            };
            if index > self.durable || wanted || is_short() {
                break;
            }
            self.recent.pop_first();
        }
    }
}

/// The first and last index of a log and its latest entries, shared by the tasks that write, read and apply.
pub(crate) struct SharedLog {
    partition: PartitionId,
    disk: Arc<dyn Disk>,
    ends: Mutex<LogBounds>,
    erasure: Mutex<Erasure>,
    /// The latest term in which this node has voted, or begun to.
    voted_in: AtomicU64,
}

impl SharedLog {
    /// The log of `partition` on `disk`. `metadata` describes it, and `summary` is what the startup check found in it.
    #[must_use]
    pub(crate) fn new(
        partition: PartitionId,
        disk: Arc<dyn Disk>,
        metadata: &LogMetadata,
        summary: LogSummary,
    ) -> Arc<Self> {
        let next_index = |id: Option<StoredLogId>| id.map_or(0, |id| id.index + 1);
        let mut sizes = LogSizes::default();
        sizes.append(next_index(metadata.purged), next_index(metadata.last), summary.bytes);
        let ends = LogBounds {
            sizes,
            vote: metadata.vote,
            committed: metadata.committed,
            purged: metadata.purged,
            last: metadata.last,
            durable: metadata.last.map_or(0, |id| id.index),
            // The entries that a start has read are not read again.
            applied: metadata.last.map_or(0, |id| id.index),
            grown_bytes: summary.bytes,
            grown_entries: metadata.last.map_or(0, |id| id.index) - metadata.purged.map_or(0, |id| id.index),
            ..LogBounds::default()
        };
        let erasure = Mutex::new(Erasure::found(summary.last_deletion));
        let voted_in = AtomicU64::new(metadata.vote.map_or(0, |vote| vote.term));
        Arc::new(Self { partition, disk, ends: Mutex::new(ends), erasure, voted_in })
    }

    /// The log as a start would find it once all queued work is written, for reopening it. Only the writer knows its digest.
    pub(crate) fn on_disk(&self) -> (LogMetadata, LogSummary) {
        let last_deletion = self.erasure.lock().last_deletion();
        let ends = self.ends.lock();
        let (vote, committed, purged, last) = (ends.vote, ends.committed, ends.purged, ends.last);
        let metadata = LogMetadata { vote, committed, purged, last, ..LogMetadata::default() };
        (metadata, LogSummary { bytes: ends.sizes.bytes_in(0, u64::MAX), last_deletion, on_probation: false })
    }

    /// The last entry of each term, from the index `first` on.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub(crate) fn term_ends(&self, mut first: u64) -> io::Result<Vec<StoredLogId>> {
        let mut ends = BTreeMap::new();
        let last = self.ends.lock().last.map_or(0, |id| id.index);
        loop {
            let entries = self.read(first, last, LOG_READ_MAX_BYTES)?;
            let Some(end) = entries.last() else { return Ok(ends.into_values().collect()) };
            first = end.log_id.index + 1;
            ends.extend(entries.iter().map(|entry| StoredLogId::from(entry.log_id)).map(|id| (id.term, id)));
        }
    }

    /// The last vote that is on disk.
    pub(crate) fn vote(&self) -> Option<StoredVote> {
        self.ends.lock().vote
    }

    /// Whether this node has not begun to vote in any term after `term`.
    pub(crate) fn last_voted_in(&self, term: u64) -> bool {
        self.voted_in.load(Ordering::SeqCst) <= term
    }

    /// The last entry, if the whole log is on disk.
    pub(crate) fn durable_end(&self) -> Option<StoredLogId> {
        let ends = self.ends.lock();
        ends.last.filter(|last| last.index <= ends.durable.max(ends.purged.map_or(0, |id| id.index)))
    }

    /// Records that the entries up to `index` were applied.
    pub(crate) fn applied(&self, index: u64) {
        let mut ends = self.ends.lock();
        ends.applied = index;
        ends.evict();
    }

    /// Records a deletion in an entry that was just applied.
    pub(crate) fn record_deletion(&self, entry: &RaftEntry) {
        if deletes(entry) {
            self.erasure.lock().deleted(entry.log_id.index, Instant::now());
        }
    }

    /// The entry up to which the log must be erased now, because a deletion was applied `after` ago, or before this
    /// start.
    pub(crate) fn erasure_due(&self, after: Duration) -> Option<u64> {
        self.erasure.lock().due(Instant::now(), after)
    }

    /// The last entry that may hold deleted data, if the state has `applied` this far.
    pub(crate) fn erasure_end(&self, applied: u64) -> Option<u64> {
        let last_deletion = self.erasure.lock().last_deletion().map(|index| index.min(applied));
        last_deletion.max(self.ends.lock().purged.map(|id| id.index))
    }

    fn durable(&self, index: u64) {
        let mut ends = self.ends.lock();
        ends.durable = ends.durable.max(index);
        ends.evict();
    }

    /// How much was appended since the last [`reset_growth`](Self::reset_growth), bytes and entries.
    pub(crate) fn growth(&self) -> (u64, u64) {
        let ends = self.ends.lock();
        (ends.grown_bytes, ends.grown_entries)
    }

    /// The approximate size of the entries within `first..end`.
    pub(crate) fn bytes_in(&self, first: u64, end: u64) -> u64 {
        self.ends.lock().sizes.bytes_in(first, end)
    }

    /// The last entry that the group has passed on to be applied.
    pub(crate) fn committed(&self) -> Option<u64> {
        self.ends.lock().committed.map(|id| id.index)
    }

    /// The last entry that is known to be committed, apart from a snapshot that is being installed.
    pub(crate) fn committed_id(&self) -> Option<StoredLogId> {
        let ends = self.ends.lock();
        ends.committed.max(ends.purged)
    }

    pub(crate) fn last_id(&self) -> Option<StoredLogId> {
        self.ends.lock().last
    }

    /// The entry at `index`, if it is in the log and can be read.
    pub(crate) fn entry(&self, index: u64) -> Option<RaftEntry> {
        self.read(index, index, usize::MAX).ok()?.pop().filter(|entry| entry.log_id.index == index)
    }

    /// Starts counting again.
    pub(crate) fn reset_growth(&self) {
        let mut ends = self.ends.lock();
        (ends.grown_bytes, ends.grown_entries) = (0, 0);
    }

    /// The existing entries of `first..=last`, up to about `bytes`, but at least one.
    fn read(&self, first: u64, last: u64, mut bytes: usize) -> io::Result<Vec<RaftEntry>> {
        let (first, last, recent) = {
            let ends = self.ends.lock();
            let first = first.max(ends.purged.map_or(0, |id| id.index + 1));
            let Some(end) = ends.last.filter(|end| end.index >= first && last >= first) else { return Ok(Vec::new()) };
            let last = last.min(end.index);
            let recent: Vec<CachedEntry> = ends.recent.range(first..=last).map(|(_, recent)| recent.clone()).collect();
            (first, last, recent)
        };
        let memory_first = recent.first().map_or(last + 1, |recent| recent.entry.log_id.index);
        let mut entries = Vec::new();
        if first < memory_first {
            off_worker(|| self.read_disk(first, memory_first, &mut bytes, &mut entries))?;
        }
        for recent in recent {
            if bytes == 0 {
                break;
            }
            bytes = bytes.saturating_sub(recent.bytes);
            entries.push(recent.entry);
        }
        Ok(entries)
    }

    fn read_disk(&self, first: u64, end: u64, bytes: &mut usize, entries: &mut Vec<RaftEntry>) -> io::Result<()> {
        let mut sealed: Vec<u8> = Vec::new();
        let mut rows = self.disk.scan(&key::log(self.partition, first, 0), &key::log(self.partition, end, 0));
        while *bytes > 0
            && let Some(row) = rows.next()
        {
            sealed.extend_from_slice(&row?.1);
            let len = envelope::sealed_len(&sealed).map_err(|e| self.corrupt(&e))?;
            if sealed.len() >= len {
                entries.push(wire::open_entry(&sealed).map_err(|e| self.corrupt(&e))?);
                *bytes = bytes.saturating_sub(sealed.len());
                sealed.clear();
            }
        }
        Ok(())
    }

    fn corrupt(&self, reason: &dyn std::fmt::Display) -> io::Error {
        let text = format!("corrupt log entry in partition {}: {reason}", self.partition);
        io::Error::new(io::ErrorKind::InvalidData, text)
    }
}

/// The part through which openraft writes a group's log.
#[derive(Clone)]
pub(crate) struct LogStore {
    pub(super) shared: Arc<SharedLog>,
    writer: Arc<Writer>,
    _guard: WriterGuard,
}

impl LogStore {
    /// Writes the log of `shared` through `writer`.
    #[must_use]
    pub(crate) fn new(shared: Arc<SharedLog>, writer: Arc<Writer>, guard: WriterGuard) -> Self {
        Self { shared, writer, _guard: guard }
    }

    /// Finishes the install of a snapshot up to `applied` over a shorter tail of a later term, if a crash came before its purge.
    /// openraft does that only for a tail of an earlier term, and would take this one for a log that is ahead of the state.
    pub(crate) async fn drop_replaced_tail(&mut self, applied: Option<StoredLogId>) -> io::Result<()> {
        match applied.zip(self.shared.last_id()) {
            Some((applied, last)) if last.index < applied.index && last.term > applied.term => {
                self.purge(applied.into()).await
            }
            _ => Ok(()),
        }
    }

    /// The last entry on disk.
    #[cfg(test)]
    pub(crate) fn durable(&self) -> u64 {
        self.shared.ends.lock().durable
    }

    async fn write_durably(&self, work: impl FnOnce(Done) -> LogWork) -> io::Result<()> {
        let (done, wait) = completion();
        self.writer.queue().log(work(done));
        wait.await.map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, "the store's writer has stopped"))
    }
}

/// The part through which openraft reads a group's log.
#[derive(Clone)]
pub(crate) struct LogReader(Arc<SharedLog>);

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<RaftEntry>> {
        let first = match range.start_bound() {
            Bound::Included(first) => *first,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let last = match range.end_bound() {
            Bound::Included(last) => Some(*last),
            Bound::Excluded(after) => after.checked_sub(1),
            Bound::Unbounded => Some(u64::MAX),
        };
        last.map_or_else(|| Ok(Vec::new()), |last| self.0.read(first, last, usize::MAX))
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.0.ends.lock().vote.map(Into::into))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<RaftEntry>> {
        end.checked_sub(1).map_or_else(|| Ok(Vec::new()), |last| self.0.read(start, last, LOG_READ_MAX_BYTES))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let ends = self.shared.ends.lock();
        Ok(LogState { last_purged_log_id: ends.purged.map(Into::into), last_log_id: ends.last.map(Into::into) })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader(Arc::clone(&self.shared))
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = StoredVote::from(*vote);
        self.shared.voted_in.fetch_max(vote.term, Ordering::SeqCst);
        self.write_durably(|done| LogWork::Vote(self.shared.partition, vote, done)).await?;
        self.shared.ends.lock().vote = Some(vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        if let Some(committed) = committed.map(StoredLogId::from) {
            self.shared.ends.lock().committed = Some(committed);
            self.writer.queue().committed(self.shared.partition, committed);
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.shared.ends.lock().committed.map(Into::into))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let seal = |entry: RaftEntry| {
            let sealed = wire::seal_entry(&entry);
            (SealedEntry { id: entry.log_id.into(), sealed }, entry)
        };
        let entries: Vec<(SealedEntry, RaftEntry)> = entries.into_iter().map(seal).collect();
        let versions = entries.iter().filter_map(|(_, entry)| match &entry.payload {
            EntryPayload::Normal(proposal) => proposal.protocol_version(),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        });
        let newest = versions.max().unwrap_or(0);
        self.writer.require_protocol(newest).await?;
        let bytes = entries.iter().map(|(sealed, _)| sealed.sealed.len()).sum();
        let permit = self.writer.append_room(bytes).await;
        let mut sealed = Vec::with_capacity(entries.len());
        {
            let mut ends = self.shared.ends.lock();
            ends.grown_bytes += bytes as u64;
            ends.grown_entries += entries.len() as u64;
            for (stored, entry) in entries {
                ends.last = Some(stored.id);
                ends.sizes.append(stored.id.index, stored.id.index + 1, stored.sealed.len() as u64);
                ends.recent.insert(stored.id.index, CachedEntry { entry, bytes: stored.sealed.len() });
                sealed.push(stored);
            }
        }
        let (shared, last) = (Arc::clone(&self.shared), sealed.last().map_or(0, |entry| entry.id.index));
        let done = Box::new(move || {
            shared.durable(last);
            callback.io_completed(Ok(()));
        });
        let partition = self.shared.partition;
        self.writer.queue().log(LogWork::Append { partition, entries: sealed, permit, done });
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let after = last.map(StoredLogId::from);
        {
            let mut ends = self.shared.ends.lock();
            let first = after.map_or(0, |id| id.index + 1);
            if ends.last.is_none_or(|end| end.index < first) {
                return Ok(());
            }
            // Replicas reject such a leader before openraft sees it. This is the last line of defense.
            if let Some(committed) = ends.committed.filter(|id| id.index >= first && ends.purged < Some(*id)) {
                let (partition, index) = (self.shared.partition, committed.index);
                return Err(io::Error::other(format!(
                    "refusing to truncate the log of partition {partition} at {first}, because it is committed up to {index}; see \
                     {DISK_SNAPSHOTS_RUNBOOK}"
                )));
            }
            ends.recent.split_off(&first);
            ends.sizes.retain(0, first);
            ends.last = after.max(ends.purged);
            ends.durable = ends.durable.min(first.saturating_sub(1));
        }
        self.write_durably(|done| LogWork::Truncate(self.shared.partition, after, done)).await?;
        // Appends that ended meanwhile have raised this mark, but the entries that replace theirs are not durable yet.
        let mut ends = self.shared.ends.lock();
        ends.durable = ends.durable.min(after.map_or(0, |id| id.index));
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let upto = StoredLogId::from(upto);
        {
            let mut ends = self.shared.ends.lock();
            ends.purged = ends.purged.max(Some(upto));
            ends.last = Some(upto.or_later(ends.last));
            let kept = ends.recent.split_off(&(upto.index + 1));
            ends.recent = kept;
            ends.sizes.retain(upto.index + 1, u64::MAX);
        }
        self.shared.erasure.lock().purged(upto.index);
        self.writer.queue().log(LogWork::Purge(self.shared.partition, upto));
        Ok(())
    }
}
