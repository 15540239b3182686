//! Limits of a partition's rows and their cache.

/// Contacts and blocks after which one search for times ahead of the current time stops. The lists of its last user are read to the end.
/// Nothing is applied during a search, so it may take only a few milliseconds.
pub(crate) const LIST_ENTRIES_PER_SCAN: usize = 4_096;
/// Contacts that one read may put into the cache although it does not need them. Nothing is applied meanwhile: less than a millisecond.
pub(crate) const CONTACTS_READ_AHEAD_MAX: usize = 400;
/// Memory of an entry in the cache of users, without its id and what its value points to, bytes.
pub(crate) const CACHE_ENTRY_BYTES: usize = 128;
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
/// How long a replica remembers which users have changed, ms. Nodes renew their resume points every 30 s, so this also covers an outage.
pub(crate) const CHANGE_LOG_AGE_MS: u64 = 300_000;
/// The most changes that it remembers, at 24 bytes each: over 30 s of 16,000 writes/s in 32 partitions.
pub(crate) const CHANGE_LOG_ENTRIES: usize = 16_384;

// The limits below decide which rows are stored, and replicas must store the same ones. Changing one needs a new protocol version.

/// Largest chunk of a list, bytes. Adding one contact rewrites a chunk, and a lookup verifies its checksum.
pub(crate) const LIST_CHUNK_MAX_BYTES: usize = 2_048;
/// Maximum ids in a chunk of a list. A lookup goes through them one by one, and must not take measurably longer than for an unknown user.
pub(crate) const LIST_CHUNK_MAX_IDS: usize = 128;
/// Largest tail of a history, bytes: about ten entries. It is rewritten and cached with the record, and should not double the record's size.
pub(crate) const HISTORY_TAIL_MAX_BYTES: usize = 160;
/// Sequence numbers that one chunk of a history covers. Dropping the oldest entry rewrites a chunk, usually some hundred bytes.
pub(crate) const HISTORY_CHUNK_ENTRIES: u64 = 32;
