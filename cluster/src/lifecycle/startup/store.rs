//! Opens the store at startup: checks, migrates and compacts the data directory, starts the writer, and resumes interrupted cleanup.

use super::identity::{disk_failed, next_identity, write_identity, write_row};
use crate::{
    base::{
        limits::{COMPACTION_ADVICE_MIN_BYTES, COMPACTION_MIN_BYTES, SCRUB_POLL_MS, STARTUP_CHECK_BYTES},
        random::random_u64,
        tasks::OnFatal,
        time::wall_clock::unix_ms,
    },
    health::capacity::Capacity,
    lifecycle::options::{Environment, Options},
    migration::single_store::migrate,
    raft::{
        gate::Gate,
        gate_state::{GateState, Standing},
        incoming_snapshot::delete_range,
    },
    recovery::scrub::Scrubber,
    replicas::on_disk::StoredGroups,
    storage::{
        batch_writer::WriterState,
        checks::ExpectedNode,
        compaction::Compaction,
        copy_markers,
        data_dir::{self, OpenTimes, OpenedDir},
        disk::Disks,
        erasure::pending::UnerasedRow,
        key,
        layout::Engines,
        lineage::{self, Lineage},
        lock::DirectoryLock,
        log_rebuild::rebuild_if_marked,
        metadata::{MetadataRow as _, StoredIdentity},
        rewrite::Rewrite,
        space::{Extent, FileSystemSpace, Measurement},
        start_error::StartError,
        watched_disk::{FailedRead, WatchedDisk},
        work::{BulkWork, LogWork},
        writer::Writer,
    },
};
use rollcall_presence::UnixMs;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// The open store and its writer.
pub(super) struct Store {
    pub(super) writer: Arc<Writer>,
    pub(super) disks: Disks,
    pub(super) failed_read: FailedRead,
    pub(super) lock: DirectoryLock,
    pub(super) found: StoredGroups,
    pub(super) identity: StoredIdentity,
    pub(super) is_first_start: bool,
    pub(super) lineage: Lineage,
    pub(super) gate: Arc<Gate>,
    pub(super) scrubber: Scrubber,
    pub(super) capacity: Capacity,
}

/// Opens the store, and records this start in it.
pub(super) async fn open_store(
    options: &Options,
    environment: &mut Environment,
    on_fatal: &OnFatal,
) -> Result<Store, StartError> {
    let (opened, measured) = open(options, environment).await?;
    let OpenedDir {
        lock,
        disks,
        watermark,
        position,
        identity,
        log_summaries,
        states,
        last_votes,
        leftovers,
        dropped,
        ..
    } = opened;
    let found = StoredGroups { states, logs: position.logs.clone(), log_summaries, last_votes };
    let (disks, failed_read) = WatchedDisk::watch(disks);
    let scrubber = Scrubber {
        measured,
        disks: disks.clone(),
        data_dir: options.data_dir.clone(),
        poll: environment.scrub_poll.unwrap_or(Duration::from_millis(SCRUB_POLL_MS)),
        compaction_min_bytes: environment.compaction_min_bytes.unwrap_or(COMPACTION_MIN_BYTES),
        advice_min_bytes: environment.compaction_min_bytes.unwrap_or(COMPACTION_ADVICE_MIN_BYTES),
        advice: watch::Sender::new(None),
        on_fatal: Arc::clone(on_fatal),
    };
    let (lineage, gate) = begin_run(options, &position, identity.as_ref())?;
    let unerased_since = unerased_since(&position, identity.is_some());
    let (own_disks, on_fatal) = (disks.clone(), Arc::clone(on_fatal));
    let writer = match environment.pace.take() {
        None => Writer::start(own_disks, watermark, position, on_fatal),
        Some(pace) => Ok(Writer::start_paced(own_disks, watermark, position, on_fatal, pace)),
    };
    let writer = writer.map_err(|source| StartError::Io { path: options.data_dir.clone(), source })?;
    if !writer.is_paced() {
        writer.queue().pending_erasure().begin_tracking(unerased_since, |row| writer.queue().log(row));
    }
    let now_ms = environment.wall_clock.as_ref().map_or_else(unix_ms, |clock| clock());
    let is_first_start = identity.is_none();
    let identity = next_identity(identity, options, now_ms, gate.state().standing() == Standing::Readmitted);
    write_identity(&writer, &identity, options).await?;
    write_row(&writer, key::LINEAGE, &lineage, options).await?;
    for (partition, log) in &found.logs {
        // Resumes a purge that a stop interrupted. In an idle group nothing else would do it.
        if let Some(purged) = log.purged.filter(|purged| log.first <= purged.index) {
            writer.queue().log(LogWork::Purge(*partition, purged));
        }
    }
    for (from, to) in leftovers {
        writer.queue().bulk(BulkWork::DeleteRange(from, to, Box::new(|| {})));
    }
    for (from, to) in dropped {
        delete_range(&writer, from, to).await.map_err(|_| disk_failed(options))?;
    }
    let capacity = start_capacity(options, &writer, &disks)?;
    Ok(Store { writer, disks, failed_read, lock, found, identity, is_first_start, lineage, gate, scrubber, capacity })
}

/// Since when the files hold deleted data. Those of a release that did not record that may hold any.
fn unerased_since(position: &WriterState, has_run: bool) -> Option<UnixMs> {
    let stored = position.metadata.get(key::UNERASED).and_then(|sealed| UnerasedRow::opened(sealed).ok());
    stored.map_or_else(|| has_run.then(unix_ms), |UnerasedRow(since)| since)
}

/// Begins a new run of the data directory. Returns the lineage to store, and the gate with what the node remembers of its peers.
fn begin_run(
    options: &Options,
    position: &WriterState,
    found: Option<&StoredIdentity>,
) -> Result<(Lineage, Arc<Gate>), StartError> {
    let path = &options.data_dir;
    let (mut lineage, records) = lineage::read(&position.metadata)
        .map_err(|error| StartError::Corrupt { path: path.clone(), reason: format!("its lineage: {error}") })?;
    lineage.begin(random_u64(), position.last_batch.number);
    let standing = if copy_markers::is_readmitted(path) { Standing::Readmitted } else { Standing::Starting };
    let gate = Gate::new(lineage.run(), GateState::enforced(standing, found.is_some(), records));
    Ok((lineage, Arc::new(gate)))
}

fn start_capacity(options: &Options, writer: &Writer, disks: &Disks) -> Result<Capacity, StartError> {
    if writer.is_paced() {
        return Ok(Capacity::unmeasured(options.resident_bytes)); // a simulation must not depend on its machine
    }
    let path = options.data_dir.join("store");
    Capacity::start(options.memory_bytes, options.resident_bytes, path.clone(), Arc::downgrade(&disks.state))
        .map_err(|source| StartError::Io { path, source })
}

/// Opens the data directory, and migrates or compacts it if that is due. Returns also its measurement, if all rows were read.
async fn open(
    options: &Options,
    environment: &mut Environment,
) -> Result<(OpenedDir, Option<Measurement>), StartError> {
    let (path, cache_bytes) = (options.data_dir.clone(), options.cache_bytes);
    let expected = ExpectedNode {
        node: options.node.clone(),
        partitions: options.partitions,
        protocol_version: *options.protocols.end(),
    };
    let migration = Rewrite { after: environment.compaction_step.clone(), ..Rewrite::new(cache_bytes) };
    let compaction =
        (environment.disk.is_none() && environment.state_disk.is_none()).then(|| compaction(options, environment));
    let Engines { log, state } = Engines::new(cache_bytes);
    let engines =
        Engines { log: environment.disk.take().unwrap_or(log), state: environment.state_disk.take().unwrap_or(state) };
    if environment.pace.is_some() {
        // Such a disk never blocks, and has no scrub.
        return Ok((data_dir::open(&path, engines, Some(&expected))?, None));
    }
    let budget = environment.startup_check_bytes.unwrap_or(STARTUP_CHECK_BYTES);
    let opening = tokio::task::spawn_blocking(move || {
        let needs_measurement = compaction.as_ref().is_some_and(|compaction| compaction.needs_measurement(&path));
        let budget = if needs_measurement { u64::MAX } else { budget };
        let mut opened = data_dir::open_with_budget(&path, engines, Some(&expected), budget)?;
        opened = migrate(&path, opened, &migration)?;
        let since = Instant::now();
        if let Some(compaction) = compaction {
            opened = rebuild_if_marked(&path, opened, cache_bytes)?;
            opened = compaction.run(&path, opened)?;
        }
        log_phases(&opened, since.elapsed());
        let measured = opened.live.map(|live| Measurement { live, extent: Extent::of(&path, opened.states.values()) });
        Ok((opened, measured.inspect(|measured| measured.save(&path))))
    });
    opening.await.unwrap_or_else(|panic| {
        let reason = format!("panic while reading it: {panic}");
        Err(StartError::Corrupt { path: options.data_dir.clone(), reason })
    })
}

/// The compaction limits for this start. The cluster replaces this node's replicas if it is down for long, and the rest of the start also
/// takes time.
fn compaction(options: &Options, environment: &mut Environment) -> Compaction {
    let is_nearly_full =
        FileSystemSpace::of(&options.data_dir.join("store")).is_ok_and(FileSystemSpace::is_nearly_full);
    let max_ms = options.replace_after_ms / 2;
    let mut compaction = Compaction::at_startup(options.compaction_ms, max_ms, is_nearly_full, options.cache_bytes);
    compaction.rewrite.after = environment.compaction_step.take();
    if let Some(min_bytes) = environment.compaction_min_bytes {
        compaction.min_bytes = min_bytes;
    }
    compaction
}

/// Logs how long each phase of opening took, unless the directory is new.
fn log_phases(opened: &OpenedDir, compaction: Duration) {
    let OpenTimes { sync, recovery, logs, states } = opened.times;
    let [sync_ms, recovery_ms, log_check_ms, state_check_ms, compaction_ms] =
        [sync, recovery, logs, states, compaction].map(|phase| phase.as_millis());
    if opened.identity.is_some() {
        let fully_checked = opened.live.is_some();
        tracing::info!(
            sync_ms,
            recovery_ms,
            log_check_ms,
            state_check_ms,
            compaction_ms,
            fully_checked,
            "opened the store"
        );
    }
}
