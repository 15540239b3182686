//! The schemas of the cluster endpoints, by their names in the document.

use super::{
    schema::{
        Shape, boolean, integer, list, map, named, named_or_null, nonempty_list, number_or_null, pattern, request,
        response, string, string_enum, string_or_null,
    },
    shapes::{count, count_or_null},
};

/// The schemas of this file.
pub(crate) fn all() -> Vec<(&'static str, Shape)> {
    let mut all = status();
    all.extend(members());
    all.extend(responses());
    all.extend(stats());
    all.extend(repair());
    all.extend(events());
    all
}

fn events() -> Vec<(&'static str, Shape)> {
    let kind = "`cluster_created`, `node_joined`, `node_restarted`, `node_down`, `node_up`, `node_replaced`, `drain_started`, \
                `drain_finished`, `drain_canceled`, `removal_started`, `node_removed`, `repair`, `restore` or `upgrade`. Later \
                versions may add kinds.";
    vec![
        ("ClusterEvents", response("Recent cluster events, newest first.", [("events", list(named("ClusterEvent")))])),
        (
            "ClusterEvent",
            response(
                "A change of the cluster. It names no user.",
                [
                    ("id", count("Increases by one with each event.")),
                    ("at", count("When it happened, in Unix milliseconds.")),
                    ("kind", string(kind)),
                    (
                        "node",
                        named_or_null("NodeName", "The node that the event is about; null for the whole cluster."),
                    ),
                    ("message", string("A description in English, for display. Its wording may change.")),
                ],
            ),
        ),
    ]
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
                "The nodes that are permanently lost. At least one is required.",
                &["lost"],
                [("lost", lost), ("dry_run", dry_run)],
            ),
        ),
        (
            "RepairStatus",
            response(
                "The remaining steps of a repair.",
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
        ("RepairState", string_enum(state, &["repairing", "rebuilding", "done"])),
        (
            "RepairPartition",
            response(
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

fn stats() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "ClusterFigures",
            response(
                "Statistics for each node, covering the last 15 minutes.",
                [
                    ("every_ms", count("The interval between points, in milliseconds.")),
                    ("nodes", list(named("NodeFigures"))),
                ],
            ),
        ),
        (
            "NodeFigures",
            response(
                "Statistics for one node, covering the last 15 minutes.",
                [("name", named("NodeName")), ("points", list(named("FigurePoint")))],
            ),
        ),
        (
            "FigurePoint",
            response(
                "A node's throughput, latency and resource usage since the previous point.",
                [
                    ("at", count("The end of the interval, in Unix milliseconds.")),
                    ("changes", count("The number of commands committed.")),
                    ("deliveries", count("The number of presences sent to clients.")),
                    ("connections", count("Open client connections.")),
                    ("sessions", count("Live sessions in the partitions that the node leads.")),
                    ("commit_p50_ms", number_or_null("The p50 commit latency, in milliseconds.")),
                    ("commit_p99_ms", number_or_null("The p99 commit latency, in milliseconds.")),
                    ("cpu_percent", number_or_null("CPU usage, as a percentage of one core.")),
                    ("rss_bytes", count_or_null("Resident memory in bytes.")),
                    ("online", count_or_null("Users with a live session in the partitions that the node leads.")),
                    ("requests", count_or_null("The number of HTTP responses to clients.")),
                    ("errors", count_or_null("The number of those responses with status 5xx.")),
                    ("request_p99_ms", number_or_null("The p99 latency of those responses, in milliseconds.")),
                ],
            ),
        ),
    ]
}

fn status() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "ClusterStatus",
            response(
                "The state of the cluster. A value that this node cannot confirm is null.",
                [
                    ("cluster_id", string("The cluster ID.")),
                    ("version", string("The server version of the responding node.")),
                    ("protocol", count("The protocol version in effect.")),
                    (
                        "healthy",
                        boolean("Whether every partition has a leader and this node reaches a majority of the nodes."),
                    ),
                    ("nodes_up", count_or_null("The number of reachable nodes.")),
                    ("nodes_total", count("The number of nodes in the cluster.")),
                    (
                        "last_backup_at",
                        count_or_null(
                            "When a client last confirmed that it had stored a backup, in Unix milliseconds.",
                        ),
                    ),
                    ("ring", named("Ring")),
                    ("nodes", list(named("NodeStatus"))),
                    ("partitions", list(named("PartitionStatus"))),
                    ("moves", list(named("ReplicaMove"))),
                    ("webhooks", list(named("WebhookStatus"))),
                    ("warnings", list(named("ClusterWarning"))),
                ],
            ),
        ),
        (
            "ClusterWarning",
            response(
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
            response(
                "How users are distributed across the nodes.",
                [
                    ("partitions", count("The number of partitions. It never changes.")),
                    ("replication", count("The target number of replicas per partition.")),
                    ("epoch", count("Increases with every placement change.")),
                ],
            ),
        ),
        (
            "ReplicaMove",
            response(
                "A replica that is being moved to another node.",
                [
                    ("partition", count("The partition's number.")),
                    ("from", named("NodeName")),
                    ("to", named("NodeName")),
                    ("state", named("MoveState")),
                    ("done_percent", integer(0, 100, "The percentage of the log that the new replica has received.")),
                ],
            ),
        ),
    ]
}

fn members() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "NodeStatus",
            response(
                "A node of the cluster.",
                [
                    ("name", named("NodeName")),
                    ("zone", string_or_null("The node's failure domain, such as a data center.")),
                    ("state", named("NodeState")),
                    (
                        "down_since",
                        count_or_null("When an unreachable or unknown node was declared dead, in Unix milliseconds."),
                    ),
                    ("http", string_or_null("The client address.")),
                    ("peer", string_or_null("The peer address.")),
                    ("version", string_or_null("The server version.")),
                    ("build", string_or_null("The commit that the server was built from.")),
                    ("protocol", count("The newest protocol version that the node supports.")),
                    ("uptime_s", count_or_null("Uptime in seconds.")),
                    ("sessions", count_or_null("Live sessions in the partitions that the node leads.")),
                    ("connections", count_or_null("Open client connections.")),
                    ("user_actors", count_or_null("The number of users loaded in memory.")),
                    ("partitions_led", count_or_null("The number of partitions that the node leads.")),
                    ("partitions_held", count_or_null("The number of partitions with a replica on the node.")),
                    ("rss_bytes", count_or_null("Resident memory in bytes.")),
                    ("store_bytes", count_or_null("The size of the data directory in bytes.")),
                    ("disk_available_bytes", count_or_null("Free space on the data volume in bytes.")),
                    ("disk_size_bytes", count_or_null("The size of the data volume in bytes.")),
                    ("replica_lag_ms", count_or_null("The age of the oldest committed log entry that the node lacks.")),
                    ("replica_lag_entries", count_or_null("The number of committed log entries that the node lacks.")),
                ],
            ),
        ),
        (
            "PartitionStatus",
            response(
                "A partition: a share of the users, replicated by one Raft group.",
                [
                    ("id", count("The partition's number.")),
                    ("leader", named_or_null("NodeName", "The partition's leader.")),
                    ("term", count_or_null("The leader's Raft term.")),
                    ("replicas", list(named("NodeName"))),
                    ("committed", count_or_null("The index of the last committed log entry.")),
                    ("applied", named("AppliedIndexes")),
                    ("users", count_or_null("Users with stored data.")),
                    ("online", count_or_null("Users with a live session.")),
                    ("healthy", boolean("Whether the leader has recently confirmed its leadership.")),
                ],
            ),
        ),
        (
            "AppliedIndexes",
            map(
                count_or_null("The index of the last log entry that the replica has applied."),
                "The applied index of each replica, keyed by node name.",
            ),
        ),
    ]
}

fn responses() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "WebhookStatus",
            response(
                "The delivery state of a webhook.",
                [
                    ("name", string("The webhook's name in the settings.")),
                    ("behind_s", count_or_null("The worst lag over all nodes, in seconds; null if it is up to date.")),
                ],
            ),
        ),
        (
            "RestoreCounts",
            response(
                "The result of a restore.",
                [
                    ("restored", count("The number of users restored from the backup.")),
                    ("left_alone", count("The number of users skipped because they already exist.")),
                ],
            ),
        ),
        (
            "Located",
            response(
                "The partition and the nodes that store a user.",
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
