//! The writer: the only thread that writes to the database.
//!
//! It writes the work of all groups as one numbered batch (group commit). It syncs the database, hands the number to the watermark, and
//! then notifies the callers. A failed write is never retried: it terminates the process. With simulated disks, the writer is a task of the
//! async runtime instead of a thread.

use super::{
    batch_clock::BatchClock,
    batch_writer::{BatchWriter, WriterState},
    disk::{self, Disk},
    paced::DiskPace,
    watermark::{Watermark, WatermarkWriter},
    work::WorkQueue,
};
use crate::limits::{APPEND_QUEUE_MAX_BYTES, OVERLAY_MAX_BYTES, WATERMARK_LAG_MS};
use parking_lot::Mutex;
use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread::JoinHandle,
    time::Duration,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// Called with the reason when the process must exit.
pub type OnFatal = Arc<dyn Fn(&str) + Send + Sync>;

/// The handle to the writer.
pub(crate) struct Writer {
    queue: Arc<WorkQueue>,
    clock: Arc<BatchClock>,
    append_room: Arc<Semaphore>,
    overlay_room: Arc<Semaphore>,
    thread: Mutex<Option<JoinHandle<()>>>,
    /// Whether the writer has ended; only for a writer that is a task.
    ended: Option<watch::Receiver<bool>>,
}

impl Writer {
    /// Starts the writer as a thread.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub(crate) fn start(
        disk: Arc<dyn Disk>,
        watermark: Watermark,
        position: WriterState,
        on_fatal: OnFatal,
    ) -> io::Result<Arc<Self>> {
        let lag = if disk.detects_loss() { WATERMARK_LAG_MS } else { 0 };
        let marker = WatermarkWriter::start(watermark, position.last_batch.number, Duration::from_millis(lag))?;
        let writer = Self::idle();
        let mut batches = BatchWriter::new(disk, marker, position);
        let (own_queue, own_clock) = (Arc::clone(&writer.queue), Arc::clone(&writer.clock));
        let thread = std::thread::Builder::new().name("rollcall-writer".into()).spawn(move || {
            let ran = catch_unwind(AssertUnwindSafe(|| batches.run(&own_queue, &own_clock)));
            if let Err(error) = ran.unwrap_or_else(|_| Err(io::Error::other("the writer panicked"))) {
                own_queue.kill();
                own_clock.set_idle();
                on_fatal(&format!("{}; unacknowledged writes may be lost", disk::failure_message(&error)));
            }
        })?;
        *writer.thread.lock() = Some(thread);
        Ok(Arc::new(writer))
    }

    /// Starts the writer as a task of the async runtime. `pace` sets its speed.
    pub(crate) fn start_paced(
        disk: Arc<dyn Disk>,
        watermark: Watermark,
        position: WriterState,
        on_fatal: OnFatal,
        pace: DiskPace,
    ) -> Arc<Self> {
        let marker = WatermarkWriter::inline(watermark);
        let (ended, ends) = watch::channel(false);
        let writer = Self { ended: Some(ends), ..Self::idle() };
        let mut batches = BatchWriter::new(disk, marker, position);
        let (queue, clock) = (Arc::clone(&writer.queue), Arc::clone(&writer.clock));
        tokio::spawn(async move {
            if let Err(error) = batches.run_paced(&queue, &clock, &pace).await {
                queue.kill();
                clock.set_idle();
                on_fatal(&format!("{}; unacknowledged writes may be lost", disk::failure_message(&error)));
            }
            drop(batches);
            ended.send_replace(true);
        });
        Arc::new(writer)
    }

    /// A handle without a writer.
    fn idle() -> Self {
        Self {
            queue: Arc::default(),
            clock: Arc::new(BatchClock::new()),
            append_room: Arc::new(Semaphore::new(APPEND_QUEUE_MAX_BYTES)),
            overlay_room: Arc::new(Semaphore::new(OVERLAY_MAX_BYTES)),
            thread: Mutex::new(None),
            ended: None,
        }
    }

    /// The queue.
    #[must_use]
    pub(crate) fn queue(&self) -> &WorkQueue {
        &self.queue
    }

    /// Waits until there is room in the queue for `bytes` of appended entries.
    pub(crate) async fn append_room(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        reserve(&self.append_room, bytes, APPEND_QUEUE_MAX_BYTES).await
    }

    /// Waits until there is room in the overlay for `bytes` of applied rows.
    pub(crate) async fn overlay_room(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        reserve(&self.overlay_room, bytes, OVERLAY_MAX_BYTES).await
    }

    /// How long the current batch has been running, ms; 0 between batches.
    #[must_use]
    pub(crate) fn busy_ms(&self) -> u64 {
        self.clock.busy_ms()
    }

    /// How many batches were written.
    #[must_use]
    pub(crate) fn batches(&self) -> u64 {
        self.clock.batches()
    }

    /// Whether the writer is a task of the async runtime.
    #[must_use]
    pub(crate) fn is_paced(&self) -> bool {
        self.ended.is_some()
    }

    /// Finishes the queued work and ends the task.
    pub(crate) async fn stop_paced(&self) {
        self.queue.close();
        if let Some(mut ended) = self.ended.clone() {
            // An error means that the sender is gone, so the task has ended as well.
            let _ = ended.wait_for(|ended| *ended).await;
        }
    }

    /// Finishes the queued work and ends the thread. Blocks.
    pub(crate) fn stop(&self) {
        self.queue.close();
        if let Some(thread) = self.thread.lock().take() {
            // After a panic, `on_fatal` was called already.
            let _ = thread.join();
        }
    }
}

/// Makes waiting writes durable and closes the disk. A writer with threads of its own is closed on a thread for blocking work.
pub(crate) async fn close_store(writer: &Arc<Writer>, disk: &Arc<dyn Disk>) {
    if writer.is_paced() {
        writer.stop_paced().await;
        disk.close();
        return;
    }
    let (writer, disk) = (Arc::clone(writer), Arc::clone(disk));
    let closed = tokio::task::spawn_blocking(move || {
        writer.stop();
        disk.close();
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
