//! Two members both vote, and a larger cluster never depends on two nodes while it could do with a majority.

use super::world::{Cluster, Event, node, spread};
use rollcall_presence::{
    MemberState, Move, NodeName, PartitionId, PlacementCommand as Command, PlacementRejection as Rejection,
};

#[track_caller]
fn assert_settles_with(cluster: &mut Cluster, voters: &[usize], learners: &[usize]) {
    cluster.declare_all();
    cluster.settle();
    let names = |nodes: &[usize]| nodes.iter().copied().map(node).collect::<Vec<NodeName>>();
    for at in &cluster.placement.partitions {
        assert!(at.voters == names(voters) && at.learners == names(learners) && at.target.is_none(), "{at:?}");
    }
}

#[test]
fn both_vote_and_share_the_leaderships_and_a_drain_moves_no_vote() {
    let mut cluster = Cluster::formed(2, 8, 3);
    assert_settles_with(&mut cluster, &[0, 1], &[]);
    assert_eq!((spread(&cluster.leads(&cluster.able())), cluster.built), (0, 8));
    cluster.act(&Event::Drain(0));
    assert_settles_with(&mut cluster, &[0, 1], &[]);
    assert_eq!(cluster.placement.members[&node(0)].state, MemberState::Drained);
}

#[test]
fn with_one_replica_they_split_the_partitions() {
    let cluster = Cluster::formed(2, 8, 1);
    assert_eq!(cluster.votes(&cluster.able()).into_values().collect::<Vec<_>>(), [4, 4]);
}

#[test]
fn three_nodes_fall_back_to_two_and_to_one_when_nodes_are_removed() {
    let mut cluster = Cluster::formed(3, 8, 3);
    cluster.act(&Event::Remove(0));
    assert_settles_with(&mut cluster, &[1, 2], &[]);
    cluster.act(&Event::Remove(2));
    assert_settles_with(&mut cluster, &[1], &[]);
    assert_eq!(cluster.placement.members.len(), 1);
}

#[test]
fn a_removal_from_three_nodes_waits_while_one_of_the_others_is_down() {
    let mut cluster = Cluster::formed(3, 8, 3);
    [Event::Die(1), Event::Remove(2)].iter().for_each(|event| cluster.act(event));
    assert_settles_with(&mut cluster, &[0, 1, 2], &[]);
    assert!(cluster.groups.iter().all(|group| group.has_quorum(&cluster.live)));
    cluster.act(&Event::Return(1));
    assert_settles_with(&mut cluster, &[0, 1], &[]);
}

#[test]
fn a_sole_voter_waits_for_a_third_node_that_is_joining_but_not_for_one_that_is_down() {
    let mut cluster = Cluster::formed(1, 8, 3);
    [Event::Join(1), Event::Join(2), Event::Ready(1)].iter().for_each(|event| cluster.act(event));
    assert!(!cluster.plan().iter().any(|step| matches!(step, Move::Change { .. })));
    cluster.act(&Event::Die(2));
    assert_settles_with(&mut cluster, &[0, 1], &[]);
}

#[test]
fn a_learner_of_an_earlier_release_keeps_its_copy_until_it_can_vote() {
    let mut cluster = Cluster::formed(2, 8, 3);
    for (group, at) in cluster.groups.iter_mut().zip(&mut cluster.placement.partitions) {
        (at.voters, at.learners, at.leader) = (vec![node(0)], vec![node(1)], Some(node(0)));
        (group.voters, group.learners) = ([node(0)].into(), [node(1)].into());
    }
    cluster.built = 0;
    cluster.act(&Event::Die(1));
    assert_settles_with(&mut cluster, &[0], &[1]);
    cluster.act(&Event::Return(1));
    assert_settles_with(&mut cluster, &[0, 1], &[]);
    assert_eq!(cluster.built, 0);
}

#[test]
fn two_voters_need_protocol_version_11() {
    let (mut old, partition) = (Cluster::new(1, 3), PartitionId(0));
    old.start(1);
    old.declare_all();
    old.commit(&Command::RaiseProtocol { version: 10 }).unwrap();
    let begin = Command::Begin { partition, voters: vec![node(0), node(1)], learners: Vec::new() };
    assert_eq!(old.commit(&begin), Err(Rejection::BadTarget(partition)));
    old.commit(&Command::RaiseProtocol { version: 11 }).unwrap();
    assert!(old.commit(&begin).is_ok());
}
