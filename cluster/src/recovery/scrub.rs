//! The scrub: checks the partitions' states against their digests while the node serves, and measures the live rows on the way.
//!
//! After a start that left states unchecked, it runs at once and at full speed, because those replicas serve only afterward. It repeats
//! daily, and whenever the last measurement is outdated, with a pause after each chunk. It reads one partition at a time through the stream
//! that snapshots use, on a thread for blocking work. A mismatch is fatal.

use crate::{
    base::{
        group_ids::name_of,
        limits::{
            SCRUB_ATTEMPTS, SCRUB_INTERVAL_MS, SCRUB_PAUSE_FACTOR, SCRUB_PAUSE_MAX_MS, SCRUB_REST_FACTOR,
            SCRUB_REST_POLLS_MAX, SNAPSHOT_CHUNK_BYTES,
        },
        tasks::{OnFatal, spawn_critical},
    },
    replicas::partition::Partition,
    state::stream::StateStream,
    storage::{
        disk::{Disk, Disks},
        key,
        metadata::{Digest, StateHeader},
        space::{Extent, Measurement, RowTotals},
    },
};
use std::{io, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep},
};

/// Says that compaction would at least halve a large database file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompactionAdvice {
    /// The estimated size of the compacted file, as of the last scrub.
    pub compacted_bytes: u64,
}

/// The background task.
pub(crate) struct Scrubber {
    /// The result of the startup check, if that has read all rows.
    pub measured: Option<Measurement>,
    pub disks: Disks,
    pub data_dir: PathBuf,
    /// The interval at which the need for a scrub is checked.
    pub poll: Duration,
    /// The size of the file below which it does not matter how much of it is live.
    pub compaction_min_bytes: u64,
    /// The size of the file below which compaction is not recommended.
    pub advice_min_bytes: u64,
    pub advice: watch::Sender<Option<CompactionAdvice>>,
    pub on_fatal: OnFatal,
}

/// Why a partition was not found intact.
enum ScrubError {
    /// The rows do not match the digest.
    Mismatch,
    /// The state was replaced or dropped, or changed too fast. If a read failed, the disk monitor ends the process.
    Interrupted(io::Error),
}

impl Scrubber {
    /// Starts the task. It ends only after a mismatch.
    pub(crate) fn spawn(self, partitions: &[Arc<Partition>]) -> JoinHandle<()> {
        let (on_fatal, partitions) = (Arc::clone(&self.on_fatal), partitions.to_vec());
        spawn_critical("the scrub", &on_fatal, async move { self.run(&partitions).await })
    }

    async fn run(&self, partitions: &[Arc<Partition>]) {
        let (mut measured, mut measured_at) = (self.measured, Instant::now());
        loop {
            if partitions.iter().any(|partition| partition.is_unchecked()) {
                tracing::info!("checking the stored states; each replica serves once it is checked");
            } else {
                sleep(self.poll).await;
            }
            let mut extent = self.extent(partitions).await;
            let recent = measured.filter(|_| measured_at.elapsed() < Duration::from_millis(SCRUB_INTERVAL_MS));
            let is_current = recent
                .is_some_and(|recent| extent.file_bytes < self.compaction_min_bytes || !recent.is_outdated(extent));
            if !is_current {
                self.advise(measured, extent);
                let rest_factor = if recent.is_some() { SCRUB_REST_FACTOR } else { 0 };
                let Some(live) = self.scrub_all(partitions, rest_factor).await else { return };
                // With the extent from before the scrub, rows that were added behind it count as growth.
                let (measurement, data_dir) = (Measurement { live, extent }, self.data_dir.clone());
                blocking(move || measurement.save(&data_dir)).await;
                (measured, measured_at, extent) = (Some(measurement), Instant::now(), self.extent(partitions).await);
            }
            self.advise(measured, extent);
        }
    }

    async fn extent(&self, partitions: &[Arc<Partition>]) -> Extent {
        let (partitions, data_dir) = (partitions.to_vec(), self.data_dir.clone());
        blocking(move || {
            let headers = partitions.iter().filter_map(|p| p.with_state(|state| state.header()).ok());
            Extent::of(&data_dir, &headers.collect::<Vec<_>>())
        })
        .await
    }

    fn advise(&self, measured: Option<Measurement>, now: Extent) {
        let is_large = now.file_bytes >= self.advice_min_bytes;
        let measured = measured.filter(|measured| is_large && measured.project(now).would_halve(now.file_bytes));
        let advice = measured.map(|measured| CompactionAdvice { compacted_bytes: measured.live.compacted_bytes() });
        self.advice.send_if_modified(|known| std::mem::replace(known, advice) != advice);
    }

    /// Checks all partitions, and returns their rows; `None` after a mismatch. Interrupted partitions are repeated after the others.
    async fn scrub_all(&self, partitions: &[Arc<Partition>], rest_factor: u32) -> Option<RowTotals> {
        let (since, mut live) = (Instant::now(), RowTotals::default());
        let (mut remaining, mut rest) = (partitions.to_vec(), Duration::ZERO);
        while !remaining.is_empty() {
            sleep(rest).await;
            // An unchecked replica that has been elected keeps its partition from serving.
            let is_urgent = |it: &Arc<Partition>| it.is_unchecked() && it.replica().is_some_and(|it| it.is_leader());
            let partition = remaining.remove(remaining.iter().position(is_urgent).unwrap_or(0));
            let (name, began) = (name_of(partition.id()), Instant::now());
            match self.scrub_with_retry(&partition).await {
                Ok(rows) => {
                    live += rows;
                    partition.set_unchecked(false);
                }
                Err(ScrubError::Mismatch) => {
                    (self.on_fatal)(&format!(
                        "the stored state of {name} is corrupt: digest mismatch. Restart the node: the startup \
                         check reports what to do"
                    ));
                    return None;
                }
                Err(ScrubError::Interrupted(error)) => {
                    tracing::warn!(%error, "the scrub of {name} was interrupted; retrying later");
                    remaining.push(partition);
                    sleep(self.poll).await;
                }
            }
            rest = (began.elapsed() * rest_factor).min(self.poll * SCRUB_REST_POLLS_MAX);
        }
        let (RowTotals { rows, bytes }, took_ms) = (live, since.elapsed().as_millis());
        tracing::info!(rows, bytes, took_ms, "scrub finished: the stored states are intact");
        Some(live)
    }

    /// Each attempt is faster than the one before, because the stream of a busy partition fails if it is read too slowly.
    async fn scrub_with_retry(&self, partition: &Arc<Partition>) -> Result<RowTotals, ScrubError> {
        let (pause_factor, mut attempt) = (if partition.is_unchecked() { 0 } else { SCRUB_PAUSE_FACTOR }, 0);
        loop {
            match self.scrub(partition, pause_factor >> attempt).await {
                Err(ScrubError::Interrupted(_)) if attempt + 1 < SCRUB_ATTEMPTS => attempt += 1,
                result => return result,
            }
        }
    }

    async fn scrub(&self, partition: &Arc<Partition>, pause_factor: u32) -> Result<RowTotals, ScrubError> {
        let (partition, disks) = (Arc::clone(partition), self.disks.clone());
        let Some(mut scrub) = blocking(move || PartitionScrub::begin(partition, disks)).await else {
            return Ok(RowTotals::default());
        };
        loop {
            let since = Instant::now();
            let has_more;
            (has_more, scrub) = blocking(move || (scrub.step(), scrub)).await;
            if !has_more.map_err(ScrubError::Interrupted)? {
                return if scrub.digest == scrub.header.digest { Ok(scrub.live) } else { Err(ScrubError::Mismatch) };
            }
            sleep((since.elapsed() * pause_factor).min(Duration::from_millis(SCRUB_PAUSE_MAX_MS))).await;
        }
    }
}

/// Runs `work` on a thread for blocking work, and passes its panic on.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        Err(Err(_)) => std::future::pending().await, // the runtime is shutting down
    }
}

/// The progress in one partition: first its state is checked, then its log is measured.
struct PartitionScrub {
    partition: Arc<Partition>,
    disks: Disks,
    header: StateHeader,
    /// `None` after its end.
    stream: Option<StateStream>,
    /// The key in the database at which reading continues.
    next: Vec<u8>,
    digest: Digest,
    live: RowTotals,
}

impl PartitionScrub {
    /// `None` if this node has no replica of the partition.
    fn begin(partition: Arc<Partition>, disks: Disks) -> Option<Self> {
        let (header, _, stream) = partition.with_state(StateStream::start).ok()?;
        let (next, stream) = (key::state_prefix(partition.id(), header.epoch), Some(stream));
        Some(Self { partition, disks, header, stream, next, digest: Digest::default(), live: RowTotals::default() })
    }

    /// Reads one chunk. Returns whether there are more.
    fn step(&mut self) -> io::Result<bool> {
        let id = self.partition.id();
        let Some(stream) = &mut self.stream else {
            let (rows, rest) = read_chunk(&*self.disks.log, &self.next, &key::log_range(id).1)?;
            self.live += rows;
            return Ok(rest.map(|rest| self.next = rest).is_some());
        };
        let prefix = key::state_prefix(id, self.header.epoch);
        // The stream holds the partition's lock while it reads. It must find its rows in the cache, and not wait for the disk.
        read_chunk(&*self.disks.state, &self.next, &key::after(&prefix))?;
        let mut bytes = 0;
        while bytes < SNAPSHOT_CHUNK_BYTES {
            // The replica cannot be dropped meanwhile. Otherwise its rows would vanish one by one.
            let rows = self.partition.with_state(|state| match stream.is_for(state) {
                true => stream.next_rows(),
                false => Err(io::Error::other("the replica was replaced")),
            });
            let Some(rows) = rows.map_err(io::Error::other)?? else {
                (self.stream, self.next) = (None, key::log_range(id).0);
                break;
            };
            for (key, value) in &rows {
                self.digest.add(key, value);
                self.live.count(prefix.len() + key.len(), value);
                bytes += key.len() + value.len();
            }
            if let Some((last, _)) = rows.last() {
                self.next = [&prefix[..], last].concat();
            }
        }
        Ok(true)
    }
}

/// Reads as many rows of `from..to` as a chunk of the stream has. Returns also the first key that is left.
fn read_chunk(disk: &dyn Disk, from: &[u8], to: &[u8]) -> io::Result<(RowTotals, Option<Vec<u8>>)> {
    let mut read = RowTotals::default();
    for row in disk.scan(from, to) {
        let (key, value) = row?;
        if read.bytes >= SNAPSHOT_CHUNK_BYTES as u64 {
            return Ok((read, Some(key.to_vec())));
        }
        // Like the stream, this counts the keys of a state without their prefix.
        read.count(key.len().saturating_sub(key::STATE_PREFIX_BYTES), &value);
    }
    Ok((read, None))
}
