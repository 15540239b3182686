//! A partition's leader reports that a move of replicas is complete. These tests run on a paused clock.

use crate::support::{
    test_cluster::{TestCluster, node},
    until,
};
use rollcall_cluster::{Cluster, Role};
use rollcall_presence::{Assignment, NodeName, PartitionId};
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::time::sleep;

/// Five nodes with three replicas, and one partition, whose leader does not lead the placement group.
struct Fixture {
    cluster: TestCluster,
    placement_leader: Arc<Cluster>,
    id: PartitionId,
    leader: NodeName,
}

impl Fixture {
    async fn start() -> Self {
        let cluster = TestCluster::new(1);
        for n in 1..=5 {
            cluster.start(n).await;
            // The first three nodes get the replicas. They are also the ones that a lower replication factor keeps.
            if n >= 3 {
                cluster.settled(n.try_into().unwrap(), 3, 0).await;
            }
        }
        cluster.until_placement_voters(5).await;
        let id = PartitionId(0);
        let leader = cluster.home(id).unwrap().0;
        let muted = leader.clone();
        cluster.network.drop_raft_requests(move |from, _, group| group != id && *from == muted);
        let other = || named(&cluster, &leader).placement_leader().filter(|other| *other != leader);
        until("another node leads the placement group", || other().is_some()).await;
        cluster.network.drop_raft_requests(|_, _, _| false);
        cluster.settled(5, 3, 0).await;
        assert_eq!(cluster.home(id).unwrap().0, leader);
        Self { placement_leader: named(&cluster, &other().unwrap()), cluster, id, leader }
    }

    fn assignment(&self) -> Assignment {
        self.cluster.placement().assignment(self.id).unwrap().clone()
    }

    async fn set_replication(&self, replication: u8) {
        self.placement_leader.set_replication(replication).await.unwrap();
        until("the partition has a target", || self.assignment().target.is_some()).await;
    }

    async fn until_moved(&self) {
        until("the move is complete", || self.assignment().target.is_none()).await;
    }

    /// Stops the partition's group, and waits until its first leader has the current placement.
    async fn deliver_placement_only(&self) {
        let (id, epoch) = (self.id, self.cluster.placement().epoch);
        self.cluster.network.drop_raft_requests(move |_, _, group| group == id);
        let leader = named(&self.cluster, &self.leader);
        until("the leader has the target", || leader.placement().borrow().epoch >= epoch).await;
        assert!(matches!(*leader.partition(id).role().borrow(), Role::Leader { .. }), "it believes that it leads");
    }
}

fn named(cluster: &TestCluster, name: &NodeName) -> Arc<Cluster> {
    cluster.get((1..=5).find(|n| node(*n) == *name).unwrap())
}

/// The partition goes from three replicas to five and back, so the deposed leader's outdated members equal the target.
#[tokio::test(start_paused = true)]
async fn a_deposed_leader_does_not_report_the_reversal_of_a_move_that_it_missed() {
    let fixture = Fixture::start().await;
    let (cluster, id) = (&fixture.cluster, fixture.id);
    let original = BTreeSet::from_iter(fixture.assignment().voters);

    // The leader stays up, but misses the election and the changes of the placement.
    let deposed = fixture.leader.clone();
    cluster.network.drop_raft_requests(move |from, to, _| [from, to].contains(&&deposed));
    fixture.set_replication(5).await;
    fixture.until_moved().await;

    // Its successor can no longer remove anybody.
    let deposed = fixture.leader.clone();
    cluster.network.drop_raft_requests(move |from, to, group| group == id || [from, to].contains(&&deposed));
    fixture.set_replication(3).await;
    assert_eq!(BTreeSet::from_iter(fixture.assignment().target.unwrap().voters), original);
    fixture.deliver_placement_only().await;
    sleep(Duration::from_secs(10)).await;
    assert!(fixture.assignment().target.is_some(), "the move was reported as complete");

    cluster.network.drop_raft_requests(|_, _, _| false);
    cluster.settled(5, 3, 0).await;
    let group = named(cluster, &cluster.home(id).unwrap().0).partition(id).status().unwrap();
    assert_eq!(group.replicas.into_iter().map(|replica| replica.node).collect::<BTreeSet<_>>(), original);
    cluster.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_does_not_see_the_result_of_its_report_pauses_between_retries() {
    let fixture = Fixture::start().await;
    let (cluster, id) = (&fixture.cluster, fixture.id);
    cluster.network.drop_raft_requests(move |_, _, group| group == id);
    fixture.set_replication(5).await;
    fixture.deliver_placement_only().await;

    // From here on, the leader's placement does not advance.
    let (leader, requests) = (fixture.leader.clone(), Arc::new(AtomicU64::new(0)));
    let counted = Arc::clone(&requests);
    cluster.network.drop_raft_requests(move |from, to, group| {
        counted.fetch_add((group == id && *from == leader).into(), Relaxed);
        group != id && *to == leader
    });
    fixture.until_moved().await;
    requests.store(0, Relaxed);
    sleep(Duration::from_secs(5)).await;
    // Heartbeats to four followers are about 200 of them.
    let requests = requests.load(Relaxed);
    assert!((100..400).contains(&requests), "{requests} requests to the partition's followers");
    cluster.stop_all().await;
}
