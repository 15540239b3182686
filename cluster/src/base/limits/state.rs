//! Limits of a partition's rows and their copy in memory.

/// Contacts and blocks after which one search for times ahead of the current time stops. The lists of its last user are read to the end.
/// Nothing is applied during a search, so it may take only a few milliseconds.
pub(crate) const LIST_ENTRIES_PER_SCAN: usize = 4_096;
/// How long a worker waits for a partition's lock before it hands off its tasks, µs: longer than applying a usual entry takes.
pub(crate) const WORKER_LOCK_WAIT_US: u64 = 1_000;
/// Rows that a worker reads from the disk per handoff. The handoff costs about as much as they do.
pub(crate) const SCAN_HANDOFF_ROWS: usize = 32;
/// Bytes of rows that are loaded into memory at once. The partition applies nothing meanwhile: about a millisecond.
pub(crate) const LOAD_SLICE_BYTES: usize = 64 * 1_024;
/// Slices that are loaded between two pauses. Each pause is as long as the work before it, so loading takes half a core at most.
pub(crate) const LOAD_SLICES_PER_PAUSE: usize = 8;
/// Longest such pause, ms. One slow read must not stop the loading.
pub(crate) const LOAD_PAUSE_MAX_MS: u64 = 100;
/// How often replicas are checked for users to load or evict, ms. Until then, users are loaded on demand.
pub(crate) const RESIDENT_CHECK_MS: u64 = 1_000;
/// With a full budget, one in this many reads from the disk loads its user. Loading costs several reads, and evicts another user.
pub(crate) const ADMIT_ONE_IN: u32 = 16;
/// Users among whom the least needed is evicted. If a tenth of all are offline and unwatched, 97% of the samples have one.
pub(crate) const EVICTION_SAMPLE: usize = 32;
/// Users that one change evicts at most: about a millisecond. The background task evicts the rest.
pub(crate) const EVICTIONS_MAX: usize = 64;
/// Rows of a user after which a part of a backup is full, bytes. With one more row and the small fields it stays below the limit of a part.
pub(crate) const BACKUP_PART_FILL_BYTES: usize = 96 * 1_024;
/// How long the id of a deleted user is kept for consumers of the change feed, ms.
pub(crate) const DELETION_RETENTION_MS: u64 = 86_400_000;
/// Maximum number of those ids that one command drops: more than are added with one, so that none stays for long.
pub(crate) const DELETIONS_DROPPED_MAX: usize = 16;
/// Rows of one user that a scan over users skips before it seeks to the next user. A seek costs about as much as that many rows.
pub(crate) const SCAN_SKIPPED_ROWS_MAX: usize = 8;
/// Users that the conversion reads at once. Those beyond its budget are read again by the next step.
pub(crate) const CONVERSION_SCAN_USERS: usize = 16;

// The limits below decide which rows are stored, and replicas must store the same ones. Changing one needs a new protocol version.

/// Largest chunk of a list, bytes. Adding one contact rewrites a chunk, and a lookup verifies its checksum.
pub(crate) const LIST_CHUNK_MAX_BYTES: usize = 2_048;
/// Maximum ids in a chunk of a list. A lookup goes through them one by one, and must not take measurably longer than for an unknown user.
pub(crate) const LIST_CHUNK_MAX_IDS: usize = 128;
/// Largest tail of a history, bytes: about ten entries. It is rewritten and held in memory with the record, and should not double the record's size.
pub(crate) const HISTORY_TAIL_MAX_BYTES: usize = 160;
/// Sequence numbers that one chunk of a history covers. Dropping the oldest entry rewrites a chunk, usually some hundred bytes.
pub(crate) const HISTORY_CHUNK_ENTRIES: u64 = 32;
