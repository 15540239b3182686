//! Paces the groups of this node: sends the heartbeats of those that it leads, and starts early elections in the others.
//!
//! One task checks all groups ten times a second, so that their heartbeats share a wake-up and a write to each link.
//!
//! Heartbeats are most of what an idle cluster costs, and a leader's lease lasts for six of them. So they are sent every 1.5 ×
//! `cluster.heartbeat_ms`: two may still be lost, and after the loss of a node the lease ends sooner.

use super::{fast_failover::campaign_if_due, quorum_loss::QuorumLoss, replica::Replica, replica_set::ReplicaSet};
use crate::base::time::ticks::aligned_interval;
use futures::FutureExt;
use std::{sync::Arc, time::Duration};
use tokio::task::unconstrained;

/// Pacing ticks per heartbeat. With two, heartbeats would be sent every `cluster.heartbeat_ms`.
const TICKS_PER_HEARTBEAT: u32 = 3;

/// The time between two heartbeats, where `heartbeat` is the configured interval.
#[must_use]
pub(crate) fn heartbeat_period(heartbeat: Duration) -> Duration {
    heartbeat / 2 * TICKS_PER_HEARTBEAT
}

/// Paces all groups while the node runs. `heartbeat` is the configured heartbeat interval, `election` the shortest election timeout. The
/// longest is twice that, and the lease of a leader.
pub(crate) async fn pace_groups(replica_set: Arc<ReplicaSet>, heartbeat: Duration, election: Duration) {
    let mut ticks = aligned_interval(heartbeat / 2);
    let mut phase = 0;
    let mut quorum_loss = QuorumLoss::new(heartbeat_period(heartbeat), election * 2);
    loop {
        ticks.tick().await;
        phase = (phase + 1) % TICKS_PER_HEARTBEAT;
        for (_, replica) in replica_set.replicas() {
            let is_beat = phase == 0 && quorum_loss.allows_heartbeat(&replica);
            // A heartbeat arrives at least every half of the shortest election timeout.
            if pace(&replica, is_beat, election * 3 / 4) {
                campaign_if_due(&replica, replica_set.link(), election * 2, heartbeat);
            }
        }
    }
}

/// Sends a heartbeat if the replica leads its group and `is_beat`. Returns whether it neither leads nor has heard from its leader
/// within `recently`.
fn pace(replica: &Replica, is_beat: bool, recently: Duration) -> bool {
    let leads = replica.is_leader();
    if leads && is_beat {
        // A group that has no room for this is busy, and its appends are as good as heartbeats. Unconstrained, because tokio's budget would
        // make a task that serves many groups wait for its next turn.
        let _ = unconstrained(replica.group().trigger().heartbeat()).now_or_never();
    }
    !leads && !replica.last_append().is_within(recently)
}
