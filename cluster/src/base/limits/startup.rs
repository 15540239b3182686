//! Limits of the startup checks, the scrub and compaction.

/// Bytes of state rows that a start checks; the scrub checks the rest. That is at most about 200,000 rows, or a second of work.
pub(crate) const STARTUP_CHECK_BYTES: u64 = 8 * 1_024 * 1_024;
/// The most that a start copies so that it can undo a failed recovery, bytes. Logs stay below it, and more would delay the start.
pub(crate) const UNDO_MAX_BYTES: u64 = 1 << 30;
/// How long a fatal exit waits for the marker that requests a full check, ms. The disk may hang.
pub(crate) const FATAL_MARKER_TIMEOUT_MS: u64 = 1_000;

/// The interval at which the need for a scrub is checked, ms: soon enough to notice that a file has doubled.
pub(crate) const SCRUB_POLL_MS: u64 = 10_000;
/// Longest time between two scrubs, ms. Damage in rows that nobody reads must be found while the other replicas are intact.
pub(crate) const SCRUB_INTERVAL_MS: u64 = 24 * 60 * 60 * 1_000;
/// A repeated scrub pauses this many times as long as it has worked, so it uses at most 5% of one core.
pub(crate) const SCRUB_PAUSE_FACTOR: u32 = 19;
/// A scrub that only repeats a measurement rests this many times as long as each partition took, so it averages 1% of one core. Longer
/// pauses within a partition would keep its old rows in memory.
pub(crate) const SCRUB_REST_FACTOR: u32 = 4;
/// The longest rest, in poll intervals: ten minutes. A pass must not delay the daily one.
pub(crate) const SCRUB_REST_POLLS_MAX: u32 = 60;
/// Longest pause of the scrub, ms. One slow read must not stop it for minutes.
pub(crate) const SCRUB_PAUSE_MAX_MS: u64 = 1_000;
/// Attempts to scrub a partition before the others get their turn. Each attempt halves the pauses, so the last has none.
pub(crate) const SCRUB_ATTEMPTS: u32 = 6;

/// Smallest database that is compacted at startup, bytes. Smaller ones are not worth the delay.
pub(crate) const COMPACTION_MIN_BYTES: u64 = 64 * 1_024 * 1_024;
/// Smallest database for which compaction is recommended, bytes. Smaller ones are not worth an operator's time.
pub(crate) const COMPACTION_ADVICE_MIN_BYTES: u64 = 1_024 * 1_024 * 1_024;
/// Size of a compacted database in percent of its keys and values. Logs take more, but are a small part of a large one.
pub(crate) const COMPACTED_PERCENT: u64 = 103;
/// Additional size of each row in a compacted database, bytes: two lengths, and a share of its leaf's header.
pub(crate) const COMPACTED_ROW_BYTES: u64 = 4;
/// Time limit for the copy if `limits.compaction_s` is unset, ms. Verifying the copy takes about as long again.
pub(crate) const COMPACTION_BRIEF_MS: u64 = 2_000;
/// The same limit when the disk is nearly full, ms. A slow start is better than an exit on a full disk.
pub(crate) const COMPACTION_URGENT_MS: u64 = 60_000;
/// Rows that a compaction is assumed to copy per second, apart from their bytes.
pub(crate) const COMPACTION_ROWS_PER_S: u64 = 150_000;
/// Bytes that a compaction is assumed to copy per second, apart from the number of rows: less than a basic cloud disk reads and writes.
pub(crate) const COMPACTION_BYTES_PER_S: u64 = 50_000_000;
/// Free disk space that must remain beside the compacted copy, bytes: other processes write, too.
pub(crate) const COMPACTION_SPARE_BYTES: u64 = 64 * 1_024 * 1_024;
/// Bytes of copied rows between two checks of the copy's speed and the free disk space: a few milliseconds of work.
pub(crate) const COMPACTION_CHECK_BYTES: u64 = 256 * 1_024;
/// Time after which a compaction's duration is estimated from its speed, ms.
pub(crate) const COMPACTION_ESTIMATE_AFTER_MS: u64 = 2_000;

/// A disk is nearly full below this share of free space, which is also where Kubernetes starts to evict pods.
pub const DISK_AVAILABLE_MIN_PERCENT: u64 = 10;
/// A disk with this much free space is not nearly full, however large it is: that lasts for days at 1,000 writes/s.
pub(crate) const DISK_AMPLE_BYTES: u64 = 50 << 30;
/// Bytes of rows after which a migration makes its progress durable: about a second of work, and half of a usual table file.
pub(crate) const REWRITE_RUN_BYTES: usize = 32 * 1_024 * 1_024;
/// How often a compaction or a migration logs its progress, ms.
pub(crate) const REWRITE_PROGRESS_MS: u64 = 1_000;
