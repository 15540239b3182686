//! Tests of a replica that returns to a group on a node that had dropped it.

use super::*;
use crate::raft::{
    types::{Membership, RaftEntry, Vote},
    wire::StoredLogId,
};
use openraft::{
    EntryPayload,
    entry::RaftEntry as _,
    raft::{AppendEntriesRequest, AppendEntriesResponse},
};
use std::collections::BTreeSet;

/// The number of elections for which the tests wait to see that nothing happens.
const ELECTIONS: u32 = 5;
/// The longest wait before an election in these tests.
const ELECTION: Duration = Duration::from_millis(400);

/// The first entry of a group that node `n` bootstrapped. By this entry `n` is the only voter.
fn founding(n: u64) -> RaftEntry {
    let members = BTreeMap::from([(n, GroupMember { name: name(n) })]);
    let membership = Membership::new(vec![BTreeSet::from([n])], members).unwrap();
    RaftEntry::new(StoredLogId { term: 0, index: 0 }.into(), EntryPayload::Membership(membership))
}

/// Starts three nodes. Node 1 is the only voter of the group. Node 2 had bootstrapped the group and dropped its replica. It is back now,
/// and has received only the beginning of the log.
async fn with_one_that_came_back() -> Three {
    let three = Three::start().await;
    let (first, second) = (&three.nodes[&1], &three.nodes[&2]);
    // Node 2 bootstraps the group and hands it to node 1, which continues alone.
    second.hosting.found(P).await.unwrap();
    home(second).await;
    first.hosting.open(P).await.unwrap();
    second.learner(P, 1).await;
    until("a learner catches up", || is_caught_up(&second.group(), 1)).await;
    second.voters(P, &[1, 2]).await;
    until("node 1 takes part", || first.hosting.replica(P).unwrap().takes_part()).await;
    transfer(&second.group(), 1).await.unwrap();
    home(first).await;
    first.voters(P, &[1]).await;
    until("nobody sends to it", || metrics(&first.group()).replication.is_some_and(|known| !known.contains_key(&2)))
        .await;
    second.hosting.drop_replica(P).await.unwrap();
    first.put(1, "since").await.unwrap();

    second.hosting.open(P).await.unwrap();
    let now = metrics(&first.group());
    let vote = Vote::new_committed(now.current_term, 1);
    let append =
        AppendEntriesRequest { vote, prev_log_id: None, entries: vec![founding(2)], leader_commit: now.last_applied };
    let peer = Peer { name: name(1), raft_id: 1, generation: 1 };
    assert!(second.hosting.raft(&peer, P, RaftRequest::Append(append)).await.is_some(), "it takes the beginning");
    three
}

/// Checks that node 2 neither leads nor takes part for the time of several elections.
async fn stays_behind(three: &Three) {
    let second = &three.nodes[&2];
    let leads =
        second.group().wait(Some(ELECTION * ELECTIONS)).metrics(|m| m.current_leader == Some(2), "it leads").await;
    assert!(leads.is_err(), "it leads without what was committed");
    assert!(!second.hosting.replica(P).unwrap().takes_part());
}

/// Sends node 2 the rest of the log. It must take part then, and be able to lead.
async fn takes_part_with_the_rest(three: &Three) {
    let (first, second) = (&three.nodes[&1], &three.nodes[&2]);
    first.learner(P, 2).await;
    until("rebuilt", || is_caught_up(&first.group(), 2)).await;
    first.voters(P, &[1, 2]).await;
    until("node 2 takes part", || second.hosting.replica(P).unwrap().takes_part()).await;
    transfer(&first.group(), 2).await.unwrap();
    home(second).await;
    three.all_read(&[1, 2], 1, "since").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_once_voted_alone_does_not_lead_by_the_old_beginning_of_the_log() {
    let three = with_one_that_came_back().await;
    stays_behind(&three).await;
    takes_part_with_the_rest(&three).await;
    three.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nor_does_it_when_it_is_started_again_half_way() {
    let mut three = with_one_that_came_back().await;
    three.end(2).await;
    three.begin(2).await;
    stays_behind(&three).await;
    takes_part_with_the_rest(&three).await;
    // The end of a probation survives a restart. Both nodes are needed for a leader here.
    three.end(1).await;
    three.end(2).await;
    three.begin(1).await;
    three.begin(2).await;
    three.home_among(&[1, 2]).await;
    three.stop().await;
}

/// A start that ends right after it has written the node's identity.
async fn start_in_vain(path: &Path, n: u64) {
    let expected = Expected { node: name(n), partitions: 2 };
    let sled = |path: &Path| SledDisk::open(path, 1 << 22).map(|disk| Arc::new(disk) as Arc<dyn Disk>);
    let OpenedDir { lock, disk, watermark, position, identity, .. } =
        opening::open(path, Box::new(sled), Some(&expected)).unwrap();
    let writer = Writer::start(Arc::clone(&disk), watermark, position, Arc::new(|reason| panic!("{reason}"))).unwrap();
    let mut identity = identity.unwrap();
    identity.generation += 1;
    let (done, wait) = promise();
    writer.queue().log(LogWork::Describe(key::IDENTITY.to_vec(), identity.sealed(), done));
    wait.await.unwrap();
    writer.stop();
    disk.close();
    drop(lock);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nor_does_it_after_a_start_that_broke_off() {
    let mut three = with_one_that_came_back().await;
    three.end(2).await;
    start_in_vain(&three.dirs[1].path().join("data"), 2).await;
    three.begin(2).await;
    stays_behind(&three).await;
    takes_part_with_the_rest(&three).await;
    three.stop().await;
}

/// Whether node 2 accepts `leader` as the leader in `term`.
async fn follows(three: &Three, leader: u64, term: u64) -> bool {
    let vote = Vote::new_committed(term, leader);
    let append = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    let peer = Peer { name: name(leader), raft_id: leader, generation: 1 };
    match three.nodes[&2].hosting.raft(&peer, P, RaftRequest::Append(append)).await {
        Some(RaftResponse::Append(answer)) => !matches!(answer, AppendEntriesResponse::HigherVote(_)),
        _ => panic!("no answer"),
    }
}

/// A leader that was cut off with the old members may still assume that it leads them. It must not commit with a replica that has forgotten
/// its log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_comes_back_does_not_follow_a_leader_that_it_had_given_up() {
    let mut three = Three::start().await;
    three.nodes[&2].hosting.open(P).await.unwrap();
    assert!(follows(&three, 3, 4).await && follows(&three, 1, 5).await);

    three.nodes[&2].hosting.drop_replica(P).await.unwrap();
    three.nodes[&2].hosting.open(P).await.unwrap();
    assert!(!follows(&three, 3, 4).await, "in the same process");

    three.nodes[&2].hosting.drop_replica(P).await.unwrap();
    three.end(2).await;
    three.begin(2).await;
    assert!(three.nodes[&2].hosting.held().is_empty(), "a vote is no replica");
    three.nodes[&2].hosting.open(P).await.unwrap();
    assert!(!follows(&three, 3, 4).await, "after a start");
    assert!(follows(&three, 1, 5).await);
    three.stop().await;
}

/// A leader reads under a lease that its members have confirmed. A member that forgot that in a restart must not help another node to
/// lead.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_starts_again_votes_for_nobody_while_its_leader_may_still_read_by_its_word() {
    let mut three = Three::spread(P).await;
    three.end(2).await;
    let began = Instant::now();
    three.begin(2).await;
    let peer = Peer { name: name(3), raft_id: 3, generation: 1 };
    let may_vote = async {
        loop {
            let request = openraft::raft::VoteRequest::new(Vote::new(9, 3), None);
            if three.nodes[&2].hosting.raft(&peer, P, RaftRequest::PreVote(request)).await.is_some() {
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
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_votes_alone_waits_for_nobody_when_it_starts_again() {
    let mut three = Three::start().await;
    three.nodes[&1].hosting.found(P).await.unwrap();
    home(&three.nodes[&1]).await;
    for _ in 0..5 {
        three.end(1).await;
        three.begin(1).await;
        assert!(three.nodes[&1].hosting.replica(P).unwrap().votes(), "it is bound to nobody");
        home(&three.nodes[&1]).await;
    }
    three.stop().await;
}
