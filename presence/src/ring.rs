//! The consistent-hash ring: maps users to partitions, and partitions to nodes.
//!
//! The hash seeds are fixed, so that every node computes the same.

use crate::id::{NodeName, RoomId, UserId};
use alloc::vec::Vec;
use bincode::{Decode, Encode};
use core::hash::Hasher;
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

/// Virtual nodes per node. With this many, the nodes' shares stay within 20 % of even (2 % with three nodes); a test
/// checks it for three to five.
pub const VIRTUAL_NODES: u32 = 128;

/// The seed of the hash that gives a user's partition.
const USER_SEED: u64 = 1;

/// A partition, `0..P`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PartitionId(pub u16);

impl core::fmt::Display for PartitionId {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}", self.0)
    }
}

fn hash(seed: u64, bytes: &[u8], extra: u32) -> u64 {
    let mut hasher = SipHasher13::new_with_keys(0x726f_6c6c_6361_6c6c, seed);
    hasher.write(bytes);
    hasher.write(&extra.to_le_bytes());
    hasher.finish()
}

/// A hash of `user` that is the same on every node and in every release.
#[must_use]
pub fn fingerprint(user: &UserId) -> u64 {
    hash(u64::from_le_bytes(*b"blocking"), user.as_bytes(), 0)
}

/// The same for a room.
pub(crate) fn room_fingerprint(room: &RoomId) -> u64 {
    hash(u64::from_le_bytes(*b"removals"), room.as_bytes(), 0)
}

/// The same for an encoded manual status.
pub(crate) fn status_fingerprint(encoded: &[u8]) -> u64 {
    hash(u64::from_le_bytes(*b"statuses"), encoded, 0)
}

/// The same for an idempotency key.
pub(crate) fn key_fingerprint(key: &str) -> u64 {
    hash(u64::from_le_bytes(*b"requests"), key.as_bytes(), 0)
}

/// The same for the id of a user or a group that was removed from a user. `kind` says from where.
pub(crate) fn removal_fingerprint(id: &str, kind: u32) -> u64 {
    hash(u64::from_le_bytes(*b"unlisted"), id.as_bytes(), kind)
}

/// A hash that stands for the id of a deleted user. It has no secret key, so that it is the same in every cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct UserDigest(pub [u8; 16]);

impl UserDigest {
    /// Its first half determines the partition.
    #[must_use]
    pub fn of(user: &UserId) -> Self {
        let [first, second] = [USER_SEED, u64::from_le_bytes(*b"deletion")].map(|seed| hash(seed, user.as_bytes(), 0));
        Self((u128::from(first) << 64 | u128::from(second)).to_be_bytes())
    }

    /// The [partition](partition_of) of its user.
    #[must_use]
    pub fn partition(self, partitions: u16) -> PartitionId {
        partition_of_hash((u128::from_be_bytes(self.0) >> 64) as u64, partitions)
    }
}

fn partition_of_hash(hash: u64, partitions: u16) -> PartitionId {
    // Less than `partitions`, so it fits.
    PartitionId((hash % u64::from(partitions.max(1))) as u16)
}

/// The partition of `user` in a cluster with `partitions` partitions. It never changes.
#[must_use]
pub fn partition_of(user: &UserId, partitions: u16) -> PartitionId {
    if let Some((_, partition)) = user.as_lease_holder() {
        return PartitionId(partition % partitions.max(1));
    }
    partition_of_hash(hash(USER_SEED, user.as_bytes(), 0), partitions)
}

/// The partition whose leader is the home of `room`. All nodes must agree, so it never changes either.
#[must_use]
pub fn partition_of_room(room: &RoomId, partitions: u16) -> PartitionId {
    partition_of_hash(hash(4, room.as_bytes(), 0), partitions)
}

/// Proposes which nodes should host each partition: the next distinct nodes on the ring. Only the committed placement
/// counts.
#[derive(Debug, Clone)]
pub struct Ring {
    points: Vec<(u64, usize)>,
    nodes: Vec<NodeName>,
}

impl Ring {
    /// Builds the ring of `nodes`. Their order does not matter.
    #[must_use]
    pub fn new(nodes: &[NodeName]) -> Self {
        let mut nodes = nodes.to_vec();
        nodes.sort_unstable();
        nodes.dedup();
        let mut points: Vec<(u64, usize)> = (0..VIRTUAL_NODES)
            .flat_map(|v| nodes.iter().enumerate().map(move |(i, n)| (hash(2, n.as_bytes(), v), i)))
            .collect();
        points.sort_unstable();
        Self { points, nodes }
    }

    /// The first `replication` distinct nodes after the partition's point on the ring; fewer when there are fewer
    /// nodes.
    #[must_use]
    pub fn replicas(&self, partition: PartitionId, replication: usize) -> Vec<NodeName> {
        let wanted = replication.min(self.nodes.len());
        let at = hash(3, &partition.0.to_le_bytes(), 0);
        let start = self.points.partition_point(|(point, _)| *point < at);
        let mut chosen: Vec<usize> = Vec::with_capacity(wanted);
        for (_, node) in self.points[start..].iter().chain(&self.points[..start]) {
            if chosen.len() == wanted {
                break;
            }
            if !chosen.contains(node) {
                chosen.push(*node);
            }
        }
        chosen.into_iter().map(|i| self.nodes[i].clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    fn nodes(n: usize) -> Vec<NodeName> {
        (1..=n).map(|i| NodeName::new(&format!("n{i}")).unwrap()).collect()
    }

    #[test]
    fn the_partition_of_a_user_never_changes() {
        let at = |u: &str| partition_of(&UserId::new(u).unwrap(), 32).0;
        assert_eq!([at("alice"), at("bob"), at("carol"), at("dave")], GOLDEN, "changing the hash loses every user");
    }
    const GOLDEN: [u16; 4] = [23, 11, 13, 5];

    #[test]
    fn the_digest_of_a_user_never_changes_and_names_the_partition() {
        let alice = UserId::new("alice").unwrap();
        let digest = UserDigest::of(&alice);
        assert_eq!(
            u128::from_be_bytes(digest.0),
            0xdcfd_c486_af65_2337_62d7_2887_5baa_8492,
            "changing the hash revives revoked tokens"
        );
        assert!((1..=1_024).all(|count| digest.partition(count) == partition_of(&alice, count)));
    }

    #[test]
    fn old_and_new_nodes_find_a_room_at_the_same_home() {
        let at = |room: &str| partition_of_room(&RoomId::new(room).unwrap(), 32).0;
        assert_eq!([at("chat-42"), at("doc:7"), at("lobby")], GOLDEN_ROOMS);
    }
    const GOLDEN_ROOMS: [u16; 3] = [29, 15, 27];

    #[test]
    fn users_spread_evenly_over_partitions() {
        let mut counts = [0u32; 32];
        for i in 0..32_000 {
            counts[usize::from(partition_of(&UserId::new(&format!("user{i}")).unwrap(), 32).0)] += 1;
        }
        assert!(counts.iter().all(|c| (850..1_150).contains(c)), "{counts:?}");
    }

    #[test]
    fn replicas_are_distinct_and_do_not_depend_on_the_order_of_nodes() {
        let mut names = nodes(5);
        let forward = Ring::new(&names);
        names.reverse();
        let backward = Ring::new(&names);
        for p in (0..256).map(PartitionId) {
            let mut replicas = forward.replicas(p, 3);
            assert_eq!(replicas, backward.replicas(p, 3));
            replicas.sort_unstable();
            replicas.dedup();
            assert_eq!(replicas.len(), 3);
        }
        assert_eq!(Ring::new(&nodes(1)).replicas(PartitionId(0), 3), nodes(1));
        assert!(Ring::new(&[]).replicas(PartitionId(0), 3).is_empty());
    }

    #[test]
    fn a_leaving_node_moves_only_its_own_replicas() {
        let all = nodes(5);
        let before = Ring::new(&all);
        let after = Ring::new(&all[..4]);
        for p in (0..256).map(PartitionId) {
            let kept: Vec<_> = before.replicas(p, 3).into_iter().filter(|n| *n != all[4]).collect();
            let now = after.replicas(p, 3);
            assert!(kept.iter().all(|n| now.contains(n)), "{p}: {kept:?} {now:?}");
        }
    }

    /// How far the node with the largest or smallest share of replicas is from an even share, in percent.
    fn imbalance_percent(n: usize, replication: usize) -> usize {
        let names = nodes(n);
        let ring = Ring::new(&names);
        let held: Vec<NodeName> = (0..PARTITIONS).flat_map(|p| ring.replicas(PartitionId(p), replication)).collect();
        let even = usize::from(PARTITIONS) * replication / n;
        let share = |name: &NodeName| held.iter().filter(|h| *h == name).count();
        names.iter().map(|name| share(name).abs_diff(even) * 100 / even).max().unwrap()
    }
    const PARTITIONS: u16 = 1_024;

    #[test]
    fn partitions_and_replicas_are_balanced_within_20_percent() {
        for n in [3, 4, 5] {
            let (first, all) = (imbalance_percent(n, 1), imbalance_percent(n, 3));
            assert!(first.max(all) <= 20, "{n} nodes: {first} % of partitions, {all} % of replicas");
        }
    }
}
