//! The leader's side of the read lease: what the voters have promised, and whether a leadership transfer has voided it.
//!
//! A voter that accepts an append promises to withhold its vote for some time. No other leader can be elected while the promises of a
//! quorum hold, so the leader may read without a round trip. Each promise is timed from when the append was sent.

use crate::base::{
    injected::{self, InjectedClusterBug},
    limits::LEASE_PERCENT,
    time::clock_jumps::{ClockJumps, ClockReading},
};
use parking_lot::RwLock;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// A voter's promise to withhold its vote.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VotePromise {
    /// The term of the append that it accepted.
    pub(crate) term: u64,
    /// When the append was sent.
    pub(crate) sent: ClockReading,
    /// How long the vote is withheld, ms.
    pub(crate) withheld_ms: u64,
}

/// This node's lease in one group.
pub(crate) struct ReadLease {
    raft_id: u64,
    /// How long this node withholds its own vote, ms.
    own_promise_ms: u64,
    clock_jumps: Arc<ClockJumps>,
    /// The last term in which this node began a leadership transfer.
    transfer_term: AtomicU64,
    /// The latest promise of each member, by Raft id. Expired ones are dropped when a member is added.
    promises: RwLock<BTreeMap<u64, VotePromise>>,
}

impl ReadLease {
    /// The lease of the node `raft_id`, without any promises yet.
    pub(crate) fn new(raft_id: u64, own_promise_ms: u64, clock_jumps: Arc<ClockJumps>) -> Self {
        Self { raft_id, own_promise_ms, clock_jumps, transfer_term: AtomicU64::new(0), promises: RwLock::default() }
    }

    /// Records a leadership transfer in `term`. Call this before notifying another node: a transfer releases voters from their promises.
    pub(crate) fn record_transfer(&self, term: u64) {
        self.transfer_term.fetch_max(term, Ordering::SeqCst);
    }

    /// Records a promise of `voter`. Responses may arrive out of order.
    pub(crate) fn record(&self, voter: u64, promise: VotePromise) {
        let mut promises = self.promises.write();
        match promises.get_mut(&voter) {
            Some(known) if (known.term, known.sent) > (promise.term, promise.sent) => {}
            Some(known) => *known = promise,
            None => {
                promises.retain(|_, known| promise.sent.is_within(known.sent, known.withheld_ms));
                promises.insert(voter, promise);
            }
        }
    }

    /// The clock that times promises.
    pub(crate) fn now(&self) -> ClockReading {
        self.clock_jumps.now()
    }

    /// How long this node withholds its own vote, ms.
    pub(crate) fn own_promise_ms(&self) -> u64 {
        self.own_promise_ms
    }

    /// Whether the lease of `term` is valid. `voter_sets` has two sets during a membership change, and each needs a quorum.
    ///
    /// The leader must vote in every set, because a single voter elects itself without waiting. The caller checks that this node has not
    /// voted in a later term.
    pub(crate) fn has_lease(&self, term: u64, voter_sets: &[BTreeSet<u64>]) -> bool {
        let (promises, now) = (self.promises.read(), self.now());
        let has_quorum = |voters: &BTreeSet<u64>| {
            let given = || voters.iter().filter_map(|voter| promises.get(voter)).filter(|given| given.term == term);
            let smallest_ms = match injected::is_active(InjectedClusterBug::LeaseByOwnTimeout) {
                true => self.own_promise_ms,
                false => given().map(|given| given.withheld_ms).fold(self.own_promise_ms, u64::min),
            };
            let lease_ms = smallest_ms * LEASE_PERCENT / 100;
            let promised = 1 + given().filter(|given| now.is_within(given.sent, lease_ms)).count();
            voters.contains(&self.raft_id) && promised * 2 > voters.len()
        };
        !voter_sets.is_empty() && voter_sets.iter().all(has_quorum) && self.transfer_term.load(Ordering::SeqCst) < term
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::{Instant, advance};

    const TERM: u64 = 4;

    /// Node 1, which promises 6 s itself.
    fn leader() -> ReadLease {
        ReadLease::new(1, 6_000, ClockJumps::new(Vec::new(), None))
    }

    fn promise(leader: &ReadLease, voter: u64, withheld_ms: u64) {
        leader.record(voter, VotePromise { term: TERM, sent: leader.now(), withheld_ms });
    }

    fn has_lease(leader: &ReadLease, sets: &[&[u64]]) -> bool {
        let sets: Vec<BTreeSet<u64>> = sets.iter().map(|voters| voters.iter().copied().collect()).collect();
        leader.has_lease(TERM, &sets)
    }

    #[tokio::test(start_paused = true)]
    async fn the_lease_is_90_percent_of_the_smallest_promise() {
        for (promised_ms, lease_ms) in [([1_200, 6_000], 1_080), ([9_000, 9_000], 5_400)] {
            let leader = leader();
            promise(&leader, 2, promised_ms[0]);
            promise(&leader, 3, promised_ms[1]);
            advance(Duration::from_millis(lease_ms - 1)).await;
            assert!(has_lease(&leader, &[&[1, 2, 3]]));
            advance(Duration::from_millis(1)).await;
            assert!(!has_lease(&leader, &[&[1, 2, 3]]));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn every_voter_set_needs_a_quorum_that_includes_the_leader() {
        let leader = leader();
        assert!(has_lease(&leader, &[&[1]]));
        assert!(!has_lease(&leader, &[&[1, 2, 3]]) && !has_lease(&leader, &[]));
        promise(&leader, 2, 1_200);
        promise(&leader, 9, 1_200);
        assert!(has_lease(&leader, &[&[1, 2, 3]]));
        assert!(!has_lease(&leader, &[&[1, 2, 3, 4]]), "half is no quorum, and 9 is a learner");
        assert!(!has_lease(&leader, &[&[1, 2, 3], &[1, 3, 4]]));
        assert!(!has_lease(&leader, &[&[1, 2, 3], &[2]]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_promise_counts_only_in_its_term_and_until_a_transfer() {
        let leader = leader();
        let earlier = VotePromise { term: TERM - 1, sent: leader.now(), withheld_ms: 1_200 };
        leader.record(2, earlier);
        assert!(!has_lease(&leader, &[&[1, 2, 3]]));
        promise(&leader, 2, 1_200);
        leader.record(2, earlier);
        assert!(has_lease(&leader, &[&[1, 2, 3]]), "a late response replaces no newer one");
        leader.record_transfer(TERM);
        promise(&leader, 2, 1_200);
        assert!(!has_lease(&leader, &[&[1, 2, 3]]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_jump_voids_the_promises_of_earlier_appends() {
        let (jump_ms, started) = (Arc::new(AtomicU64::new(0)), Instant::now());
        let jumped_ms = Arc::clone(&jump_ms);
        let wall_clock = move || started.elapsed().as_secs() * 1_000 + jumped_ms.load(Ordering::SeqCst);
        let leader = ReadLease::new(1, 6_000, ClockJumps::new(vec![Arc::new(wall_clock)], None));
        promise(&leader, 2, 1_200);
        let in_flight = VotePromise { term: TERM, sent: leader.now(), withheld_ms: 1_200 };
        jump_ms.store(60_000, Ordering::SeqCst);
        leader.record(3, in_flight);
        assert!(!has_lease(&leader, &[&[1, 2, 3]]));
        promise(&leader, 3, 1_200);
        assert!(has_lease(&leader, &[&[1, 2, 3]]));
    }
}
