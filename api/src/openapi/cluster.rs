//! The schemas of the cluster endpoints, by their names in the document.

use super::{
    schema::{
        Shape, answer, boolean, integer, list, map, named, named_or_null, nonempty_list, number_or_null, pattern,
        request, string, string_or_null, word,
    },
    shapes::{count, count_or_null},
};

/// The schemas of this file.
pub(crate) fn all() -> Vec<(&'static str, Shape)> {
    let mut all = status();
    all.extend(members());
    all.extend(answers());
    all.extend(figures());
    all.extend(repair());
    all
}

fn repair() -> Vec<(&'static str, Shape)> {
    let name =
        pattern("^[A-Za-z0-9._-]+$", 1, rollcall_presence::limits::NODE_NAME_MAX_BYTES, "The name of a lost node.");
    let lost = nonempty_list(rollcall_presence::limits::MEMBERS_MAX, name);
    let dry_run = boolean("true returns the plan and changes nothing. The default is false.");
    let state = "`repairing`: steps remain. `rebuilding`: every group has a quorum, and lost replicas are being replaced. `done`: the \
                 lost nodes are no longer members.";
    vec![
        (
            "RepairRequest",
            request(
                "The nodes that are lost for good, at least one.",
                &["lost"],
                [("lost", lost), ("dry_run", dry_run)],
            ),
        ),
        (
            "RepairStatus",
            answer(
                "What a repair still has to do.",
                [
                    ("state", named("RepairState")),
                    ("survivors", list(named("NodeName"))),
                    (
                        "placement_source",
                        named_or_null("NodeName", "Where the placement group restarts; null if it has a quorum."),
                    ),
                    ("partitions", list(named("RepairPartition"))),
                ],
            ),
        ),
        ("RepairState", word(state, &["repairing", "rebuilding", "done"])),
        (
            "RepairPartition",
            answer(
                "A partition without a quorum.",
                [
                    ("id", count("The partition's number.")),
                    (
                        "source",
                        named_or_null("NodeName", "The node with the most advanced replica; null if none survived."),
                    ),
                    ("complete", boolean("Whether that replica had finished its initial copy.")),
                    ("users", count("The number of users in that replica.")),
                ],
            ),
        ),
    ]
}

fn figures() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "ClusterFigures",
            answer(
                "The last 15 minutes of each node.",
                [("every_ms", count("The time between two points, ms.")), ("nodes", list(named("NodeFigures")))],
            ),
        ),
        (
            "NodeFigures",
            answer(
                "The last 15 minutes of a node.",
                [("name", named("NodeName")), ("points", list(named("FigurePoint")))],
            ),
        ),
        (
            "FigurePoint",
            answer(
                "What a node did and used since the point before.",
                [
                    ("at", count("The end of that time, in Unix milliseconds.")),
                    ("changes", count("Commands that were committed.")),
                    ("deliveries", count("Presences that were sent to clients.")),
                    ("connections", count("Open connections of clients.")),
                    ("sessions", count("Live sessions of the users in the partitions that it leads.")),
                    ("commit_p50_ms", number_or_null("The time that half of the commands took to be committed, ms.")),
                    ("commit_p99_ms", number_or_null("The time that 99 % of them took, ms.")),
                    ("cpu_percent", number_or_null("Processor time, in percent of one core.")),
                    ("rss_bytes", count_or_null("Resident memory in bytes.")),
                ],
            ),
        ),
    ]
}

fn status() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "ClusterStatus",
            answer(
                "The state of the cluster. A value that this node cannot confirm is null.",
                [
                    ("cluster_id", string("The cluster's id.")),
                    ("version", string("The version of this node's program.")),
                    (
                        "healthy",
                        boolean("Whether every partition has a leader and this node reaches a majority of the nodes."),
                    ),
                    ("nodes_up", count_or_null("The number of nodes that answer.")),
                    ("nodes_total", count("The number of nodes in the cluster.")),
                    ("ring", named("Ring")),
                    ("nodes", list(named("NodeStatus"))),
                    ("partitions", list(named("PartitionStatus"))),
                    ("moves", list(named("ReplicaMove"))),
                    ("warnings", list(named("ClusterWarning"))),
                ],
            ),
        ),
        (
            "ClusterWarning",
            answer(
                "A condition that needs an operator's attention. It does not affect `healthy`.",
                [
                    ("code", string("The kind of warning, such as `settings_differ`. Later versions may add codes.")),
                    ("detail", string("What is wrong and what to do.")),
                    ("nodes", list(named("NodeName"))),
                ],
            ),
        ),
        (
            "Ring",
            answer(
                "How users are spread over the nodes.",
                [
                    ("partitions", count("The number of partitions. It never changes.")),
                    ("replication", count("The number of replicas that each partition should have.")),
                    ("epoch", count("Rises with every change of the placement.")),
                ],
            ),
        ),
        (
            "ReplicaMove",
            answer(
                "A replica that moves to another node.",
                [
                    ("partition", count("The partition's number.")),
                    ("from", named("NodeName")),
                    ("to", named("NodeName")),
                    ("state", named("MoveState")),
                    ("done_percent", integer(0, 100, "How much of the log the new replica has.")),
                ],
            ),
        ),
    ]
}

fn members() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "NodeStatus",
            answer(
                "A node of the cluster.",
                [
                    ("name", named("NodeName")),
                    ("zone", string_or_null("What it shares its fate with, such as a data centre.")),
                    ("state", named("NodeState")),
                    ("http", string_or_null("The address for clients.")),
                    ("peer", string_or_null("The address for other nodes.")),
                    ("version", string_or_null("The version of its program.")),
                    ("uptime_s", count_or_null("Seconds since it started.")),
                    ("sessions", count_or_null("Live sessions of the users in the partitions that it leads.")),
                    ("connections", count_or_null("Open connections of clients.")),
                    ("user_actors", count_or_null("Users that are held in memory.")),
                    ("partitions_led", count_or_null("Partitions that it leads.")),
                    ("partitions_held", count_or_null("Partitions of which it has a replica.")),
                    ("rss_bytes", count_or_null("Resident memory in bytes.")),
                ],
            ),
        ),
        (
            "PartitionStatus",
            answer(
                "A partition of the users.",
                [
                    ("id", count("The partition's number.")),
                    ("leader", named_or_null("NodeName", "The node that leads it.")),
                    ("term", count_or_null("The Raft term of its leader.")),
                    ("replicas", list(named("NodeName"))),
                    ("committed", count_or_null("The index of the last committed log entry.")),
                    ("applied", named("AppliedIndexes")),
                    ("users", count_or_null("Users with stored data.")),
                    ("online", count_or_null("Users with a live session.")),
                    ("healthy", boolean("Whether its leader has confirmed recently that it still leads.")),
                ],
            ),
        ),
        (
            "AppliedIndexes",
            map(
                count_or_null("The index of the last log entry that the replica has applied."),
                "The progress of each replica, by the name of its node.",
            ),
        ),
    ]
}

fn answers() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "RestoreCounts",
            answer(
                "The result of a restore.",
                [
                    ("restored", count("Users that now have the data of the backup.")),
                    ("left_alone", count("Users that existed already and were not changed.")),
                ],
            ),
        ),
        (
            "Located",
            answer(
                "The partition and the nodes that keep a user.",
                [
                    ("user", named("UserId")),
                    ("partition", count("The partition's number.")),
                    ("leader", named_or_null("NodeName", "The node that leads the partition.")),
                    ("replicas", list(named("NodeName"))),
                ],
            ),
        ),
    ]
}
