//! The replication factor: changing it, and five replicas while nodes fail, leave and join.

use super::world::{Cluster, Event, newcomer, node, spread};
use rollcall_presence::{
    Move, PartitionId, Placement, PlacementCommand as Command, PlacementRejection as Rejection, apply_placement, codec,
};

#[track_caller]
fn assert_settles_with(cluster: &mut Cluster, voters: usize) {
    cluster.declare_all();
    cluster.settle();
    for at in &cluster.placement.partitions {
        assert!(at.voters.len() == voters && at.learners.is_empty() && at.target.is_none(), "{at:?}");
    }
}

#[test]
fn the_factor_changes_in_both_directions_and_copies_little() {
    for nodes in [5, 6, 12] {
        let mut cluster = Cluster::formed(nodes, 32, 3);
        for (replication, copies_min) in [(5, 64), (3, 0)] {
            cluster.built = 0;
            cluster.commit(&Command::SetReplication { replication }).unwrap();
            assert_settles_with(&mut cluster, replication.into());
            assert!(cluster.built <= copies_min + 8, "{} copies on {nodes} nodes", cluster.built);
            assert!(spread(&cluster.votes(&cluster.live)) <= 1 && spread(&cluster.leads(&cluster.live)) <= 1);
        }
    }
}

#[test]
fn shrinking_drops_the_replicas_of_dead_nodes() {
    let mut cluster = Cluster::formed(5, 8, 5);
    [Event::Die(0), Event::Die(3), Event::SetReplication(3)].iter().for_each(|event| cluster.act(event));
    assert_settles_with(&mut cluster, 3);
    assert!(cluster.placement.partitions.iter().all(|at| at.voters.iter().eq(&cluster.live)));
}

#[test]
fn a_shrink_is_canceled_if_it_would_keep_a_dead_replica() {
    let (mut cluster, partition) = (Cluster::formed(5, 1, 5), PartitionId(0));
    cluster.commit(&Command::SetReplication { replication: 3 }).unwrap();
    cluster.commit(&Command::Begin { partition, voters: (0..3).map(node).collect(), learners: Vec::new() }).unwrap();
    let cancels = |cluster: &Cluster| cluster.plan().iter().any(|step| matches!(step, Move::Cancel { .. }));
    cluster.act(&Event::Die(4));
    assert!(!cancels(&cluster));
    cluster.act(&Event::Die(1));
    assert!(cancels(&cluster));
}

#[test]
fn four_nodes_have_three_replicas_until_a_fifth_joins() {
    let mut cluster = Cluster::formed(5, 8, 5);
    cluster.act(&Event::Remove(1));
    assert_settles_with(&mut cluster, 3);
    assert_eq!(cluster.placement.members.len(), 4);
    cluster.start(5);
    assert_settles_with(&mut cluster, 5);
}

#[test]
fn a_dead_node_is_replaced_only_if_the_number_of_replicas_stays() {
    for (nodes, voters, is_replaced) in [(3, 3, false), (4, 3, true), (5, 5, false), (6, 5, true)] {
        let mut cluster = Cluster::formed(nodes, 8, 5);
        [Event::Die(1), Event::DeclareDown(1), Event::ReplaceGone(1)].iter().for_each(|event| cluster.act(event));
        assert_settles_with(&mut cluster, voters);
        assert_eq!(cluster.placement.partitions_hosted_by(&node(1)).count() == 0, is_replaced, "{nodes} nodes");
    }
}

#[test]
fn five_replicas_need_protocol_version_7() {
    let mut old = Cluster::new(1, 3);
    old.commit(&Command::RaiseProtocol { version: 6 }).unwrap();
    let set = Command::SetReplication { replication: 5 };
    assert_eq!(old.commit(&set), Err(Rejection::IncompatibleProtocol { ours: 6, offered: 7 }));
    let partition = PartitionId(0);
    let begin = Command::Begin { partition, voters: (0..5).map(node).collect(), learners: Vec::new() };
    assert_eq!(old.commit(&begin), Err(Rejection::BadTarget(partition)));
    let bootstrap = Command::Bootstrap { cluster_id: "c".into(), partitions: 1, replication: 5, first: newcomer(0, 1) };
    assert_eq!(apply_placement(&mut Placement::default(), &bootstrap), Err(Rejection::BadCluster));
}

#[test]
fn an_even_factor_is_rejected() {
    let set = Command::SetReplication { replication: 4 };
    assert_eq!(Cluster::formed(1, 1, 3).commit(&set), Err(Rejection::BadCluster));
}

#[test]
fn golden_bytes() {
    assert_eq!(codec::encode(&Command::SetReplication { replication: 5 }), [19, 5]);
}
