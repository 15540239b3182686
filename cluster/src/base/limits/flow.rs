//! Limits of the data that is in flight to a peer.

use std::time::Duration;

/// The limits of one congestion window.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WindowLimits {
    /// Its smallest size.
    pub(crate) min_bytes: usize,
    /// Its size before anything is known about the link.
    pub(crate) initial_bytes: usize,
    /// The queueing delay that it may cause.
    pub(crate) delay: Duration,
}

/// For new entries. Clients wait for them, so the window limits them only when heartbeats are about to time out.
pub(crate) const LIVE_WINDOW: WindowLimits =
    WindowLimits { min_bytes: 128 * 1_024, initial_bytes: 1_024 * 1_024, delay: Duration::from_millis(250) };
/// For the entries that a follower has missed. The minimum takes 66 ms at 2 Mbit/s, and the delay exceeds the jitter of a busy node.
pub(crate) const BACKLOG_WINDOW: WindowLimits =
    WindowLimits { min_bytes: 16 * 1_024, initial_bytes: 16 * 1_024, delay: Duration::from_millis(100) };
/// For one snapshot. The minimum is the smallest chunk.
pub(crate) const CHUNK_WINDOW: WindowLimits =
    WindowLimits { min_bytes: 32 * 1_024, initial_bytes: 32 * 1_024, delay: Duration::from_millis(100) };
/// The largest window, bytes: a quarter of the Raft lane's queue.
pub(crate) const WINDOW_MAX_BYTES: usize = 4 * 1_024 * 1_024;
/// The most appends that a window is divided into. Four keep the link busy while the peer syncs one.
pub(crate) const WINDOW_SHARES: usize = 4;
/// How long a window trusts its measurements. A new one leaves the link idle for two round trips.
pub(crate) const WINDOW_MEASUREMENT_TTL: Duration = Duration::from_secs(5);

/// An append of at most this many bytes needs no room in a window. It fits into one packet, and a group has one in flight.
pub(crate) const SMALL_APPEND_BYTES: usize = 1_024;
/// An append of more than this many bytes is worth a round trip to find out whether the follower needs it.
pub(crate) const PROBED_APPEND_BYTES: usize = 8 * 1_024;
/// The parts of such an append that are probed concurrently. At most one part is sent in vain.
pub(crate) const PROBED_PARTS: usize = 16;
/// How often an append that awaits its response checks that the link still exists, ms.
pub(crate) const APPEND_CHECK_MS: u64 = 600;
/// How long it waits on a link that stays up, ms: enough for the largest entry at 150 kbit/s.
pub(crate) const APPEND_MAX_MS: u64 = 60_000;
/// How long a follower that catches up holds an append while it applies earlier ones, ms. Rejecting it wastes the transfer.
pub(crate) const APPLY_WAIT_MS: u64 = 3_000;
