//! Purges the logs behind their snapshots, except for the entries that other replicas still need.
//!
//! A leader knows what each member needs. A follower does not, but it may become the leader, so it keeps its log for a member that it
//! cannot reach. All groups of a node share one budget. Erasure purges a log regardless of what is retained here.

use super::{proposer::Group, replica::Replica, replica_set::ReplicaSet, transfer::matched};
use crate::base::limits::{LOG_KEEP_ENTRIES, RETURNED_MEMBER_MS};
use futures::FutureExt;
use openraft::{LogIdOptionExt, async_runtime::watch::WatchReceiver};
use rollcall_presence::PartitionId;
use std::{cmp::Reverse, collections::BTreeMap, time::Duration};
use tokio::{task::unconstrained, time::Instant};

/// What one check shows of another member of a group.
#[derive(Debug, Clone, Copy)]
enum Observation {
    /// It needs the entries from this index on.
    Needs(u64),
    /// Its position is unknown, and it may be behind.
    Absent,
    /// It is reachable, and another node replicates to it.
    Present,
}

/// What is known about another member of a group.
#[derive(Debug, Clone, Copy)]
struct MemberPosition {
    /// The first entry that it may need.
    needs: Option<u64>,
    /// When it was last absent, or first observed.
    absent_at: Instant,
}

impl MemberPosition {
    /// Returns the first entry to retain for the member, in a log that begins at `first`. `None` if it needs nothing, or a snapshot.
    fn observe(&mut self, observation: Observation, first: u64, now: Instant) -> Option<u64> {
        let has_settled = now.saturating_duration_since(self.absent_at) >= Duration::from_millis(RETURNED_MEMBER_MS);
        self.needs = match observation {
            // The maximum, because the group reports an installed snapshot a moment after its transfer has ended.
            Observation::Needs(index) => self.needs.max(Some(index)),
            Observation::Present if has_settled => None,
            Observation::Present | Observation::Absent => self.needs.or(Some(first)),
        };
        if matches!(observation, Observation::Absent) {
            self.absent_at = now;
        }
        self.needs.filter(|needs| *needs >= first)
    }
}

/// Entries that are retained for one member, and would otherwise be purged.
#[derive(Debug, Clone, Copy)]
struct Hold {
    first: u64,
    bytes: u64,
    follows_snapshot: bool,
}

/// The planned purge of one log.
struct Purge {
    group: Group,
    /// The first entry of the log.
    first: u64,
    /// The first entry that would remain without holds.
    end: u64,
    /// The largest hold comes last.
    holds: Vec<Hold>,
}

/// Releases holds until the others fit into `budget`, and returns their size. The largest go first, and those that follow a running
/// snapshot go last, since releasing one wastes the transfer.
fn fit(mut logs: Vec<&mut Vec<Hold>>, budget: u64) -> u64 {
    loop {
        let bytes = logs.iter().filter_map(|holds| holds.last()).map(|hold| hold.bytes).sum();
        if bytes <= budget {
            return bytes;
        }
        let rank = |holds: &[Hold]| holds.last().map(|hold| (!hold.follows_snapshot, hold.bytes));
        if let Some(holds) = logs.iter_mut().max_by_key(|holds| rank(holds)) {
            holds.pop();
        }
    }
}

/// Decides how far each log of this node is purged.
pub(crate) struct LogRetention {
    budget: u64,
    /// By group and Raft id.
    members: BTreeMap<(PartitionId, u64), MemberPosition>,
}

impl LogRetention {
    /// Retains at most `budget` bytes over all groups.
    pub(crate) fn new(budget: u64) -> Self {
        Self { budget, members: BTreeMap::new() }
    }

    /// Purges what is due. Returns the bytes that are retained for other replicas.
    pub(crate) fn purge(&mut self, replica_set: &ReplicaSet) -> u64 {
        let known = std::mem::take(&mut self.members);
        let replicas = replica_set.replicas();
        let mut purges: Vec<Purge> =
            replicas.iter().map(|(_, replica)| self.plan(replica_set, replica, &known)).collect();
        let retained = fit(purges.iter_mut().map(|purge| &mut purge.holds).collect(), self.budget);
        for Purge { group, first, end, holds } in purges {
            let end = holds.last().map_or(end, |hold| hold.first);
            if end > first {
                // The next check repeats the request if the group has no room for it.
                let _ = unconstrained(group.trigger().purge_log(end - 1)).now_or_never();
            }
        }
        retained
    }

    fn plan(
        &mut self,
        replica_set: &ReplicaSet,
        replica: &Replica,
        known: &BTreeMap<(PartitionId, u64), MemberPosition>,
    ) -> Purge {
        let (id, now, metrics) = (replica.id(), Instant::now(), replica.group().metrics());
        let metrics = metrics.borrow_watched();
        let (first, end) =
            (metrics.purged.next_index(), metrics.snapshot.next_index().saturating_sub(LOG_KEEP_ENTRIES));
        let mut holds = Vec::new();
        for (raft_id, member) in metrics.membership_config.nodes().filter(|(raft_id, _)| **raft_id != metrics.id) {
            let snapshot = replica_set.transfers().outgoing(id, *raft_id);
            let observation = match (&snapshot, matched(&metrics, *raft_id)) {
                (Some(snapshot), _) => Observation::Needs(snapshot.next_index),
                (None, Some(matched)) => Observation::Needs(matched + 1),
                _ if metrics.replication.is_none() && replica_set.link().reaches(&member.name, *raft_id) => {
                    Observation::Present
                }
                _ => Observation::Absent,
            };
            let mut position = *known.get(&(id, *raft_id)).unwrap_or(&MemberPosition { needs: None, absent_at: now });
            if let Some(first) = position.observe(observation, first, now).filter(|needs| *needs < end) {
                holds.push(Hold {
                    first,
                    bytes: replica.log().bytes_in(first, end),
                    follows_snapshot: snapshot.is_some(),
                });
            }
            self.members.insert((id, *raft_id), position);
            if let Some(snapshot) = snapshot.filter(|snapshot| snapshot.next_index < first) {
                snapshot.abort();
            }
        }
        holds.sort_by_key(|hold| Reverse(hold.first));
        Purge { group: replica.group().clone(), first, end, holds }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_retains_from_when_a_member_left_until_it_has_been_back_for_a_while() {
        let (start, settled) = (Instant::now(), Duration::from_millis(RETURNED_MEMBER_MS));
        let mut member = MemberPosition { needs: None, absent_at: start };
        assert_eq!(member.observe(Observation::Present, 10, start + settled), None);
        assert_eq!(member.observe(Observation::Absent, 20, start + settled * 2), Some(20));
        assert_eq!(member.observe(Observation::Present, 20, start + settled * 5 / 2), Some(20));
        assert_eq!(member.observe(Observation::Present, 20, start + settled * 3), None);
    }

    #[test]
    fn nothing_is_retained_for_a_member_that_needs_a_snapshot_until_its_transfer_begins() {
        let now = Instant::now();
        let mut member = MemberPosition { needs: None, absent_at: now };
        assert_eq!(member.observe(Observation::Absent, 20, now), Some(20));
        assert_eq!(member.observe(Observation::Absent, 50, now), None);
        assert_eq!(member.observe(Observation::Needs(70), 50, now), Some(70));
        assert_eq!(member.observe(Observation::Needs(20), 50, now), Some(70), "the install is not reported yet");
    }

    #[test]
    fn the_largest_holds_are_released_first_and_those_of_snapshots_last() {
        let hold = |bytes, follows_snapshot| Hold { first: 0, bytes, follows_snapshot };
        let retained = |budget| {
            let mut logs = [vec![hold(50, true)], vec![hold(1, false), hold(30, false)], vec![hold(10, false)], vec![]];
            fit(logs.iter_mut().collect(), budget)
        };
        assert_eq!([90, 89, 60, 50, 49].map(retained), [90, 61, 51, 50, 0]);
    }
}
