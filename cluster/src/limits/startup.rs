//! Limits of the startup checks and of compaction.

/// Smallest database that is compacted at startup, bytes. Smaller ones are not worth the delay.
pub(crate) const COMPACTION_MIN_BYTES: u64 = 64 * 1_024 * 1_024;
/// Size of a new database in percent of its rows: 171 was measured with rows of 144 bytes, and longer rows need less. Contacts with long
/// ids took 700.
pub(crate) const SLED_OVERHEAD_PERCENT: u64 = 175;
/// Free disk space that must remain beside the compacted copy, bytes: other processes write, too.
pub(crate) const COMPACTION_SPARE_BYTES: u64 = 64 * 1_024 * 1_024;
/// Bytes of copied rows between two checks of the copy's speed and the free disk space: a few milliseconds of work.
pub(crate) const COMPACTION_CHECK_BYTES: u64 = 256 * 1_024;
/// Time after which a compaction's duration is estimated from its speed, ms.
pub(crate) const COMPACTION_ESTIMATE_AFTER_MS: u64 = 2_000;
