//! Every limit of the links, each with its reason.
//!
//! A full queue rejects new messages, and a wait that is too long ends with an error. The limits of the store are in `limits.rs`.

use rollcall_presence::limits::MEMBERS_MAX;

/// Longest message, bytes: nearly the most that the codec decodes, and short enough that four fit into a queue.
pub(crate) const MESSAGE_MAX_BYTES: usize = 4 * 1_024 * 1_024 - 128 * 1_024;
/// Longest message before the cluster key is proved, bytes: names, a cluster id and a few proofs.
pub(crate) const HANDSHAKE_MESSAGE_MAX_BYTES: usize = 1_024;
/// Messages that are ready at once leave in one write up to this size, bytes. That merges the heartbeats of all groups, and
/// no message waits for a batch to fill.
pub(crate) const BATCH_MAX_BYTES: usize = 64 * 1_024;
/// Room for one read, bytes: the longest TLS record.
pub(crate) const READ_BYTES: usize = 16 * 1_024;

/// An append of more than this many bytes lets other messages pass, and gets a write of its own.
pub(crate) const BULK_BYTES: usize = 2 * 1_024;

/// Messages that wait on the Raft lane: eight for each of 1,024 groups. Further ones are rejected as unreachable.
pub(crate) const RAFT_QUEUE_MAX_MESSAGES: usize = 8_192;
/// Messages that wait on the presence lane: those of one second on a busy node. With more than that the peer is too slow, and the lane is
/// dropped. The resynchronization afterwards sends less than what waits here.
pub(crate) const PRESENCE_QUEUE_MAX_MESSAGES: usize = 65_536;
/// Bytes that wait on any lane: eight appends of the largest size. More have the same effect as too many messages.
pub(crate) const QUEUE_MAX_BYTES: usize = 16 * 1_024 * 1_024;

/// Requests of one lane that are handled concurrently. Further ones are rejected without being read, so that the reader never waits.
pub(crate) const CONCURRENT_REQUESTS_MAX: usize = 4_096;
/// How long a group may take for a response, ms: several election timeouts. The sender then repeats its request.
pub(crate) const RAFT_RESPONSE_MAX_MS: u64 = 10_000;
/// How long any response may take, ms, even if the request allows more.
pub(crate) const RESPONSE_MAX_MS: u64 = 60_000;
/// How long a lane may send nothing before it sends a keep-alive, ms.
pub(crate) const KEEP_ALIVE_MS: u64 = 500;
/// Silence after which a Raft or presence lane is dead, ms. A peer may stall for about a second, so a busy machine is not mistaken for a
/// dead one.
pub(crate) const SILENCE_MAX_MS: u64 = 1_500;
/// The same for a snapshot or a join, ms. No failover waits for those, and starting over is expensive.
pub(crate) const TRANSFER_SILENCE_MAX_MS: u64 = 10_000;
/// The steps in which idle and silent time is counted, ms: the distance between the wake-ups that all timers share.
pub(crate) const LIVENESS_TICK_MS: u64 = 100;
/// How long connecting may take, ms: long enough to repeat a lost SYN.
pub(crate) const CONNECT_MAX_MS: u64 = 2_000;
/// How long a handshake may take, ms, including the connection.
pub(crate) const HANDSHAKE_MAX_MS: u64 = 3_000;
/// How long the other side may take to read the last messages of a lane, ms.
pub(crate) const CLOSE_MAX_MS: u64 = 3_000;
/// How long the response to a join request may take, ms. It waits for commits.
pub(crate) const JOIN_MAX_MS: u64 = 15_000;
/// First wait before a lost link is tried again, ms. A restarted process can be back that soon.
pub(crate) const BACKOFF_MIN_MS: u64 = 50;
/// Longest wait before a lost link is tried again, ms: the most that a link takes to come back after the network has
/// healed.
pub(crate) const BACKOFF_MAX_MS: u64 = 1_000;
/// How long a peer may be unreachable before that is logged, ms: longer than an ordinary restart.
pub(crate) const UNREACHABLE_LOG_AFTER_MS: u64 = 5_000;
/// How long a peer that this node reaches may take to reach this node, before a warning is logged.
pub(crate) const ONE_WAY_MS: u64 = 10_000;
/// How long the same failed handshake is not logged again, ms. Peers retry every second.
pub(crate) const FAILURE_LOG_INTERVAL_MS: u64 = 60_000;
/// Different failed handshakes that are logged per interval. Anyone who reaches the port can cause them, so they must not fill the
/// disk.
pub(crate) const FAILURES_LOGGED_MAX: usize = 20;
/// How long notifying the peers of a shutdown may take, ms. The notification is best effort.
pub(crate) const GOODBYE_MAX_MS: u64 = 500;

/// The most chunks of a snapshot that are sent before the receiver has confirmed them, up to 128 KiB each. That is enough for a fast
/// link, and needs little memory.
pub(crate) const SNAPSHOT_WINDOW: usize = 4;
/// Snapshot connections to one peer: those of the partitions, and one for the placement.
pub(crate) const SNAPSHOTS_PER_PEER_MAX: usize = crate::base::limits::SNAPSHOTS_SENDING_MAX + 1;
/// Snapshot connections from all peers, including those that wait for their turn.
pub(crate) const SNAPSHOTS_INCOMING_MAX: usize = 16;
/// How long reading one chunk from the local state may take, ms. The receiver would give up by then.
pub(crate) const SNAPSHOT_READ_MAX_MS: u64 = TRANSFER_SILENCE_MAX_MS;

/// Connections that are still in their handshake: twice the lanes of all members, which may start at once. Each holds at most a TLS
/// handshake message of 64 KiB.
pub(crate) const HANDSHAKES_MAX: usize = 4 * MEMBERS_MAX;
/// Connections that are accepted at once, including those. Every member has two for its lanes and a few for snapshots, and dials again
/// before its old ones are known to be dead.
pub(crate) const CONNECTIONS_MAX: usize = HANDSHAKES_MAX + 8 * MEMBERS_MAX;
