//! Tests of the read lease when nodes have different election timeouts.

use super::*;
use crate::{
    protocol::types::{CommittedLeader, LogId, Vote},
    transport::wire::RaftLaneRequest,
};
use openraft::raft::VoteRequest;

/// An election timeout that outlasts every test, ms.
const LONG_MS: u64 = 60_000;
/// How long a read on an isolated leader is given to succeed by mistake. It needs no peer for that.
const READ_WAIT: Duration = Duration::from_millis(200);

/// Starts three nodes with these election timeouts. All vote in the group `id`, and node 1 leads it.
async fn group_with(election_ms: [u64; 3], id: PartitionId) -> TestGroup {
    let mut three = TestGroup::with_capacity(3, ELECTION_MS);
    for (n, election_ms) in (1..).zip(election_ms) {
        three.election_ms = election_ms;
        three.start_node(n).await;
    }
    three.spread_over_all(id).await
}

async fn confirms(replica: &crate::replicas::replica::Replica) -> bool {
    tokio::time::timeout(READ_WAIT, replica.confirm_leadership()).await.unwrap_or(false)
}

#[tokio::test(start_paused = true)]
async fn a_leader_with_a_longer_timeout_confirms_no_read_once_it_is_replaced() {
    for id in [P, PLACEMENT] {
        let three = group_with([LONG_MS, ELECTION_MS, ELECTION_MS], id).await;
        let replica = |n: u64| three.nodes[&n].replica_set.replica(id).unwrap();
        let holds_lease = |n| replica(n).holds_lease(replica(n).metrics().current_term);
        until("a leader has a lease", || (1..=3).any(holds_lease)).await;
        three.network.isolate(&name(1));
        until("another node leads", || replica(2).is_leader() || replica(3).is_leader()).await;
        assert!(!holds_lease(1));
        assert!(!confirms(&replica(1)).await);
        three.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn reads_take_no_round_trip_once_a_quorum_has_promised() {
    let three = group_with([LONG_MS; 3], P).await;
    let leader = &three.nodes[&1];
    wait_for_home(leader).await;
    until("the leader has a lease", || leader.partition().confirmed().is_some()).await;
    three.network.isolate(&name(1));
    leader.partition().confirm().await.unwrap();
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_restarts_with_a_shorter_timeout_keeps_its_earlier_promise() {
    let mut three = group_with([LONG_MS, LONG_MS, ELECTION_MS], P).await;
    wait_for_home(&three.nodes[&1]).await;
    three.nodes[&1].put(1, "replicated").await.unwrap();
    three.all_read(&[2, 3], 1, "replicated").await;
    // The second restart must not forget the promise either. Node 3 starts last, and has only ever promised the short time.
    for n in [2, 2, 3] {
        three.stop_node(n).await;
        three.start_node(n).await;
    }
    let votes = |n: u64| three.nodes[&n].replica_set.replica(P).unwrap().may_vote();
    until("the short promise has expired", || votes(3)).await;
    assert!(three.nodes[&2].replica_set.replica(P).unwrap().is_participating() && !votes(2));
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn only_a_transfer_by_the_current_leader_overrides_its_lease() {
    let three = group_with([LONG_MS; 3], P).await;
    let voter = &three.nodes[&3].replica_set;
    let metrics = || voter.replica(P).unwrap().metrics();
    until("the voter follows the leader", || metrics().current_leader == Some(1)).await;
    let candidate = Peer { name: name(2), raft_id: 2, generation: 1 };
    let term = metrics().current_term;
    for (term, is_transfer, is_granted) in [(term + 1, false, false), (term + 2, true, false), (term + 1, true, true)] {
        let last = LogId::new(CommittedLeader { term }, 1_000);
        let mut request = VoteRequest::new(Vote::new(term, 2), Some(last));
        request.leadership_transfer_from = is_transfer.then(|| Vote::new_committed(term - 1, 1));
        // The wire drops the leader's id.
        let bytes = RaftLaneRequest::Group(P, RaftRequest::Vote(request)).encoded();
        let Ok(RaftLaneRequest::Group(_, request)) = RaftLaneRequest::decoded(&bytes) else { panic!("{bytes:?}") };
        let response = voter.raft(&candidate, P, request).await.map(|response| response.split().1);
        let granted = matches!(response, Some(RaftResponse::Vote(vote)) if vote.vote_granted);
        assert_eq!(granted, is_granted, "term {term}, transfer: {is_transfer}");
    }
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_stored_promise_is_lowered_once_the_longer_one_has_expired() {
    let mut three = TestGroup::with_capacity(1, ELECTION_MS);
    three.start_node(1).await;
    let GroupNode { disks, writer, .. } = &three.nodes[&1];
    let shorter = Arc::new(openraft::Config { election_timeout_max: 60, ..openraft::Config::default() });
    let withheld = || vote_promise::withheld_at_start(&*disks.log, &shorter).unwrap();
    let mut lowering = Box::pin(vote_promise::lower(Arc::clone(&disks.log), Arc::clone(writer), Arc::clone(&shorter)));
    assert!(futures::poll!(&mut lowering).is_pending());
    assert_eq!(withheld(), Duration::from_millis(2 * ELECTION_MS));
    lowering.await;
    assert_eq!(withheld(), Duration::from_millis(60));
    three.stop().await;
}
