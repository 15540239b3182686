//! Every limit of the links, each with its reason.
//!
//! A full queue rejects new messages, and a wait that is too long ends with an error. The limits of the store are in `limits.rs`.

use rollcall_presence::limits::MEMBERS_MAX;

/// The version of the links' protocol. Nodes with different versions reject each other.
pub(crate) const PROTOCOL: u16 = 1;
/// Longest frame, bytes: the most that the codec of its messages decodes.
pub(crate) const FRAME_MAX_BYTES: usize = 4 * 1_024 * 1_024;
/// Messages that are ready at once go into one frame up to this size, bytes. That merges the heartbeats of all groups, and
/// no message waits for a frame to fill.
pub(crate) const FRAME_MERGE_BYTES: usize = 64 * 1_024;
/// Longest message, bytes. It fits into a frame behind others that were merged.
pub(crate) const MESSAGE_MAX_BYTES: usize = FRAME_MAX_BYTES - 2 * FRAME_MERGE_BYTES;

/// An append of more than this many bytes lets other messages pass, and gets a frame of its own.
pub(crate) const BULK_BYTES: usize = 2 * 1_024;

/// Messages that wait on the Raft lane: eight for each of 1,024 groups. Further ones are rejected as unreachable.
pub(crate) const RAFT_QUEUE_MAX_MESSAGES: usize = 8_192;
/// Bytes that wait on the Raft lane: eight appends of the largest size.
pub(crate) const RAFT_QUEUE_MAX_BYTES: usize = 16 * 1_024 * 1_024;
/// Messages that wait on the presence lane: those of one second on a busy node. With more than that the peer is too slow, and the lane is
/// dropped. The resynchronization afterwards sends less than what waits here.
pub(crate) const PRESENCE_QUEUE_MAX_MESSAGES: usize = 65_536;
/// Bytes that wait on the presence lane. With more, the lane is dropped too.
pub(crate) const PRESENCE_QUEUE_MAX_BYTES: usize = 16 * 1_024 * 1_024;
/// Messages that wait on the other lanes: a window of chunks, and keep-alive messages.
pub(crate) const OTHER_QUEUE_MAX_MESSAGES: usize = 64;

/// Requests of one lane that are handled concurrently. Further ones are rejected without being read, so that the reader never waits.
pub(crate) const CONCURRENT_REQUESTS_MAX: usize = 4_096;
/// How long a group may take for a response, ms: several election timeouts. The sender then repeats its request.
pub(crate) const RAFT_RESPONSE_MAX_MS: u64 = 10_000;
/// How long any response may take, ms, even if the request allows more.
pub(crate) const RESPONSE_MAX_MS: u64 = 60_000;
/// Silence after which a connection sends an HTTP/2 ping, ms. The lanes notice a dead peer sooner.
pub(crate) const HTTP2_PING_INTERVAL_MS: u64 = 2_000;
/// How long that ping may take, ms. It waits behind a stream's window, which takes half as long at 2 Mbit/s.
pub(crate) const HTTP2_PING_TIMEOUT_MS: u64 = 8_000;
/// How long connecting may take, ms: long enough to repeat a lost SYN.
pub(crate) const CONNECT_MAX_MS: u64 = 2_000;
/// How long a handshake may take, ms, including the connection.
pub(crate) const HANDSHAKE_MAX_MS: u64 = 3_000;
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
/// How long the same failed TLS handshake is not logged again, ms. Peers retry every second.
pub(crate) const TLS_FAILURE_LOG_INTERVAL_MS: u64 = 60_000;
/// Different failed TLS handshakes that are logged per interval. Anyone who reaches the port can cause them, so they must not fill the
/// disk.
pub(crate) const TLS_FAILURES_LOGGED_MAX: usize = 20;
/// How long notifying the peers of a shutdown may take, ms. The notification is best effort.
pub(crate) const GOODBYE_MAX_MS: u64 = 500;

/// The most chunks of a snapshot that are sent before the receiver has confirmed them, up to 128 KiB each. That is enough for a fast
/// link, and needs little memory.
pub(crate) const SNAPSHOT_WINDOW: usize = 4;
/// Snapshot connections to one peer: those of the partitions, and one for the placement.
pub(crate) const SNAPSHOTS_PER_PEER_MAX: usize = crate::base::limits::SNAPSHOTS_SENDING_MAX + 1;
/// Snapshot connections from all peers, including those that wait for their turn.
pub(crate) const SNAPSHOTS_INCOMING_MAX: usize = 16;
/// How often each side of a snapshot sends a keep-alive message, ms.
pub(crate) const SNAPSHOT_KEEPALIVE_MS: u64 = 2_000;
/// Silence of the other side after which a snapshot is interrupted, ms: five lost keep-alive messages.
pub(crate) const SNAPSHOT_IDLE_TIMEOUT_MS: u64 = 10_000;

/// Streams that are still in their handshake; more are rejected. Each may hold one frame.
pub(crate) const HANDSHAKES_MAX: usize = 64;
/// Connections that are accepted at once. Every member has two for its lanes and a few for snapshots, and dials again
/// before its old ones are known to be dead.
pub(crate) const CONNECTIONS_MAX: usize = 8 * MEMBERS_MAX;
/// Streams of one connection: its lane, with room for old ones that are ending.
pub(crate) const STREAMS_MAX: u32 = 8;
/// The flow-control window of one stream, bytes.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 1_024 * 1_024;
/// The flow-control window of one connection, bytes: four times that of two lanes, so that a stalled stream never blocks
/// the other.
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 8 * STREAM_WINDOW_BYTES;

const _: () = assert!(MESSAGE_MAX_BYTES + FRAME_MERGE_BYTES < FRAME_MAX_BYTES);
