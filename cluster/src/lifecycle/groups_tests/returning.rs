//! Tests of a replica that returns to a group on a node that had dropped it.

use super::*;
use crate::protocol::{
    types::{Membership, RaftEntry, Vote},
    wire::StoredLogId,
};
use openraft::{EntryPayload, entry::RaftEntry as _, raft::AppendEntriesRequest};
use std::collections::BTreeSet;

/// The number of elections for which the tests wait to see that nothing happens.
const ELECTIONS: u32 = 5;
/// The longest wait before an election in these tests.
const ELECTION: Duration = Duration::from_millis(400);

/// The first entry of a group that node `n` bootstrapped. By this entry `n` is the only voter.
fn bootstrap_entry(n: u64) -> RaftEntry {
    let members = BTreeMap::from([(n, GroupMember { name: name(n) })]);
    let membership = Membership::new(vec![BTreeSet::from([n])], members).unwrap();
    RaftEntry::new(StoredLogId { term: 0, index: 0 }.into(), EntryPayload::Membership(membership))
}

/// Starts three nodes. Node 1 is the only voter of the group. Node 2 had bootstrapped the group and dropped its replica. It is back now,
/// and has received only the beginning of the log.
async fn with_returning_replica() -> TestGroup {
    let three = TestGroup::start().await;
    let (first, second) = (&three.nodes[&1], &three.nodes[&2]);
    // Node 2 bootstraps the group and hands it to node 1, which continues alone.
    second.replica_set.bootstrap(P).await.unwrap();
    wait_for_home(second).await;
    first.replica_set.open(P).await.unwrap();
    second.learner(P, 1).await;
    until("a learner catches up", || is_caught_up(&second.group(), 1)).await;
    second.voters(P, &[1, 2]).await;
    until("node 1 takes part", || first.replica_set.replica(P).unwrap().is_participating()).await;
    transfer(&second.group(), 1).await.unwrap();
    wait_for_home(first).await;
    first.voters(P, &[1]).await;
    until("nobody sends to it", || metrics(&first.group()).replication.is_some_and(|known| !known.contains_key(&2)))
        .await;
    second.replica_set.drop_replica(P).await.unwrap();
    first.put(1, "since").await.unwrap();

    second.replica_set.open(P).await.unwrap();
    let now = metrics(&first.group());
    let vote = Vote::new_committed(now.current_term, 1);
    let append = AppendEntriesRequest {
        vote,
        prev_log_id: None,
        entries: vec![bootstrap_entry(2)],
        leader_commit: now.last_applied,
    };
    let peer = Peer { name: name(1), raft_id: 1, generation: 1 };
    assert!(second.replica_set.raft(&peer, P, RaftRequest::Append(append)).await.is_some(), "it takes the beginning");
    three
}

/// Checks that node 2 neither leads nor takes part for the time of several elections.
async fn stays_behind(three: &TestGroup) {
    let second = &three.nodes[&2];
    let leads =
        second.group().wait(Some(ELECTION * ELECTIONS)).metrics(|m| m.current_leader == Some(2), "it leads").await;
    assert!(leads.is_err(), "it leads without what was committed");
    assert!(!second.replica_set.replica(P).unwrap().is_participating());
}

/// Sends node 2 the rest of the log. It must take part then, and be able to lead.
async fn takes_part_with_the_rest(three: &TestGroup) {
    let (first, second) = (&three.nodes[&1], &three.nodes[&2]);
    first.learner(P, 2).await;
    until("rebuilt", || is_caught_up(&first.group(), 2)).await;
    first.voters(P, &[1, 2]).await;
    until("node 2 takes part", || second.replica_set.replica(P).unwrap().is_participating()).await;
    transfer(&first.group(), 2).await.unwrap();
    wait_for_home(second).await;
    three.all_read(&[1, 2], 1, "since").await;
}

#[tokio::test(start_paused = true)]
async fn a_former_sole_voter_with_only_a_log_prefix_does_not_become_leader() {
    let three = with_returning_replica().await;
    stays_behind(&three).await;
    takes_part_with_the_rest(&three).await;
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_former_sole_voter_does_not_become_leader_after_a_restart_during_catch_up() {
    let mut three = with_returning_replica().await;
    three.stop_node(2).await;
    three.start_node(2).await;
    stays_behind(&three).await;
    takes_part_with_the_rest(&three).await;
    // The end of a probation survives a restart. Both nodes are needed for a leader here.
    three.stop_node(1).await;
    three.stop_node(2).await;
    three.start_node(1).await;
    three.start_node(2).await;
    three.home_among(&[1, 2]).await;
    three.stop().await;
}

/// A start that ends right after it has written the node's identity.
async fn start_and_abort(path: &Path, n: u64) {
    let expected = ExpectedNode { node: name(n), partitions: 2, protocol_version: PROTOCOL_VERSION };
    let OpenedDir { lock, disks, watermark, position, identity, .. } =
        data_dir::open(path, Engines::new(1 << 22), Some(&expected)).unwrap();
    let writer =
        Writer::start_paced(disks.clone(), watermark, position, Arc::new(|reason| panic!("{reason}")), disk_pace());
    let mut identity = identity.unwrap();
    identity.generation += 1;
    let (done, wait) = completion();
    writer.queue().log(LogWork::PutMetadata(key::IDENTITY.to_vec(), identity.sealed(), done));
    wait.await.unwrap();
    close_store(&writer, &disks).await;
    drop(lock);
}

#[tokio::test(start_paused = true)]
async fn a_former_sole_voter_does_not_become_leader_after_an_aborted_start() {
    let mut three = with_returning_replica().await;
    three.stop_node(2).await;
    start_and_abort(&three.dirs[1].path().join("data"), 2).await;
    three.start_node(2).await;
    stays_behind(&three).await;
    takes_part_with_the_rest(&three).await;
    three.stop().await;
}

/// Whether node 2 accepts `leader` as the leader in `term`.
async fn follows(three: &TestGroup, leader: u64, term: u64) -> bool {
    let vote = Vote::new_committed(term, leader);
    let append = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    let peer = Peer { name: name(leader), raft_id: leader, generation: 1 };
    match three.nodes[&2].replica_set.raft(&peer, P, RaftRequest::Append(append)).await {
        Some(RaftResponse::Append(response)) => !matches!(response, crate::AppendResponse::HigherVote(_)),
        Some(RaftResponse::Promised { .. }) => true,
        _ => panic!("no answer"),
    }
}

/// A leader that was cut off with the old members may still assume that it leads them. It must not commit with a replica that has forgotten
/// its log.
#[tokio::test(start_paused = true)]
async fn a_recreated_replica_does_not_follow_a_leader_of_an_earlier_term() {
    let mut three = TestGroup::start().await;
    three.nodes[&2].replica_set.open(P).await.unwrap();
    assert!(follows(&three, 3, 4).await && follows(&three, 1, 5).await);

    three.nodes[&2].replica_set.drop_replica(P).await.unwrap();
    three.nodes[&2].replica_set.open(P).await.unwrap();
    assert!(!follows(&three, 3, 4).await, "in the same process");

    three.nodes[&2].replica_set.drop_replica(P).await.unwrap();
    three.stop_node(2).await;
    three.start_node(2).await;
    assert!(three.nodes[&2].replica_set.held().is_empty(), "a vote is no replica");
    three.nodes[&2].replica_set.open(P).await.unwrap();
    assert!(!follows(&three, 3, 4).await, "after a start");
    assert!(follows(&three, 1, 5).await);
    three.stop().await;
}

/// A leader reads under a lease that its members have confirmed. A member that forgot that in a restart must not help another node to
/// lead.
#[tokio::test(start_paused = true)]
async fn a_restarted_voter_grants_no_vote_while_its_leaders_read_lease_may_be_valid() {
    let mut three = TestGroup::spread(P).await;
    three.stop_node(2).await;
    let began = Instant::now();
    three.start_node(2).await;
    let peer = Peer { name: name(3), raft_id: 3, generation: 1 };
    let may_vote = async {
        loop {
            let request = openraft::raft::VoteRequest::new(Vote::new(9, 3), None);
            if three.nodes[&2].replica_set.raft(&peer, P, RaftRequest::PreVote(request)).await.is_some() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(DEADLINE, may_vote).await.expect("it votes again");
    assert!(began.elapsed() >= ELECTION, "the longest election is the lease");
    three.stop().await;
}

/// No other node can have a lease from it, so a node that is alone is the home at once after a restart.
#[tokio::test(start_paused = true)]
async fn a_sole_voter_may_vote_immediately_after_a_restart() {
    let mut three = TestGroup::start().await;
    three.nodes[&1].replica_set.bootstrap(P).await.unwrap();
    wait_for_home(&three.nodes[&1]).await;
    for _ in 0..5 {
        three.stop_node(1).await;
        three.start_node(1).await;
        assert!(three.nodes[&1].replica_set.replica(P).unwrap().may_vote(), "it is bound to nobody");
        wait_for_home(&three.nodes[&1]).await;
    }
    three.stop().await;
}
