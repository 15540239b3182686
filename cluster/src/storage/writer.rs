//! Starts and stops the two threads that write to the stores: one for the [logs](super::batch_writer), and one for the
//! [checkpoints](super::checkpointer), for which no append waits.
//!
//! A failed write is never retried: it terminates the process. With simulated disks, the writers are tasks of the async runtime.

use super::{
    batch_clock::BatchClock,
    batch_writer::{BatchWriter, WriterState},
    checkpointer::Checkpointer,
    disk::{self, Disks},
    metadata::{StoredIdentity, identity},
    paced::DiskPace,
    queue::WorkQueue,
    sync_times::SyncTimes,
    watermark::{Watermark, WatermarkWriter},
    work::{LogWork, completion},
};
use crate::base::{
    limits::{APPEND_QUEUE_MAX_BYTES, OVERLAY_MAX_BYTES, WATERMARK_LAG_MS},
    tasks::{OnFatal, spawn_boxed},
};
use parking_lot::Mutex;
use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// The handle to the writers.
pub(crate) struct Writer {
    queue: WorkQueue,
    log_clock: BatchClock,
    state_clock: BatchClock,
    /// The newest protocol version that the durable identity permits.
    protocol_version: AtomicU16,
    on_fatal: OnFatal,
    append_room: Arc<Semaphore>,
    overlay_room: Arc<Semaphore>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    /// Whether the writer has ended; only for a writer that is a task.
    ended: Option<watch::Receiver<bool>>,
}

impl Writer {
    /// Starts the writers as threads.
    ///
    /// # Errors
    /// When a thread cannot be started.
    pub(crate) fn start(
        disks: Disks,
        watermark: Watermark,
        position: WriterState,
        on_fatal: OnFatal,
    ) -> io::Result<Arc<Self>> {
        let lag = if disks.log.detects_loss() { WATERMARK_LAG_MS } else { 0 };
        let marker = WatermarkWriter::start(watermark, position.last_batch.number, Duration::from_millis(lag))?;
        let writer = Self::new(on_fatal, None, &position);
        let mut checkpoints = Checkpointer::new(disks.state, position.checkpoint);
        let mut batches = BatchWriter::new(disks.log, marker, position);
        writer.spawn("rollcall-writer", move |writer| batches.run(&writer.queue, &writer.log_clock))?;
        writer.spawn("rollcall-state", move |writer| checkpoints.run(&writer.queue, &writer.state_clock))?;
        Ok(writer)
    }

    fn spawn(
        self: &Arc<Self>,
        name: &str,
        mut run: impl FnMut(&Self) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let writer = Arc::clone(self);
        let thread = std::thread::Builder::new().name(name.into()).spawn(move || {
            let ran = catch_unwind(AssertUnwindSafe(|| run(&writer)));
            writer.finish(ran.unwrap_or_else(|_| Err(io::Error::other("the writer panicked"))));
        })?;
        self.threads.lock().push(thread);
        Ok(())
    }

    /// Handles the end of either writer. That of the logs ends last, because it records the last checkpoint.
    fn finish(&self, result: io::Result<()>) {
        self.state_clock.set_idle();
        if let Err(error) = result
            && self.queue.kill()
        {
            self.log_clock.set_idle();
            (self.on_fatal)(&format!("{}; unacknowledged writes may be lost", disk::failure_message(&error)));
        }
        self.queue.logs.close();
    }

    /// Starts the writers as a task of the async runtime. `pace` sets their speed.
    pub(crate) fn start_paced(
        disks: Disks,
        watermark: Watermark,
        position: WriterState,
        on_fatal: OnFatal,
        pace: DiskPace,
    ) -> Arc<Self> {
        let (ended, ends) = watch::channel(false);
        let writer = Self::new(on_fatal, Some(ends), &position);
        let mut checkpoints = Checkpointer::new(disks.state, position.checkpoint);
        let mut batches = BatchWriter::new(disks.log, WatermarkWriter::inline(watermark), position);
        let own = Arc::clone(&writer);
        spawn_boxed(async move {
            tokio::join!(async { own.finish(batches.run_paced(&own.queue, &own.log_clock, &pace).await) }, async {
                own.finish(checkpoints.run_paced(&own.queue, &own.state_clock, &pace).await)
            },);
            drop((batches, checkpoints));
            ended.send_replace(true);
        });
        writer
    }

    fn new(on_fatal: OnFatal, ended: Option<watch::Receiver<bool>>, position: &WriterState) -> Arc<Self> {
        let log_clock = BatchClock::new();
        log_clock.synced.store(position.last_batch.number, Ordering::Release);
        Arc::new(Self {
            queue: WorkQueue::default(),
            log_clock,
            state_clock: BatchClock::new(),
            protocol_version: identity(&position.metadata).map_or(0, |identity| identity.protocol_version()).into(),
            on_fatal,
            append_room: Arc::new(Semaphore::new(APPEND_QUEUE_MAX_BYTES)),
            overlay_room: Arc::new(Semaphore::new(OVERLAY_MAX_BYTES)),
            threads: Mutex::default(),
            ended,
        })
    }

    pub(crate) fn queue(&self) -> &WorkQueue {
        &self.queue
    }

    /// No log or state holds data of a newer protocol version than this one.
    pub(crate) fn protocol_version(&self) -> u16 {
        self.protocol_version.load(Ordering::Acquire)
    }

    /// Waits until binaries that do not support `protocol_version` reject the directory. Call it before data of that version is queued:
    /// an older binary that found such an entry in its log could commit and apply it.
    ///
    /// # Errors
    /// When the writer has ended.
    pub(crate) async fn require_protocol(&self, protocol_version: u16) -> io::Result<()> {
        if protocol_version > self.protocol_version() {
            let (done, wait) = completion();
            self.queue.log(LogWork::RaiseFormat(StoredIdentity::format_of(protocol_version), done));
            wait.await.map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, "the store's writer has stopped"))?;
            self.protocol_version.fetch_max(protocol_version, Ordering::AcqRel);
        }
        Ok(())
    }

    /// Waits until there is room in the queue for `bytes` of appended entries.
    pub(crate) async fn append_room(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        reserve(&self.append_room, bytes, APPEND_QUEUE_MAX_BYTES).await
    }

    /// Waits until there is room in the overlay for `bytes` of applied rows.
    pub(crate) async fn overlay_room(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        reserve(&self.overlay_room, bytes, OVERLAY_MAX_BYTES).await
    }

    /// How long the current batch or checkpoint has been running, ms; 0 between batches.
    pub(crate) fn busy_ms(&self) -> u64 {
        self.log_clock.busy_ms().max(self.state_clock.busy_ms())
    }

    pub(crate) fn report_cpu_shortage(&self) {
        self.log_clock.report_cpu_shortage();
    }

    /// How long the syncs of the logs take.
    pub(crate) fn sync_times(&self) -> &SyncTimes {
        &self.log_clock.syncs
    }

    /// A durable batch that has everything that the logs have acknowledged.
    pub(crate) fn synced_batch(&self) -> u64 {
        self.log_clock.synced.load(Ordering::Acquire)
    }

    /// How many batches were written.
    pub(crate) fn batches(&self) -> u64 {
        self.log_clock.batches()
    }

    /// Whether the writer is a task of the async runtime.
    pub(crate) fn is_paced(&self) -> bool {
        self.ended.is_some()
    }

    /// Finishes the queued work and ends the task.
    pub(crate) async fn stop_paced(&self) {
        self.queue.states.close();
        if let Some(mut ended) = self.ended.clone() {
            // An error means that the sender is gone, so the task has ended as well.
            let _ = ended.wait_for(|ended| *ended).await;
        }
    }

    /// Finishes the queued work and ends the thread. Blocks.
    pub(crate) fn stop(&self) {
        self.queue.states.close();
        for thread in self.threads.lock().drain(..) {
            // After a panic, `on_fatal` was called already.
            let _ = thread.join();
        }
    }
}

/// Makes waiting writes durable and closes the disk. A writer with threads of its own is closed on a thread for blocking work.
pub(crate) async fn close_store(writer: &Arc<Writer>, disks: &Disks) {
    if writer.is_paced() {
        writer.stop_paced().await;
        disks.close();
        return;
    }
    let (writer, disks) = (Arc::clone(writer), disks.clone());
    let closed = tokio::task::spawn_blocking(move || {
        writer.stop();
        disks.close();
    });
    if let Err(error) = closed.await {
        tracing::error!(%error, "the store did not close cleanly");
    }
}

/// A request for more than the whole room takes the whole room. Otherwise it would wait forever.
async fn reserve(semaphore: &Arc<Semaphore>, bytes: usize, limit: usize) -> Option<OwnedSemaphorePermit> {
    let permits = u32::try_from(bytes.min(limit)).unwrap_or(u32::MAX);
    Arc::clone(semaphore).acquire_many_owned(permits).await.ok()
}
