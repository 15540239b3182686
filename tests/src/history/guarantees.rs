//! The settings and time limits that a run is checked against. Limits that no setting defines are constants here.

use super::Micros;
use serde::{Deserialize, Serialize};

/// The settings and time limits of one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Guarantees {
    /// The names of the nodes.
    pub nodes: Vec<String>,
    /// The setting `presence.session_ttl_ms` in microseconds.
    pub ttl_us: Micros,
    /// The setting `presence.grace_ms` in microseconds.
    pub grace_us: Micros,
    /// The time from the loss of a node until all users it served can write again.
    pub failover_us: Micros,
    /// How long a home takes to end all sessions of a dead node. It ends them in batches.
    pub batch_us: Micros,
    /// How long a cut-off home may answer reads as current. This is its lease, which equals the longest election timeout.
    pub lease_us: Micros,
    /// How long after the end of that lease watchers may still see presences without a stale mark. A node notices that it has lost the
    /// majority after 2 s, and gives up a lost home after another 2 s.
    pub stale_us: Micros,
    /// The time from an acknowledgement until friends receive the change, if there is no fault.
    pub delivery_us: Micros,
    /// The time from the end of a fault to the first acknowledged write.
    pub heal_us: Micros,
    /// The time from the end of a fault until all links of a node are restored. The longest pause between connection attempts is 1 s, and a
    /// lost handshake packet is sent again after up to 3 s.
    pub relink_us: Micros,
    /// How many writes must be acknowledged before the first fault. A fault without load proves nothing.
    pub load_min: usize,
    /// The kinds of faults that must have happened.
    pub required_faults: Vec<String>,
    /// How many more bytes of memory a node may use afterwards, since allocators keep some.
    pub rss_slack_bytes: u64,
    /// How many more file descriptors a node may have afterwards.
    pub fds_slack: u64,
    /// How many more actors a node may have afterwards.
    pub actors_slack: u64,
}

impl Default for Guarantees {
    fn default() -> Self {
        Self {
            nodes: Vec::new(),
            ttl_us: 90_000_000,
            grace_us: 15_000_000,
            failover_us: 5_000_000,
            batch_us: 5_000_000,
            lease_us: 2_000_000,
            stale_us: 4_000_000,
            delivery_us: 5_000_000,
            heal_us: 10_000_000,
            relink_us: 5_000_000,
            load_min: 50,
            required_faults: Vec::new(),
            rss_slack_bytes: 64 << 20,
            fds_slack: 16,
            actors_slack: 16,
        }
    }
}

impl Guarantees {
    /// How long after the last sign of life a dead user may be shown online: two TTLs or graces, a failover, and the batches that end
    /// sessions.
    #[must_use]
    pub fn death_us(&self) -> Micros {
        2 * self.ttl_us.max(self.grace_us) + self.failover_us + self.batch_us
    }

    /// The same from the end of a time without a majority: grace periods continue four periods after the cluster has recovered.
    #[must_use]
    pub fn death_after_outage_us(&self) -> Micros {
        self.death_us().max(self.heal_us + 5 * self.grace_us + self.batch_us)
    }
}
