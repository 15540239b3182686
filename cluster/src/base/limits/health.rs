//! The thresholds at which a node counts as slow or as catching up.

use std::time::Duration;

/// How often a node probes each peer. It does not divide a second, so a stall that recurs every second cannot fall between all probes.
pub(crate) const HEALTH_PROBE_INTERVAL: Duration = Duration::from_millis(300);
/// How long a probe waits: longer than a silent link stays up. It limits the probes in flight to ten for each peer.
pub(crate) const HEALTH_PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a sample or a peer's report counts. Stalls that are further apart are separate incidents.
pub(crate) const HEALTH_WINDOW: Duration = Duration::from_secs(5);
/// The percentile by which nodes are compared. It shows recurring stalls, which the median hides, and ignores one late probe per window.
pub(crate) const SLOW_PERCENTILE: usize = 90;
/// How many times slower than the others a slow node is. Load that all nodes share stays below that.
pub(crate) const SLOW_FACTOR: u32 = 3;
/// A slow node stays slow above this lower factor, so that jitter of the others does not pass for its recovery.
pub(crate) const STILL_SLOW_FACTOR: u32 = 2;
/// How long a node must stand out: longer than a failover, or a pause that it survives.
pub(crate) const SLOW_AFTER: Duration = Duration::from_secs(10);
/// How long a slow node must be well before it leads again. Each relapse doubles it.
pub(crate) const HOLD_MIN: Duration = Duration::from_secs(60);
/// The longest hold. A node that is slow whenever it leads then harms clients for about 1% of the time.
pub(crate) const HOLD_MAX: Duration = Duration::from_secs(16 * 60);
/// After being well for this long, a node starts over with [`HOLD_MIN`].
pub(crate) const RELAPSE_WITHIN: Duration = Duration::from_secs(60 * 60);
/// A node with a replica that is further behind is catching up, ms. A busy follower is behind by a few round trips.
pub(crate) const CATCHING_UP_MS: u64 = 2_000;
/// The syncs from which their p99 is computed: ten are above it.
pub(crate) const SYNC_SAMPLES_MAX: usize = 1_000;
/// A sync that is this much older than the latest one no longer counts: Prometheus's default scrape interval.
pub(crate) const SYNC_SAMPLE_AGE: Duration = Duration::from_secs(60);
