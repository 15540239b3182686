//! Measures how far the replicas of the partitions that this node leads are behind.
//!
//! The lag of a replica is the age of the oldest committed entry that it lacks. A new leader counts from its election.

use super::{replica_set::ReplicaSet, stats::ReplicaLag, transfer::matched};
use crate::base::group_ids::PLACEMENT;
use openraft::{LogIdOptionExt, async_runtime::watch::WatchReceiver};
use rollcall_presence::PartitionId;
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};
use tokio::time::Instant;

/// Commit times that are remembered for one replica. Beyond that every second one is dropped, which makes a long lag less precise.
const SAMPLES_MAX: usize = 128;

/// The commit indexes that a replica has not reached yet, and when each was first observed.
#[derive(Debug, Default)]
struct MissedCommits(VecDeque<(u64, Instant)>);

impl MissedCommits {
    fn lag(&mut self, matched: Option<u64>, committed: u64, now: Instant) -> Duration {
        if self.0.len() >= SAMPLES_MAX {
            self.0 = self.0.iter().copied().step_by(2).collect();
        }
        if self.0.back().is_none_or(|(index, _)| *index < committed) {
            self.0.push_back((committed, now));
        }
        self.0.retain(|(index, _)| Some(*index) > matched);
        self.0.front().map_or(Duration::ZERO, |(_, at)| now.saturating_duration_since(*at))
    }
}

/// Tracks the lag of replicas, by partition and Raft id.
#[derive(Debug, Default)]
pub(crate) struct LagTracker(BTreeMap<(PartitionId, u64), MissedCommits>);

impl LagTracker {
    /// The lag of every other replica of the partitions that this node leads. It is as precise as the interval between two calls.
    pub(crate) fn measure(&mut self, replica_set: &ReplicaSet) -> Vec<ReplicaLag> {
        let (mut known, now, mut lags) = (std::mem::take(&mut self.0), Instant::now(), Vec::new());
        for (id, replica) in replica_set.replicas().into_iter().filter(|(id, _)| *id != PLACEMENT) {
            let metrics = replica.group().metrics();
            let metrics = metrics.borrow_watched();
            let (Some(committed), Some(_)) = (metrics.local_committed, &metrics.replication) else { continue };
            for (raft_id, member) in metrics.membership_config.nodes().filter(|(raft_id, _)| **raft_id != metrics.id) {
                let matched = matched(&metrics, *raft_id);
                let mut missed = known.remove(&(id, *raft_id)).unwrap_or_default();
                // A replica whose position is unknown counts as lacking the whole log.
                let needs = matched.map_or(metrics.purged.next_index(), |matched| matched + 1);
                lags.push(ReplicaLag {
                    node: member.name.clone(),
                    behind_ms: u64::try_from(missed.lag(matched, committed.index, now).as_millis()).unwrap_or(u64::MAX),
                    entries: (committed.index + 1).saturating_sub(needs),
                    snapshot_percent: replica_set.transfers().outgoing(id, *raft_id).map(|snapshot| snapshot.percent()),
                });
                self.0.insert((id, *raft_id), missed);
            }
        }
        lags
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_the_age_of_the_oldest_missing_commit() {
        let (start, mut missed) = (Instant::now(), MissedCommits::default());
        let mut lag_s = |matched, committed, at_s| {
            missed.lag(Some(matched), committed, start + Duration::from_secs(at_s)).as_secs()
        };
        assert!((1..20).all(|at_s| lag_s(at_s * 10 - 1, at_s * 10, at_s) == 0), "always one entry behind");
        assert!((20..1_000).all(|at_s| lag_s(190, at_s * 10, at_s) == at_s - 20), "absent");
        assert_eq!(lag_s(9_985, 10_000, 1_000), 1);
        assert_eq!(lag_s(10_000, 10_000, 1_001), 0);
        assert!(missed.0.is_empty());
    }
}
