//! Limits of the writers, the WAL and the two stores.

/// Longest stored value, bytes; longer ones are cut into pieces. sled splits leaves by the number of values, and moves a leaf of 128 KiB
/// into a file that it never syncs. A leaf of 17 values of this size stays far below that.
pub(crate) const VALUE_MAX_BYTES: usize = 4_096;
/// Maximum bytes of log entries in one write batch. Such a batch takes about 10 ms, and each of its callers waits for the whole batch.
pub(crate) const BATCH_APPEND_MAX_BYTES: usize = 1_024 * 1_024;
/// Maximum bytes of bulk work (snapshots, purges) in one batch. It must not delay writes noticeably.
pub(crate) const BATCH_BULK_MAX_BYTES: usize = 256 * 1_024;
/// Bytes of log entries that a batch purges while the purge keeps up: about a millisecond of reading.
pub(crate) const PURGE_STEP_BYTES: usize = 32 * 1_024;
/// How long a stop continues to purge, ms: enough for tens of megabytes. A later purge removes the rest.
pub(crate) const PURGE_AT_STOP_MS: u64 = 1_000;
/// Growth after which a table or a backup is synced, bytes. A sync of the WAL may wait behind that much: a few milliseconds.
pub(crate) const BYTES_PER_SYNC: u64 = 1_024 * 1_024;
/// How often a growing table is checked, ms: about the time in which fjall writes [`BYTES_PER_SYNC`].
pub(crate) const WRITEBACK_POLL_MS: u64 = 2;
/// How long the checks continue after the last sign of a flush, ms. Under load, every checkpoint gives such a sign.
pub(crate) const WRITEBACK_LINGER_MS: u64 = 2 * STATE_CHECKPOINT_MS;
/// How often deferred bulk work is retried while nothing else is written, ms: about the time of one sled batch of a checkpoint.
pub(crate) const BULK_RETRY_MS: u64 = 5;
/// Maximum bytes of log entries that wait for the writer, over all groups. Further appends wait for room.
pub(crate) const APPEND_QUEUE_MAX_BYTES: usize = 32 * 1_024 * 1_024;
/// Maximum bytes of applied rows that are not synced yet, over all groups. Beyond that, groups wait before they apply more. The rows are
/// held in memory, in the overlay.
pub(crate) const OVERLAY_MAX_BYTES: usize = 16 * 1_024 * 1_024;
/// How long applied rows gather for a checkpoint, ms. Their entries are in the log already, so no client waits for them. A checkpoint
/// costs two syncs, and after a crash `stale` reads may lack the changes of this time.
pub(crate) const STATE_CHECKPOINT_MS: u64 = 250;
/// Applied rows that fill a checkpoint, bytes: about 10 ms of work.
pub(crate) const STATE_CHECKPOINT_BYTES: usize = 1_024 * 1_024;
/// sled's page cache, bytes. Logs are written at one end and purged at the other, so little is read twice.
pub(crate) const LOG_CACHE_BYTES: u64 = 8 * 1_024 * 1_024;
/// Size at which the WAL rotates to its other file and a checkpoint writes its records to the database, bytes: a few thousand changes. The
/// rows are held in memory until then, and a start after a crash reads them again. While a checkpoint is slow, a file grows to twice
/// this size.
pub(crate) const WAL_ROTATE_BYTES: u64 = 2 * 1_024 * 1_024;
/// Longest time that changes wait for a checkpoint, ms. Deleted data can stay in the database for this long.
pub(crate) const WAL_ROTATE_MS: u64 = 60_000;
/// Maximum bytes of rows that a checkpoint passes to sled at once. Each such write is synced, and readers wait while it is applied, some
/// milliseconds.
pub(crate) const CHECKPOINT_BATCH_BYTES: usize = 128 * 1_024;
/// Longest pause of a checkpoint after a batch, ms. A checkpoint writes rows at twice the rate at which new ones arrive, which spreads its
/// cost evenly. Without new rows it finishes within a few seconds.
pub(crate) const CHECKPOINT_PAUSE_MS: u64 = 20;
/// Changed rows that are looked up at once while a range is read. Many readers want only the next row.
pub(crate) const SCAN_WINDOW_ROWS: usize = 64;
/// How long a watermark waits for its sync on a disk with a WAL, ms. Only files that a power cut leaves too short, and that were written
/// within this time, go unnoticed.
pub(crate) const WATERMARK_LAG_MS: u64 = 100;
/// Minimum interval between the starts of two batches (group commit) while the WAL is busy or throttled, or the node lacks CPU time, ms.
/// More changes then share a batch, and all the messages that follow from it.
pub(crate) const BATCH_SPACING_MS: u64 = 2;
/// A batch that takes longer than this, ms, makes the node give up its leaderships. Clients wait longer than this.
pub(crate) const STALL_YIELD_MS: u64 = 2_000;
/// A batch that takes longer than this, ms, terminates the process. The disk counts as lost, and the other nodes take over.
pub(crate) const STALL_FATAL_MS: u64 = 30_000;
/// How often the writer is checked for a stall, ms: a quarter of the shortest stall that must be noticed.
pub(crate) const STALL_CHECK_MS: u64 = STALL_YIELD_MS / 4;
/// Delay before a non-critical task restarts after a panic, ms. If it panics each time, it must not fill the log.
pub(crate) const RESTART_PAUSE_MS: u64 = 5_000;

/// Size at which the state store writes its memtable to a table file, bytes. Up to five are in memory while a compaction delays that.
pub(crate) const STATE_MEMTABLE_BYTES: u64 = 16 * 1_024 * 1_024;
/// Size of a memtable that waits for disk space, at which writes stop, bytes. It takes no more memory than those five.
pub(crate) const STATE_MEMTABLE_MAX_BYTES: u64 = 4 * STATE_MEMTABLE_BYTES;
/// Free space that a flush and its merge must leave for the writes that arrive meanwhile, bytes. The disk's reserve adds to it.
pub(crate) const STATE_FLUSH_SPARE_BYTES: u64 = 8 * 1_024 * 1_024;
/// How far a state store swells between two merges without any growth, bytes: one journal, and four flushed memtables.
pub(crate) const STATE_CHURN_BYTES: u64 = 128 * 1_024 * 1_024;
/// Memory of a row in that memtable, without its key and value.
pub(crate) const STATE_MEMTABLE_ROW_BYTES: u64 = 128;
/// Table files that the state store keeps open: 4 GiB of them. File descriptors are otherwise needed for clients.
pub(crate) const STATE_OPEN_FILES: usize = 64;

/// How often an erasure checks whether a step of it is complete, ms.
pub(crate) const ERASURE_POLL_MS: u64 = 20;
/// Longest pause before a failed erasure is repeated, ms. An attempt can cost a whole merge.
pub(crate) const ERASURE_RETRY_MAX_MS: u64 = 600_000;
/// The flushed tables that may wait for the merge of an erasure before it gives up. fjall stops all writes at 30.
pub(crate) const ERASURE_FRESH_TABLES_MAX: usize = 28;
/// Size at which a memtable is flushed during that merge, bytes. Nearly a gigabyte of changes can then arrive before it gives up.
pub(crate) const ERASURE_MEMTABLE_BYTES: u64 = 2 * STATE_MEMTABLE_BYTES;
