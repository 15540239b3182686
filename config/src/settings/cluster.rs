//! The settings of membership and replication.

use super::section::section;
use crate::constraint::Constraint;
use rollcall_presence::limits;
use std::path::PathBuf;

section! {
    /// Cluster membership and replication.
    Cluster as "cluster" {
        /// Name of the cluster. A new node joins only through a member with the same name, and a node without one only through a member
        /// without one.
        name: Option<String> = None, Constraint::OptionalName { example: "production" },
            "Keeps a node out of the wrong cluster, even if both have the same key";
        /// Number of partitions. Fixed when the cluster is created.
        partitions: u16 = 32, Constraint::Integer { min: 1, max: limits::PARTITIONS_MAX as u64, unit: "" },
            "Each partition adds idle cost, but the count limits how many nodes can lead one. 32 is enough for \
             ten nodes";
        /// Replicas per partition in a new cluster. `rollcall replication` changes an existing cluster, which ignores this setting.
        replication: u8 = 3, Constraint::OneOfIntegers(&[1, 3, 5]),
            "Three replicas survive the loss of one node, and five the loss of two. An even number adds no tolerance";
        /// Raft heartbeat interval, in milliseconds. An idle partition sends heartbeats at 1.5 times this interval.
        heartbeat_ms: u64 = 200, Constraint::Integer { min: 10, max: 10_000, unit: "ms" },
            "A longer interval lowers idle cost and slows failover";
        /// Minimum Raft election timeout, in milliseconds. The maximum is twice this value.
        election_ms: u64 = 600, Constraint::Integer { min: 30, max: 60_000, unit: "ms" },
            "Tolerates one lost heartbeat. Must be at least three times `cluster.heartbeat_ms`";
        /// Peer addresses to join. If empty, the node bootstraps a single-node cluster. If no listed node has a cluster yet, the first one
        /// in the list bootstraps it.
        join: Vec<String> = Vec::new(), Constraint::Addresses,
            "All nodes can use the same list, and a node that lost its disk does not bootstrap a second cluster";
        /// File with the key that authenticates nodes to each other. Defaults to `cluster.key` in the data directory.
        key_file: Option<PathBuf> = None, Constraint::OptionalPath { example: "/etc/rollcall/cluster.key" },
            "All nodes of a cluster must use the same key";
        /// File with the previous cluster key, which is also accepted during a rolling key rotation.
        old_key_file: Option<PathBuf> = None, Constraint::OptionalPath { example: "/etc/rollcall/cluster.key.old" },
            "Allows rotation without downtime. Remove it once every node has the new key";
        /// How long a node can be down before its replicas are rebuilt on other nodes, in milliseconds.
        replace_after_ms: u64 = 300_000, Constraint::Integer { min: 1_000, max: 604_800_000, unit: "ms" },
            "Longer than a reboot, but short enough to restore redundancy before a second failure";
        /// Latency above which a node that is three times slower than the rest gives up its leaderships, in milliseconds. 0 disables this.
        slow_ms: u64 = 100, Constraint::Integer { min: 0, max: 60_000, unit: "ms" },
            "Applies to peer round trips and disk syncs. Smaller differences are not worth a leadership transfer";
        /// Whether the cluster advances to a new protocol version as soon as all nodes are upgraded. If it is `false` on any node, the
        /// cluster waits for `rollcall finalize`.
        auto_finalize: bool = true, Constraint::Flag,
            "Nodes can go back to the previous release only until the upgrade is finalized. It does not delay an upgrade from before 0.7.0";
        /// Whether a new cluster rejects clients until `rollcall restore` has restored a whole backup. An existing cluster ignores
        /// this setting.
        await_restore: bool = false, Constraint::Flag,
            "Until the restore, a user who connects would lack their contacts, blocks and invisibility";
        /// Deadline for erasing a deleted user's data from the files of the data directory, in seconds.
        erase_within_s: u64 = 86_400, Constraint::Integer { min: 1, max: 86_400, unit: "s" },
            "An erasure rewrites the whole database, and begins after a quarter to half of this time. It also truncates \
             the Raft logs, so a follower that is further behind receives a snapshot";
    }
}
