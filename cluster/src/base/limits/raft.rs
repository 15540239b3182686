//! Limits of the Raft groups: proposals, logs and snapshots.

use super::store::BATCH_BULK_MAX_BYTES;

/// Most entries of a group that are proposed and not yet applied. New commands gather meanwhile, which makes the next entries larger.
pub(crate) const ENTRIES_IN_FLIGHT: usize = 4;
/// Maximum bytes of commands in one entry: a quarter of the decoder's limit.
pub(crate) const ENTRY_MAX_BYTES: usize = 1_024 * 1_024;
/// How long a proposer waits for its outcome, ms: longer than a failover, shorter than a client waits.
pub(crate) const PROPOSE_DEADLINE_MS: u64 = 5_000;

/// Writes to the placement in flight; more are rejected as busy. Each member writes from only a few tasks, one write at a time.
pub(crate) const PLACEMENT_WRITES_IN_FLIGHT: usize = 64;
/// How many times `cluster.heartbeat_ms` a leader waits for the response to a heartbeat, which limits the round trip between replicas.
/// openraft needs it to stay below the shortest election timeout.
pub(crate) const HEARTBEAT_TIMEOUT_FACTOR: u64 = 2;
/// The least time that a voter has to respond before it is given leadership, ms: enough for a heartbeat and its response on a busy machine.
pub(crate) const PROBE_DEADLINE_MS: u64 = 400;
/// How long a leader waits for another one to take over, ms. A transfer takes milliseconds, and an election in between an election timeout.
pub(crate) const TRANSFER_DEADLINE_MS: u64 = 3_000;
/// How long a group that is being dropped may keep using its store, ms. It first finishes what it applies or installs.
pub(crate) const REPLICA_STOP_TIMEOUT_MS: u64 = 10_000;

/// How long a busy follower defers new commit indexes, ms, so that it applies entries in batches. Its `stale` reads may lack the
/// changes of that time.
pub(crate) const COMMIT_DEFER_MS: u64 = 50;
/// Log entries of a group that stay in memory until they are applied, although they are on disk. Followers apply them soon after.
pub(crate) const RECENT_MAX_ENTRIES: usize = 256;
/// Applied entries of a group that stay in memory, so that a follower that is a moment behind causes no read from the disk.
pub(crate) const RECENT_APPLIED_ENTRIES: usize = 32;
/// Their maximum size, bytes. A node has up to 1,024 groups.
pub(crate) const RECENT_APPLIED_BYTES: usize = 32 * 1_024;
/// Bytes of the log after which a read ends, and so about the most that is sent to a peer at once. A slow link gets it in pieces.
pub(crate) const LOG_READ_MAX_BYTES: usize = 256 * 1_024;
/// Growth of a group's log after which its state is recorded as a snapshot, bytes. This limits the disk space, and what a restart reads.
pub(crate) const SNAPSHOT_LOG_MAX_BYTES: u64 = 4 * 1_024 * 1_024;
/// Growth of a group's log after which its state is recorded as a snapshot, entries.
pub(crate) const SNAPSHOT_LOG_MAX_ENTRIES: u64 = 2_000;
/// Entries that are kept behind a snapshot, for followers that lag a little. Each holds up to 64 commands and 1 MiB, so keeping more would
/// defeat [`SNAPSHOT_LOG_MAX_BYTES`].
pub(crate) const LOG_KEEP_ENTRIES: u64 = 32;
/// Maximum bytes of log entries that a node retains for replicas that are behind, over all groups. At 200 bytes for a small write,
/// this lasts ten minutes at 530 writes/s, one partition's share of ten million users. A start reads all of it.
pub(crate) const LOG_RETAINED_MAX_BYTES: u64 = 64 * 1_024 * 1_024;
/// How long a follower keeps retaining its log for a member that is reachable again, ms: longer than catching up from the log takes.
pub(crate) const RETURNED_MEMBER_MS: u64 = 15_000;
/// How often groups are checked for a due snapshot, ms. Each check starts one snapshot at most, so that the groups take turns.
pub(crate) const SNAPSHOT_CHECK_MS: u64 = 500;
/// How long an erasure waits for the snapshot that it needs, ms, before it is the next group's turn: a few batches of the writer.
pub(crate) const ERASE_STEP_MS: u64 = 2_000;
/// Size of one chunk of a streamed snapshot, bytes: half of the bulk work of a batch.
pub(crate) const SNAPSHOT_CHUNK_BYTES: usize = BATCH_BULK_MAX_BYTES / 2;
/// Bytes of rows that a stream reads at once: at most a few hundred rows. The partition applies nothing meanwhile.
pub(crate) const STREAM_SLICE_BYTES: usize = 32 * 1_024;
/// Maximum memory for rows that change ahead of a stream, bytes. Beyond that the stream fails. A snapshot keeps only their keys, so it
/// lasts about as long as the log that is retained for it.
pub(crate) const STREAM_RETAINED_MAX_BYTES: usize = 64 * 1_024 * 1_024;
/// Snapshots of partitions that a node sends at once. With two, one is read while the other waits for its receiver.
pub(crate) const SNAPSHOTS_SENDING_MAX: usize = 2;
/// Snapshots of partitions that a node receives at once. They share one writer, so more would only make each take longer.
pub(crate) const SNAPSHOTS_RECEIVING_MAX: usize = 2;
/// How long a snapshot waits for its turn to be sent before a newer one replaces it, ms. Log entries and old rows are kept meanwhile.
pub(crate) const SNAPSHOT_TURN_WAIT_MS: u64 = 2_000;
/// A sender pauses for this many times as long as reading a chunk took. All of a node's transfers together use at most half a core.
pub(crate) const SNAPSHOT_PAUSE_FACTOR: u32 = 3;
/// Longest pause after a chunk, ms. One stalled read must not make the receiver time out.
pub(crate) const SNAPSHOT_PAUSE_MAX_MS: u64 = 250;

/// Requests, and commands to the state machine, that can wait in a Raft group. Further senders wait for room.
pub(crate) const RAFT_CHANNEL_SIZE: u64 = 256;
/// Entries in one append to a peer; [`LOG_READ_MAX_BYTES`] limits their size. A follower that is 50,000 small entries behind needs a
/// hundred round trips and syncs.
pub(crate) const RAFT_PAYLOAD_ENTRIES: u64 = 512;
/// Proposed entries that a group passes to its log at once. An entry can have 1 MiB, so the limit is low.
pub(crate) const RAFT_BATCH_ENTRIES: u64 = 64;
/// A learner that lacks at most this many entries counts as caught up. Entries hold up to 64 commands.
pub(crate) const RAFT_LAG_ENTRIES: u64 = 64;
/// Committed entries that a follower may have left to apply when it takes more. openraft would read 2,048 into memory, whatever their size.
pub(crate) const UNAPPLIED_ENTRIES_MAX: u64 = 256;

/// Raft's heartbeat where no setting gives one, as in an offline recovery.
pub(crate) const DEFAULT_HEARTBEAT_MS: u64 = 200;
/// The shortest election timeout in that case: three heartbeats.
pub(crate) const DEFAULT_ELECTION_MS: u64 = 600;
/// The writes in flight in each partition in that case. More are rejected as busy.
pub(crate) const DEFAULT_WRITES_IN_FLIGHT: usize = 4_096;
