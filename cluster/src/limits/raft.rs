//! Limits of the Raft groups: proposals, logs and snapshots.

use super::{BATCH_BULK_MAX_BYTES, LAZY_GATHER_MS};

/// Entries of one group that are proposed and not yet applied. New commands gather meanwhile, which makes the next entries larger.
pub(crate) const ENTRIES_IN_FLIGHT: usize = 4;
/// Maximum bytes of commands in one entry: a quarter of the decoder's limit.
pub(crate) const ENTRY_MAX_BYTES: usize = 1_024 * 1_024;
/// How long a proposer waits for its outcome, ms: longer than a failover, shorter than a client waits.
pub(crate) const PROPOSE_DEADLINE_MS: u64 = 5_000;

/// Writes to the placement in flight; more are rejected as busy. Each member writes from only a few tasks, one write at a time.
pub(crate) const PLACEMENT_WRITES_IN_FLIGHT: usize = 64;
/// How long a voter has to respond before leadership is transferred to it, ms: enough for a heartbeat and its response on a busy machine.
pub(crate) const PROBE_DEADLINE_MS: u64 = 400;
/// How long a leader waits for another one to take over, ms. A transfer takes milliseconds, and an election in between an election timeout.
pub(crate) const TRANSFER_DEADLINE_MS: u64 = 3_000;
/// How long a group that is being dropped may keep using its store, ms. It first finishes what it applies or installs.
pub(crate) const REPLICA_STOP_TIMEOUT_MS: u64 = 10_000;

/// How long a busy follower defers new commit indexes, ms: as long as applied rows gather for the disk. Its `stale` reads may lack the
/// changes of that time.
pub(crate) const COMMIT_DEFER_MS: u64 = LAZY_GATHER_MS;
/// Log entries of a group that stay in memory until they are applied, although they are on disk. Followers apply them soon after.
pub(crate) const RECENT_MAX_ENTRIES: usize = 256;
/// Maximum bytes of the log that one read returns, and so the most that is sent to a peer at once.
pub(crate) const LOG_READ_MAX_BYTES: usize = 1_024 * 1_024;
/// Growth of a group's log after which its state is recorded as a snapshot, bytes. This limits the disk space, and what a restart reads.
pub(crate) const SNAPSHOT_LOG_MAX_BYTES: u64 = 4 * 1_024 * 1_024;
/// Growth of a group's log after which its state is recorded as a snapshot, entries.
pub(crate) const SNAPSHOT_LOG_MAX_ENTRIES: u64 = 2_000;
/// Entries that are kept behind a snapshot, for followers that lag a little. Each holds up to 64 commands and 1 MiB, so keeping more would
/// defeat [`SNAPSHOT_LOG_MAX_BYTES`].
pub(crate) const LOG_KEEP_ENTRIES: u64 = 32;
/// How often groups are checked for a due snapshot, ms. Each check starts one snapshot at most, so that the groups take turns.
pub(crate) const SNAPSHOT_CHECK_MS: u64 = 500;
/// How long an erasure waits for the snapshot that it needs, ms, before it is the next group's turn: a few batches of the writer.
pub(crate) const ERASE_STEP_MS: u64 = 2_000;
/// Size of one chunk of a streamed snapshot, bytes: half of the bulk work of a batch.
pub(crate) const SNAPSHOT_CHUNK_BYTES: usize = BATCH_BULK_MAX_BYTES / 2;
/// Maximum bytes of old rows that are kept for a stream that is slower than the writes. Beyond that the stream is interrupted and starts
/// again.
pub(crate) const STREAM_RETAINED_MAX_BYTES: usize = 16 * 1_024 * 1_024;

/// Requests, and commands to the state machine, that can wait in a Raft group. Further senders wait for room.
pub(crate) const RAFT_CHANNEL_SIZE: u64 = 256;
/// Notifications that can be queued in a Raft group. The group sends some of them to itself, and would deadlock on a full queue. It handles
/// up to 5,000 requests before it reads a notification, and each request produces at most two. While the disk hangs (`STALL_FATAL_MS` at
/// most), ticks and responses of other members are added. Only queued notifications use memory.
pub(crate) const RAFT_NOTIFICATION_CHANNEL_SIZE: u64 = 65_536;
/// Entries in one append to a peer. An entry can have 1 MiB, so the limit is low.
pub(crate) const RAFT_PAYLOAD_ENTRIES: u64 = 64;
/// A learner that lacks at most this many entries counts as caught up. Entries hold up to 64 commands.
pub(crate) const RAFT_LAG_ENTRIES: u64 = 64;
/// The timers of all groups are rounded up to multiples of this, ms, so that one wake-up serves them all. It is half of openraft's tick of
/// 40 ms, so that no tick is skipped.
pub(crate) const WAKE_GRID_MS: u64 = 20;
