//! Every limit of the store, the Raft groups, the placement and its leases, each with its reason.
//!
//! The limits of the presence state machine are in `presence`. Where a comment says that something "waits", its caller is held back;
//! nothing is dropped.

/// Longest stored value, bytes; longer ones are cut into pieces. sled splits leaves by the number of values, and moves a leaf of 128 KiB
/// into a file that it never syncs. A leaf of 17 values of this size stays far below that.
pub(crate) const VALUE_MAX_BYTES: usize = 4_096;
/// Maximum bytes of log entries in one write batch. Such a batch takes about 10 ms, and each of its callers waits for the whole batch.
pub(crate) const BATCH_APPEND_MAX_BYTES: usize = 1_024 * 1_024;
/// Maximum bytes of applied rows in one batch, for the same reason.
pub(crate) const BATCH_STATE_MAX_BYTES: usize = 1_024 * 1_024;
/// Maximum bytes of bulk work (snapshots, purges) in one batch. It must not delay writes noticeably.
pub(crate) const BATCH_BULK_MAX_BYTES: usize = 256 * 1_024;
/// Maximum bytes of log entries that wait for the writer, over all groups. Further appends wait for room.
pub(crate) const APPEND_QUEUE_MAX_BYTES: usize = 32 * 1_024 * 1_024;
/// Maximum bytes of applied rows that are not synced yet, over all groups. Beyond that, groups wait before they apply more. The rows are
/// held in memory, in the overlay.
pub(crate) const OVERLAY_MAX_BYTES: usize = 16 * 1_024 * 1_024;
/// How long applied rows may wait for a batch, ms. Their entries are in the log already, so no caller waits for them: they go with an
/// append, or in a batch of their own after this time.
pub(crate) const LAZY_MAX_MS: u64 = 100;
/// How long applied rows gather before they go with an append, ms. A row that changes again meanwhile is written once, and so is the header
/// of each state. The other half of [`LAZY_MAX_MS`] is left for an append to come.
pub(crate) const LAZY_GATHER_MS: u64 = LAZY_MAX_MS / 2;
/// Applied rows that go with the next append in any case, bytes. More would make its callers wait for over a millisecond.
pub(crate) const LAZY_GATHER_BYTES: usize = 64 * 1_024;
/// Applied rows that trigger a batch immediately, bytes: half of what may wait, so that applying does not stop.
pub(crate) const LAZY_MAX_BYTES: usize = OVERLAY_MAX_BYTES / 2;
/// Size at which the WAL rotates to its other file and a checkpoint writes its records to the database, bytes: a few thousand changes. The
/// rows are held in memory until then, and a start after a crash reads them again.
pub(crate) const WAL_ROTATE_BYTES: u64 = 2 * 1_024 * 1_024;
/// Longest time that changes wait for a checkpoint, ms. Deleted data can stay in the database for this long.
pub(crate) const WAL_ROTATE_MS: u64 = 60_000;
/// Maximum bytes of rows that a checkpoint passes to sled at once. Each such write is synced, and readers wait while it is applied, some
/// milliseconds.
pub(crate) const CHECKPOINT_BATCH_BYTES: usize = 32 * 1_024;
/// Longest pause of a checkpoint after a batch, ms. A checkpoint writes rows at twice the rate at which new ones arrive, which spreads its
/// cost evenly. Without new rows it finishes within a few seconds.
pub(crate) const CHECKPOINT_PAUSE_MS: u64 = 20;
/// Changed rows that are looked up at once while a range is read. Many readers want only the next row.
pub(crate) const SCAN_WINDOW_ROWS: usize = 64;
/// How long a watermark waits for its sync on a disk with a WAL, ms. Only files that a power cut leaves too short, and that were written
/// within this time, go unnoticed.
pub(crate) const WATERMARK_LAG_MS: u64 = 100;
/// Minimum interval between the starts of two batches (group commit), ms. A single change is written immediately. Under load more changes
/// share a batch, and all the messages that follow from it.
pub(crate) const BATCH_SPACING_MS: u64 = 2;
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
/// A batch that takes longer than this, ms, makes the node give up its leaderships. Clients wait longer than this.
pub(crate) const STALL_YIELD_MS: u64 = 2_000;
/// A batch that takes longer than this, ms, terminates the process. The disk counts as lost, and the other nodes take over.
pub(crate) const STALL_FATAL_MS: u64 = 30_000;
/// How often the writer is checked for a stall, ms: a quarter of the shortest stall that must be noticed.
pub(crate) const STALL_CHECK_MS: u64 = STALL_YIELD_MS / 4;
/// Delay before a non-critical task restarts after a panic, ms. If it panics each time, it must not fill the log.
pub(crate) const RESTART_PAUSE_MS: u64 = 5_000;

/// Entries of one group that are proposed and not yet applied. New commands gather meanwhile, which makes the next entries larger.
pub(crate) const ENTRIES_IN_FLIGHT: usize = 4;
/// Maximum bytes of commands in one entry: a quarter of the decoder's limit.
pub(crate) const ENTRY_MAX_BYTES: usize = 1_024 * 1_024;
/// Contacts and blocks after which one search for times ahead of the current time stops. The lists of its last user are read to the end.
/// Nothing is applied during a search, so it may take only a few milliseconds.
pub(crate) const LIST_ENTRIES_PER_SCAN: usize = 4_096;
/// Contacts that one read may put into the cache although it does not need them. Nothing is applied meanwhile: less than a millisecond.
pub(crate) const CONTACTS_READ_AHEAD_MAX: usize = 400;
/// Memory of an entry in the cache of users, without its id and what its value points to, bytes.
pub(crate) const CACHE_ENTRY_BYTES: usize = 128;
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
/// up to 5,000 requests before it reads a notification, and each request produces at most two. While the disk hangs ([`STALL_FATAL_MS`] at
/// most), ticks and responses of other members are added. Only queued notifications use memory.
pub(crate) const RAFT_NOTIFICATION_CHANNEL_SIZE: u64 = 65_536;
/// Entries in one append to a peer. An entry can have 1 MiB, so the limit is low.
pub(crate) const RAFT_PAYLOAD_ENTRIES: u64 = 64;
/// A learner that lacks at most this many entries counts as caught up. Entries hold up to 64 commands.
pub(crate) const RAFT_LAG_ENTRIES: u64 = 64;
/// The timers of all groups are rounded up to multiples of this, ms, so that one wake-up serves them all. It is half of openraft's tick of
/// 40 ms, so that no tick is skipped.
pub(crate) const WAKE_GRID_MS: u64 = 20;
/// Rows of a user after which a part of a backup is full, bytes. With one more row and the small fields it stays below the limit of a part.
pub(crate) const BACKUP_PART_FILL_BYTES: usize = 96 * 1_024;

/// How often a node sends a heartbeat to the placement leader, ms: a tenth of the lease, so that a few may be lost.
pub(crate) const HEARTBEAT_INTERVAL_MS: u64 = 500;
/// Silence after which a node is declared dead, ms. It is longer than a failover of the placement group, which takes 1.2 s at default
/// timers, and longer than a pause of the process that a node should survive.
pub(crate) const LEASE_MS: u64 = 5_000;
/// How often the placement leader records that it is awake, ms.
pub(crate) const AWAKE_EVERY_MS: u64 = 500;
/// If two of those records are further apart than this, ms, the placement leader was not awake, and may have missed heartbeats. Together
/// with one lost heartbeat this is far less than a lease.
pub(crate) const AWAKE_MAX_MS: u64 = 1_500;
/// How far a node's clock may be from the median of all clocks, ms, before the node gets nothing to lead. Its commands would shift the time
/// of its partitions.
pub(crate) const CLOCK_SKEW_MAX_MS: u64 = 2_000;
/// Heartbeats in a row that must agree before a clock counts as wrong, or as right again. A single heartbeat may have been delayed.
pub(crate) const CLOCK_SKEW_SAMPLES: u8 = 3;
/// If a clock gains or loses more than this against the monotonic clock between two checks, ms, it has jumped. Clocks drift far less than
/// this, and at the default timeouts voters wait longer than this beyond a lease.
pub(crate) const CLOCK_JUMP_MS: u64 = 100;
/// Fewest clocks with a meaningful median: of two clocks either may be the wrong one.
pub(crate) const CLOCKS_MIN: usize = 3;
/// How long a node waits for the response to a heartbeat, ms: two heartbeat intervals. A later response says nothing new.
pub(crate) const HEARTBEAT_TIMEOUT_MS: u64 = 1_000;
/// Time without a response after which a node no longer counts as confirmed by the placement leader, ms: four heartbeat intervals.
pub(crate) const QUORUM_CONTACT_MS: u64 = 2_000;
/// How often a node checks which other members it reaches, ms. A dead link is dropped within 1.5 s.
pub(crate) const REACH_CHECK_MS: u64 = 500;
/// How long a node may reach no majority before that counts, ms. A dropped link is back by then if the peer is.
pub(crate) const REACH_LOST_MS: u64 = 1_000;
/// A leader without a quorum stops its heartbeats for this many of the longest election timeouts: one for the lease of a voter that still
/// received its heartbeats, one until that voter starts an election, and one for an election without a winner.
pub(crate) const QUIET_ELECTIONS: u64 = 3;
/// A leader's lease in percent of the smallest promise of its voters. The rest covers clocks that run at different rates.
pub(crate) const LEASE_PERCENT: u64 = 90;
/// Time without a response after which a node contacts the known addresses, ms. The leader may be a node that it does not know.
pub(crate) const REDISCOVER_AFTER_MS: u64 = 10_000;
/// The placement leader plans at most once in this time, ms. Changes within it are planned for together.
pub(crate) const PLAN_EVERY_MS: u64 = 100;
/// Everything that is driven by events is also checked this often, ms, so that a missed event cannot block the cluster.
pub(crate) const SWEEP_MS: u64 = 1_000;
/// How long a new replica may take to show whether it votes, ms. The probe is repeated later.
pub(crate) const VOTE_PROBE_TIMEOUT_MS: u64 = 500;
/// How long a step of a group (a membership change, a leadership transfer) may take, ms, before the group is checked again.
pub(crate) const STEP_MS: u64 = 5_000;
/// How long the layer above may take to prepare a leadership transfer, ms. The transfer also works without that preparation.
pub(crate) const TRANSFER_HOOK_TIMEOUT_MS: u64 = 2_000;
/// A voter that has missed more heartbeats than this, and the slack below on top, gets no leadership: it may be dead.
pub(crate) const HEARTBEATS_MISSED_MAX: u32 = 3;
pub(crate) const HEARTBEAT_SLACK_MS: u64 = 500;
/// How long a node tries to reach the placement leader with a request, ms: longer than an election.
pub(crate) const LEADER_REQUEST_TIMEOUT_MS: u64 = 5_000;
/// Pause before the next attempt to find the placement leader, ms.
pub(crate) const LEADER_RETRY_MS: u64 = 100;
/// How long a node that belongs to a cluster waits, before its groups run, to learn whether the addresses in `cluster.join` belong to
/// another cluster, ms. Running nodes respond in that time, and a failover hardly gets longer.
pub(crate) const STARTUP_PROBE_MS: u64 = 1_500;
/// How often a node that is out of contact with its cluster searches for a duplicate of itself, ms: several heartbeats, so that a healthy
/// node never searches, and soon enough that a duplicate exits within seconds.
pub(crate) const DUPLICATE_CHECK_MS: u64 = 2_000;
/// How long a node that has moved waits for a response at its previous address, ms: enough for a handshake within a region. It delays
/// each registration attempt if that address is silent.
pub(crate) const PREVIOUS_ADDRESS_PROBE_MS: u64 = 300;
/// First and longest pause between rounds of join requests, ms.
pub(crate) const JOIN_BACKOFF_MS: (u64, u64) = (100, 2_000);
/// How often a node that is not admitted logs the reason if it has changed, ms: soon enough for an operator who watches the start.
pub(crate) const JOIN_LOG_INTERVAL_MS: u64 = 1_000;
/// How long the links to a removed node are kept, ms, so that it can learn of its removal.
pub(crate) const REMOVED_LINGER_MS: u64 = 10_000;
/// How long the placement group waits until a removed node has received its removal, ms: less than [`REMOVED_LINGER_MS`].
pub(crate) const REMOVAL_ACK_TIMEOUT_MS: u64 = 5_000;
/// How long the first start waits until the placement is bootstrapped, ms: one election of a single voter, and one write.
pub(crate) const BOOTSTRAP_TIMEOUT_MS: u64 = 30_000;
/// Control requests that are handled concurrently; more are rejected as busy. Each is small, and each member sends one heartbeat at a time.
pub(crate) const CONTROL_IN_FLIGHT: usize = 256;
/// The database's cache while a stopped node is inspected or recovered, bytes: the default of a running node.
pub(crate) const RECOVER_CACHE_BYTES: u64 = 32 * 1_024 * 1_024;
/// Users that get a new version in one batch of a recovery: a batch has some hundred KB.
pub(crate) const RECOVER_STEP_USERS: usize = 1_000;
/// How long a repair waits for the survivors' reports, ms. A dead link is dropped within 1.5 s, and a new one opens sooner.
pub(crate) const REPAIR_SURVEY_MS: u64 = 3_000;
/// The pause between two surveys of a repair, ms: enough for entries in flight to arrive.
pub(crate) const REPAIR_RESURVEY_MS: u64 = 250;
/// How far a repaired group's term jumps. Lost replicas may have held elections that no survivor saw, but not a million.
pub(crate) const REPAIR_TERM_GAP: u64 = 1_000_000;
/// How far a repaired partition's revision jumps. The change feed resets across one `RESTORED_VERSION_GAP`; the rest covers writes and
/// restores that only lost replicas saw.
pub(crate) const REPAIR_REVISION_GAP: u64 = 4 * rollcall_presence::limits::RESTORED_VERSION_GAP;
/// How often a node checks with unlinked members whether it is fenced, ms. Each check opens one connection to each of them.
pub(crate) const FENCE_CHECK_MS: u64 = 2_000;
/// How often a node looks for dropped links, which trigger that check at once, ms. Looking sends nothing. A fenced node that resumes after
/// a pause can acknowledge writes for about this long.
pub(crate) const FENCE_LINK_POLL_MS: u64 = 50;
/// How long such a check waits, ms: enough for a handshake between continents.
pub(crate) const FENCE_TIMEOUT_MS: u64 = 2_000;
/// How long that check may delay a start, ms. Only a member that silently drops packets takes this long.
pub(crate) const FENCE_START_MS: u64 = 500;
/// How long the id of a deleted user is kept for consumers of the change feed, ms.
pub(crate) const DELETION_RETENTION_MS: u64 = 86_400_000;
/// Maximum number of those ids that one command drops: more than are added with one, so that none stays for long.
pub(crate) const DELETIONS_DROPPED_MAX: usize = 16;
