//! Finds the leader of a partition when this node knows none: queries the nodes with replicas, one after the other.
//!
//! A node without a replica knows a leader only from what other nodes report, and a node that is queried during an election knows none
//! either. Therefore all nodes with replicas get their turn, at a limited rate.
//!
//! A deposed leader that reaches no other replica never learns of its successor, and so cannot name it. A node that it fails to serve
//! queries the other replicas too.

use super::{
    peers::PeerNodes,
    to_home::{HomeCall, Target, ToHome},
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{HOME_ATTEMPT_MS, HOME_POLL_MS, SUCCESSOR_SEARCH_MS},
    },
    home::partition::HomePartition,
    requests::change_feed::ReadRevision,
    wire::error::NotLeader,
};
use parking_lot::Mutex;
use rollcall_cluster::{Role, spawn_boxed};
use rollcall_presence::{NodeName, PartitionId, Placement};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// For each partition, the node whose turn it is.
pub(crate) struct LeaderLookup(Vec<Mutex<PartitionLookup>>);

#[derive(Default)]
struct PartitionLookup {
    next: usize,
    last: Option<Instant>,
    last_search: Option<Instant>,
}

impl LeaderLookup {
    /// No node was queried yet.
    pub(crate) fn new(partitions: usize) -> Self {
        Self((0..partitions).map(|_| Mutex::default()).collect())
    }

    /// The next node to query for the leader of `partition`. `None` if another node was queried just now, or if no other node has a
    /// replica.
    pub(crate) fn next(&self, partition: PartitionId, placement: &Placement, this: &NodeName) -> Option<NodeName> {
        let mut turn = self.0.get(usize::from(partition.0))?.lock();
        let now = Instant::now();
        if turn.last.is_some_and(|last| now - last < Duration::from_millis(HOME_POLL_MS)) {
            return None;
        }
        let others: Vec<&NodeName> = placement.replicas_of(partition).filter(|node| *node != this).collect();
        let next = (*others.get(turn.next % others.len().max(1))?).clone();
        (turn.next, turn.last) = (turn.next.wrapping_add(1), Some(now));
        Some(next)
    }

    /// Replaces the leader hint in the background, if another replica confirms its lease. The hint stays until then, because most leaders
    /// that fail a request are only slow. A node with a replica learns of the successor through Raft.
    pub(crate) fn search_successor(&self, home: &Arc<HomePartition>, peers: &Arc<PeerNodes>) {
        let (partition, Role::Follower { leader: Some(known) }) = (home.id(), home.role()) else { return };
        let (mut turn, placement) = (self.0[usize::from(partition.0)].lock(), peers.placement());
        let this = &peers.this().node;
        if placement.assignment(partition).is_none_or(|replicas| replicas.voters.contains(this))
            || turn.last_search.is_some_and(|at| at.elapsed() < Duration::from_millis(SUCCESSOR_SEARCH_MS))
            || injected_bugs::is_active(InjectedBug::SuccessorNotSearched)
        {
            return;
        }
        turn.last_search = Some(Instant::now());
        for node in placement.replicas_of(partition).filter(|node| **node != known && *node != this) {
            spawn_boxed(probe(node.clone(), known.clone(), home.clone(), peers.clone()));
        }
    }
}

/// Makes `node` the hint if it confirms its lease. Or else the leader that it follows, which may be reachable only through it.
async fn probe(mut node: NodeName, known: NodeName, home: Arc<HomePartition>, peers: Arc<PeerNodes>) {
    // The shortest read that needs the lease.
    let call = HomeCall { token: None, request: ReadRevision.into() };
    let mut request = ToHome { partition: home.id(), target: Target::Home, call };
    let deadline = Duration::from_millis(HOME_ATTEMPT_MS);
    let mut reply = peers.request(&node, &request, deadline).await;
    if let Ok(Err(NotLeader { leader: Some(leader) })) = &reply
        && *leader != known
    {
        let relay = std::mem::replace(&mut node, leader.clone());
        request.target = Target::Relay(node.clone());
        reply = peers.request(&relay, &request, deadline).await;
    }
    if matches!(reply, Ok(Ok(Ok(_)))) && node != peers.this().node {
        home.group().set_leader_hint(Some(node));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::Assignment;

    #[tokio::test(start_paused = true)]
    async fn the_other_replicas_are_polled_round_robin_at_an_interval() {
        let name = |text: &str| NodeName::new(text).unwrap();
        let voters = ["n1", "n2", "n3"].map(name).into();
        let placement =
            Placement { partitions: vec![Assignment { voters, ..Assignment::default() }], ..Placement::default() };
        let lookup = LeaderLookup::new(1);
        let mut queried = Vec::new();
        for _ in 0..4 {
            let next = lookup.next(PartitionId(0), &placement, &name("n2"));
            assert_eq!(lookup.next(PartitionId(0), &placement, &name("n2")), None, "one at a time");
            queried.extend(next.map(|node| node.to_string()));
            tokio::time::advance(Duration::from_millis(HOME_POLL_MS)).await;
        }
        assert_eq!(queried, ["n1", "n3", "n1", "n3"]);
        assert_eq!(lookup.next(PartitionId(0), &Placement::default(), &name("n2")), None);
        assert_eq!(lookup.next(PartitionId(7), &placement, &name("n2")), None);
    }
}
