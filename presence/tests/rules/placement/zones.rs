//! Replicas and the placement's voters spread over zones, and with three zones the loss of one causes no outage.

use super::world::{Cluster, has_majority, node};
use rollcall_presence::{
    Applied, NodeName, Placement, PlacementCommand as Command, PlacementRejection as Rejection, ZoneName, codec,
    placement_voters, protocol::PROTOCOL_WITH_ZONES,
};
use std::collections::{BTreeMap, BTreeSet};

fn zone(name: &str) -> ZoneName {
    ZoneName::new(name).unwrap()
}

/// A cluster of `nodes` that all know of zones.
fn cluster(nodes: usize) -> Cluster {
    let mut cluster = Cluster::new(32, 3);
    cluster.placement.protocol_version = PROTOCOL_WITH_ZONES;
    cluster.placement.members.values_mut().for_each(|member| member.protocol_version = PROTOCOL_WITH_ZONES);
    (1..nodes).for_each(|at| cluster.start_with_rules(at, PROTOCOL_WITH_ZONES));
    cluster.declare_all();
    cluster.settle();
    cluster
}

fn set_zones(cluster: &mut Cluster, zones: &[&str]) {
    for (at, name) in zones.iter().enumerate() {
        cluster.commit(&Command::SetZone { name: node(at), zone: Some(zone(name)) }).unwrap();
    }
    cluster.settle();
}

/// The largest number of votes that a partition has in one zone.
fn most_in_one_zone(placement: &Placement) -> usize {
    let in_one = |voters: &[NodeName]| {
        let mut counts: BTreeMap<Option<&ZoneName>, usize> = BTreeMap::new();
        voters.iter().for_each(|voter| *counts.entry(placement.zones.get(voter)).or_default() += 1);
        counts.into_values().max().unwrap_or(0)
    };
    placement.partitions.iter().map(|at| in_one(&at.voters)).max().unwrap()
}

#[test]
fn the_loss_of_any_of_three_zones_leaves_every_partition_its_majority() {
    let mut cluster = cluster(6);
    let built = cluster.built;
    set_zones(&mut cluster, &["a", "b", "c", "a", "b", "c"]);
    assert_eq!(most_in_one_zone(&cluster.placement), 1);
    let moved = cluster.built - built;
    assert!(moved <= 32, "{moved} replicas were copied for 32 partitions");
    for lost in ["a", "b", "c"] {
        let is_there = |name: &&NodeName| cluster.placement.zones[*name] != zone(lost);
        let live: BTreeSet<NodeName> = cluster.placement.members.keys().filter(is_there).cloned().collect();
        assert!(cluster.placement.partitions.iter().all(|at| has_majority(&at.voters, &live)), "without {lost}");
        let voters = placement_voters(&cluster.placement, &[]);
        assert!(has_majority(&voters, &live), "{voters:?} without {lost}");
    }
}

#[test]
fn five_replicas_leave_no_zone_a_majority_and_shrink_to_one_in_each() {
    for nodes in [5, 6, 9] {
        let mut cluster = Cluster::formed(nodes, 16, 5);
        set_zones(&mut cluster, &["a", "b", "c"].repeat(3)[..nodes]);
        assert_eq!(most_in_one_zone(&cluster.placement), 2);
        for (replication, most) in [(3, 1), (5, 2)] {
            cluster.commit(&Command::SetReplication { replication }).unwrap();
            while cluster.round() {
                let mut changed = cluster.placement.clone();
                changed.partitions.retain(|at| at.voters.len() == usize::from(replication));
                assert_eq!(most_in_one_zone(&changed), most, "{nodes} nodes, {replication} replicas");
            }
        }
    }
}

#[test]
fn zones_of_different_size_are_used_as_evenly_as_they_allow() {
    let mut uneven = cluster(5);
    set_zones(&mut uneven, &["a", "b", "c", "c", "c"]);
    assert_eq!(most_in_one_zone(&uneven.placement), 1);
    let mut two = cluster(4);
    set_zones(&mut two, &["a", "a", "b", "b"]);
    assert_eq!(most_in_one_zone(&two.placement), 2);
}

#[test]
fn zones_have_no_effect_until_all_nodes_support_them() {
    let mut old = Cluster::new(4, 3);
    let set = Command::SetZone { name: node(0), zone: Some(zone("a")) };
    assert!(matches!(old.commit(&set), Err(Rejection::IncompatibleProtocol { .. })));
    let bytes = codec::encode(&old.placement);
    assert_eq!(codec::decode::<Placement>(&bytes).as_ref(), Ok(&old.placement));

    let mut new = cluster(3);
    assert_eq!(new.commit(&set), Ok(Applied::Changed));
    let bytes = codec::encode(&new.placement);
    assert_eq!(codec::decode::<Placement>(&bytes).as_ref(), Ok(&new.placement));
    assert_eq!(new.commit(&Command::SetZone { name: node(0), zone: None }), Ok(Applied::Changed));
    assert!(new.placement.zones.is_empty());
}
