//! Tests of replicas that are dropped, are rebuilt from nothing, or lag too far behind for the log.

use super::*;
use crate::state::stream::ChunkSource;
use futures::future::BoxFuture;

/// Drops the replica on node `n` as the control plane does: after the group has removed it.
async fn remove_replica(three: &TestGroup, n: u64, rest: &[u64]) {
    three.nodes[&1].voters(P, rest).await;
    let group = three.nodes[&1].group();
    until("nobody sends to it", || metrics(&group).replication.is_some_and(|known| !known.contains_key(&n))).await;
    three.nodes[&n].replica_set.drop_replica(P).await.unwrap();
}

/// The number of rows of the partition on a node's disk.
fn rows(node: &GroupNode) -> usize {
    key::replica_ranges(P).iter().map(|(from, to)| node.disks.of_range(from).scan(from, to).count()).sum()
}

#[tokio::test(start_paused = true)]
async fn a_dropped_replica_leaves_no_data_and_is_rebuilt_from_scratch() {
    let mut three = TestGroup::spread(P).await;
    wait_for_home(&three.nodes[&1]).await;
    for user in 0..10 {
        three.nodes[&1].put(user, "one").await.unwrap();
    }
    three.all_read(&[3], 9, "one").await;
    let role = three.nodes[&3].partition().role();
    remove_replica(&three, 3, &[1, 2]).await;
    assert_eq!(rows(&three.nodes[&3]), 0);
    assert!(!three.nodes[&3].partition().is_hosted() && three.nodes[&3].replica_set.held().is_empty());
    three.nodes[&3].replica_set.drop_replica(P).await.unwrap();
    // The next start finds nothing of it either.
    three.stop_node(3).await;
    three.start_node(3).await;
    assert!(three.nodes[&3].replica_set.held().is_empty());
    drop(role);

    let role = three.nodes[&3].partition().role();
    three.nodes[&3].replica_set.open(P).await.unwrap();
    three.nodes[&1].put(1, "two").await.unwrap();
    three.nodes[&1].learner(P, 3).await;
    let group = three.nodes[&1].group();
    until("rebuilt", || is_caught_up(&group, 3)).await;
    three.nodes[&1].voters(P, &[1, 2, 3]).await;
    three.all_read(&[3], 1, "two").await;
    three.all_read(&[3], 9, "one").await;
    assert_eq!(*role.borrow(), Role::Follower { leader: Some(name(1)) }, "the receiver outlives the replica");
    three.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_replica_dropped_and_reopened_in_the_same_process_is_rebuilt() {
    let three = TestGroup::spread(P).await;
    wait_for_home(&three.nodes[&1]).await;
    for round in 0..3 {
        let text = format!("round {round}");
        three.nodes[&1].put(1, &text).await.unwrap();
        remove_replica(&three, 2, &[1, 3]).await;
        three.nodes[&2].replica_set.open(P).await.unwrap();
        three.nodes[&1].learner(P, 2).await;
        let group = three.nodes[&1].group();
        until("rebuilt", || is_caught_up(&group, 2)).await;
        three.nodes[&1].voters(P, &[1, 2, 3]).await;
        three.all_read(&[1, 2, 3], 1, &text).await;
    }
    three.stop().await;
}

/// Without the purge the follower would get the log instead of a snapshot.
#[tokio::test(start_paused = true)]
async fn an_empty_replica_and_one_that_fell_behind_the_log_get_a_snapshot() {
    let mut three = TestGroup::spread(P).await;
    wait_for_home(&three.nodes[&1]).await;
    three.stop_node(3).await;
    for user in 0..200 {
        three.nodes[&1].put(user, "long ago").await.unwrap();
    }
    let group = three.nodes[&1].group();
    group.trigger().snapshot().await.unwrap();
    until("a snapshot", || metrics(&group).snapshot.is_some_and(|id| id.index > 150)).await;
    group.trigger().purge_log(150).await.unwrap();
    until("the log was cut", || metrics(&group).purged.is_some_and(|id| id.index > 100)).await;

    three.start_node(3).await;
    until("the one that fell behind", || is_caught_up(&group, 3)).await;
    three.all_read(&[3], 0, "long ago").await;
    three.all_read(&[3], 199, "long ago").await;
    assert!(metrics(&three.nodes[&3].group()).snapshot.is_some(), "a snapshot was installed");

    remove_replica(&three, 3, &[1, 2]).await;
    three.nodes[&3].replica_set.open(P).await.unwrap();
    three.nodes[&1].learner(P, 3).await;
    until("the empty one", || is_caught_up(&group, 3)).await;
    three.all_read(&[3], 0, "long ago").await;
    three.nodes[&1].put(0, "now").await.unwrap();
    three.all_read(&[3], 0, "now").await;
    // It must also be there after a restart.
    three.stop_node(3).await;
    three.start_node(3).await;
    three.all_read(&[3], 199, "long ago").await;
    three.stop().await;
}

/// Returns the first chunk of a snapshot, and then fails as if the link were lost.
struct TruncatedSnapshot(Option<crate::state::stream::SnapshotStream>);

impl ChunkSource for TruncatedSnapshot {
    fn next(&mut self) -> BoxFuture<'_, std::io::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            match self.0.take() {
                Some(mut whole) => whole.next().await,
                None => Err(std::io::Error::other("the link is lost")),
            }
        })
    }
}

/// openraft treats an install that is interrupted as a broken store, and would end the group.
#[tokio::test(start_paused = true)]
async fn an_interrupted_snapshot_crashes_no_node_and_the_next_one_is_installed() {
    let three = TestGroup::spread(P).await;
    wait_for_home(&three.nodes[&1]).await;
    three.nodes[&1].put(1, "kept").await.unwrap();
    three.all_read(&[3], 1, "kept").await;
    let group = three.nodes[&1].group();
    three.network.isolate(&name(3));
    for user in 2..20 {
        three.nodes[&1].put(user, "more").await.unwrap();
    }
    let leader = Peer { name: name(1), raft_id: 1, generation: 1 };
    let vote = metrics(&group).vote;
    let mut torn = group.get_snapshot().await.unwrap().unwrap();
    torn.snapshot = Box::new(TruncatedSnapshot(Some(torn.snapshot)));
    assert!(three.nodes[&3].replica_set.snapshot(&leader, P, vote, torn).await.is_none());
    let whole = group.get_snapshot().await.unwrap().unwrap();
    assert!(three.nodes[&3].replica_set.snapshot(&leader, P, vote, whole).await.is_some());
    three.all_read(&[3], 19, "more").await;
    three.network.heal_all();
    three.nodes[&1].put(1, "goes on").await.unwrap();
    three.all_read(&[1, 2, 3], 1, "goes on").await;
    three.stop().await;
}

/// Returns nothing until it is released, and then fails.
struct BlockedSnapshot(tokio::sync::oneshot::Receiver<()>);

impl ChunkSource for BlockedSnapshot {
    fn next(&mut self) -> BoxFuture<'_, std::io::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            let _ = (&mut self.0).await;
            Err(std::io::Error::other("the link is lost"))
        })
    }
}

/// Two snapshots that are staged at once would write to the same place: the rows of one under the header of the other.
#[tokio::test(start_paused = true)]
async fn a_snapshot_install_blocks_others_until_it_ends_even_if_its_sender_is_gone() {
    let three = TestGroup::spread(P).await;
    wait_for_home(&three.nodes[&1]).await;
    let group = three.nodes[&1].group();
    let (leader, vote) = (Peer { name: name(1), raft_id: 1, generation: 1 }, metrics(&group).vote);
    let mut held = group.get_snapshot().await.unwrap().unwrap();
    let (let_go, hold) = tokio::sync::oneshot::channel();
    held.snapshot = Box::new(BlockedSnapshot(hold));
    let seat = three.nodes[&3].partition();
    {
        let mut landing = Box::pin(three.nodes[&3].replica_set.snapshot(&leader, P, vote, held));
        assert!(futures::poll!(&mut landing).is_pending());
        assert!(seat.begin_install().is_none());
    }
    assert!(seat.begin_install().is_none(), "it goes on without whoever sent it");
    let_go.send(()).unwrap();
    until("it has ended", || seat.begin_install().is_some()).await;
    three.stop().await;
}

/// The drop is recorded on disk, but the rows are still there, as after a power loss in between.
#[tokio::test(start_paused = true)]
async fn a_drop_that_was_interrupted_is_finished_by_the_next_start() {
    let mut three = TestGroup::spread(P).await;
    wait_for_home(&three.nodes[&1]).await;
    for user in 0..10 {
        three.nodes[&1].put(user, "one").await.unwrap();
    }
    three.all_read(&[3], 9, "one").await;
    three.nodes[&1].voters(P, &[1, 2]).await;
    let node = three.nodes.remove(&3).unwrap();
    node.link.stop().await;
    node.replica_set.stop().await;
    let (done, forgotten) = completion();
    node.writer.queue().drop_replica(P, LastVote::Keep, done);
    forgotten.await.unwrap();
    assert!(rows(&node) > 0, "the rows are left");
    node.stop().await;

    three.start_node(3).await;
    assert!(three.nodes[&3].replica_set.held().is_empty());
    assert_eq!(rows(&three.nodes[&3]), 0);
    three.nodes[&3].replica_set.open(P).await.unwrap();
    three.nodes[&1].learner(P, 3).await;
    let group = three.nodes[&1].group();
    until("rebuilt", || is_caught_up(&group, 3)).await;
    three.all_read(&[3], 9, "one").await;
    three.stop_node(3).await;
    three.start_node(3).await;
    three.all_read(&[3], 9, "one").await;
    three.stop().await;
}

/// The control plane removes a replica from its group before it drops it. If a learner is opened again without that, its leader must survive.
#[tokio::test(start_paused = true)]
async fn a_learner_whose_log_was_reverted_does_not_crash_its_leader() {
    let three = TestGroup::start().await;
    three.nodes[&1].replica_set.bootstrap(P).await.unwrap();
    wait_for_home(&three.nodes[&1]).await;
    three.nodes[&2].replica_set.open(P).await.unwrap();
    three.nodes[&1].learner(P, 2).await;
    let group = three.nodes[&1].group();
    for user in 0..10 {
        three.nodes[&1].put(user, "one").await.unwrap();
    }
    until("caught up", || is_caught_up(&group, 2)).await;
    three.nodes[&2].replica_set.drop_replica(P).await.unwrap();
    three.nodes[&2].replica_set.open(P).await.unwrap();
    three.nodes[&1].put(1, "two").await.unwrap();
    three.all_read(&[2], 1, "two").await;
    three.all_read(&[2], 9, "one").await;
    assert!(metrics(&group).running_state.is_ok());
    three.stop().await;
}
