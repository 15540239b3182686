//! Chaos runs: a cluster of real processes serves a recorded load while faults come and go. After it has healed, the record is checked.
//!
//! [`run`] does all of this from a [`ChaosPlan`] and returns a [`Report`]. The plan's seed determines which faults come when
//! ([`Schedule`]), but not the exact course of the run. A fault that the host cannot inject is reported as not run.

mod cut_links;
mod delay;
mod gateway_rooms;
mod heartbeats;
mod host;
mod inject;
mod kind;
mod last_output;
mod members;
mod preload;
mod report;
mod reverted_disk;
mod run;
mod schedule;
mod store_damage;
mod stutter;

pub(crate) use host::volume::Volumes;
pub(crate) use kind::FaultKind;
pub(crate) use report::{Injected, Report};
pub(crate) use run::run;
pub(crate) use schedule::{PlannedFault, Schedule};

use std::time::Duration;

/// The setting `presence.session_ttl_ms` of a run, short enough that a pause can outlast it.
pub(crate) const TTL_MS: u64 = 10_000;

/// The size of the cluster, its load, and the faults to inject.
#[derive(Debug, Clone)]
pub(crate) struct ChaosPlan {
    /// The number of nodes, three to seven.
    pub(crate) nodes: usize,
    /// New passes start until this much time has passed. There is at least one.
    pub(crate) lasting: Duration,
    /// If set, the exact number of passes, however long they take.
    pub(crate) passes: Option<usize>,
    /// The seed of the schedule.
    pub(crate) seed: u64,
    /// The kinds of faults in each pass.
    pub(crate) kinds: Vec<FaultKind>,
    /// Whether two faults may overlap.
    pub(crate) overlap: bool,
    /// The number of users who write and have connections.
    pub(crate) writers: usize,
    /// The number of users who stay online by heartbeats.
    pub(crate) heartbeats: usize,
    /// The number of users whose memberships in groups change. There are no groups with fewer than two.
    pub(crate) group_members: usize,
    /// The number of gateways whose streams move between rooms that a webhook names.
    pub(crate) room_gateways: usize,
    /// The number of users who are created before the first fault, and verified after the last.
    pub(crate) preload: usize,
    /// The setting `limits.resident_bytes` of the first node and every second one after it.
    pub(crate) resident_bytes: Option<u64>,
    /// How long a writer waits between an answer and its next request.
    pub(crate) pace: Duration,
    /// The factor that extends all guaranteed times. 1 suits an optimised build on an idle machine.
    pub(crate) slack: u64,
}

impl Default for ChaosPlan {
    fn default() -> Self {
        Self {
            nodes: 3,
            lasting: Duration::ZERO,
            passes: None,
            seed: 1,
            kinds: vec![FaultKind::Kill],
            overlap: false,
            writers: 24,
            heartbeats: 8,
            group_members: 6,
            room_gateways: 0,
            preload: 0,
            resident_bytes: None,
            pace: Duration::from_millis(100),
            slack: 2,
        }
    }
}
