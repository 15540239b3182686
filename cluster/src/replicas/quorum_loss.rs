//! Pauses the heartbeats of a leader that has lost its quorum, so that its followers can elect another one.
//!
//! A follower gives no vote while it receives heartbeats, even from a leader that cannot commit. openraft's `quorum_loss_probe_interval`
//! pauses as soon as the lease expires, which turns a second of late responses on saturated nodes into an election. Here the leader keeps
//! sending first. It counts heartbeats instead of time, so that a stall of the whole machine does not count.

use super::replica::Replica;
use crate::{
    base::{group_ids::name_of, limits::QUORUM_LOSS_PHASE_LEASES},
    protocol::types::TypeConfig,
};
use openraft::{async_runtime::watch::WatchReceiver, type_config::alias::InstantOf};
use rollcall_presence::PartitionId;
use std::{collections::BTreeMap, time::Duration};

/// The last acknowledgment of a leader by a quorum.
#[derive(Default)]
struct LastAck {
    /// `None` until the first one.
    at: Option<InstantOf<TypeConfig>>,
    /// Heartbeat periods since then.
    periods: u128,
}

/// Tracks how long each group that this node leads has been without a quorum.
pub(super) struct QuorumLoss {
    periods_per_lease: u128,
    groups: BTreeMap<PartitionId, LastAck>,
}

impl QuorumLoss {
    /// For leaders that send a heartbeat every `period`.
    pub(super) fn new(period: Duration, lease: Duration) -> Self {
        Self { periods_per_lease: lease.as_nanos().div_ceil(period.as_nanos()), groups: BTreeMap::new() }
    }

    /// Whether `replica` leads its group, and is not in a pause. Call this once per heartbeat period.
    pub(super) fn allows_heartbeat(&mut self, replica: &Replica) -> bool {
        if !replica.is_leader() {
            self.groups.remove(&replica.id());
            return false;
        }
        let (acked_at, is_only_voter) = {
            let metrics = replica.group().metrics();
            let metrics = metrics.borrow_watched();
            (metrics.last_quorum_acked.as_deref().copied(), metrics.membership_config.voter_ids().eq([metrics.id]))
        };
        let last = self.groups.entry(replica.id()).or_default();
        if is_only_voter || last.at != acked_at {
            *last = LastAck { at: acked_at, periods: 0 };
        }
        last.periods += 1;
        if last.periods == self.periods_per_lease + 1 {
            tracing::info!(
                group = name_of(replica.id()),
                "no quorum has responded to this leader's heartbeats in time"
            );
        }
        (last.periods / (self.periods_per_lease * u128::from(QUORUM_LOSS_PHASE_LEASES))).is_multiple_of(2)
    }
}
