//! The cluster endpoints, which every node serves alike, and who may use them.

use super::usual as server;
use rollcall_tests::{eventually, exchange};
use serde_json::{Value, json};

fn fields(value: &Value) -> Vec<&str> {
    let mut fields: Vec<&str> = value.as_object().expect("an object").keys().map(String::as_str).collect();
    fields.sort_unstable();
    fields
}

#[tokio::test]
async fn every_node_reports_on_the_whole_cluster() {
    let admin = server().admin();
    for _ in 0..super::NODES {
        let status = admin.get("/v1/cluster/status").await.must(200);
        assert_eq!((&status["nodes_up"], &status["nodes_total"]), (&json!(super::NODES), &json!(super::NODES)));
        assert_eq!(status["healthy"], true);
        assert_eq!(status["nodes"].as_array().map(Vec::len), Some(super::NODES));
    }
}

#[tokio::test]
async fn the_status_has_exactly_the_listed_fields() {
    let status = server().admin().get("/v1/cluster/status").await.must(200);
    let whole = "cluster_id healthy last_backup_at moves nodes nodes_total nodes_up partitions protocol ring version warnings webhooks";
    assert_eq!(fields(&status), whole.split(' ').collect::<Vec<_>>());
    assert_eq!(fields(&status["ring"]), ["epoch", "partitions", "replication"]);
    let node = "build connections disk_available_bytes disk_size_bytes down_since gateways http name partitions_held partitions_led \
        peer peer_rtt_ms protocol replica_lag_entries replica_lag_ms rss_bytes sessions state store_bytes sync_p99_ms \
        unerased_since uptime_s user_actors version zone";
    for row in status["nodes"].as_array().expect("nodes") {
        assert_eq!(fields(row), node.split(' ').collect::<Vec<_>>());
    }
    let partition = "applied committed healthy id leader online replicas term users";
    for row in status["partitions"].as_array().expect("partitions") {
        assert_eq!(fields(row), partition.split(' ').collect::<Vec<_>>());
        assert_eq!(row["replicas"].as_array().map(Vec::len), Some(super::NODES), "one node one replica, three three");
    }
}

#[tokio::test]
async fn every_node_shows_recent_metrics_of_all_nodes_at_five_second_intervals() {
    let admin = server().admin();
    let point = "at by_status changes commit_p50_ms commit_p99_ms connections cpu_percent deliveries errors online \
        request_p99_ms requests rss_bytes sessions";
    for _ in 0..super::NODES {
        let figures = eventually("each node has two points", async || {
            let figures = admin.get("/v1/cluster/figures").await.must(200);
            let nodes = figures["nodes"].as_array().expect("nodes");
            let has_two = |node: &Value| node["points"].as_array().is_some_and(|points| points.len() >= 2);
            (nodes.len() == super::NODES && nodes.iter().all(has_two)).then_some(figures)
        })
        .await;
        assert_eq!((fields(&figures), &figures["every_ms"]), (vec!["every_ms", "nodes"], &json!(5_000)));
        for node in figures["nodes"].as_array().expect("nodes") {
            assert_eq!(fields(node), ["name", "points"]);
            let points = node["points"].as_array().expect("points");
            assert_eq!(fields(&points[0]), point.split(' ').collect::<Vec<_>>());
            assert!(points[0]["at"].as_u64() < points[1]["at"].as_u64(), "oldest first: {node}");
        }
    }
}

#[tokio::test]
async fn every_node_lists_the_events_newest_first() {
    let admin = server().admin();
    for _ in 0..super::NODES {
        let body = admin.get("/v1/cluster/events").await.must(200);
        assert_eq!(fields(&body), ["events"]);
        let events = body["events"].as_array().expect("events");
        for (event, id) in events.iter().rev().zip(1_u64..) {
            assert_eq!((fields(event), &event["id"]), (vec!["at", "id", "kind", "message", "node"], &json!(id)));
        }
        assert_eq!(events.last().expect("an event")["kind"], "cluster_created");
    }
    let newest = admin.get("/v1/cluster/events?limit=1").await.must(200);
    assert_eq!(newest["events"].as_array().map(Vec::len), Some(1));
    for query in ["limit=0", "limit=1001", "limit=x", "cursor=1"] {
        admin.get(&format!("/v1/cluster/events?{query}")).await.problem(400, "invalid_request");
    }
}

#[tokio::test]
async fn every_node_reports_the_same_location_for_a_user() {
    let (admin, [alice]) = (server().admin(), server().people(["alice"]));
    let path = format!("/v1/cluster/locate/{}", alice.id);
    let first = admin.get(&path).await.must(200);
    assert_eq!(fields(&first), ["leader", "partition", "replicas", "user"]);
    for _ in (0..super::NODES).skip(1) {
        assert_eq!(admin.get(&path).await.must(200)["partition"], first["partition"]);
    }
}

#[tokio::test]
async fn an_unknown_node_is_neither_drained_nor_removed() {
    let admin = server().admin();
    admin.delete("/v1/cluster/nodes/nobody").await.problem(404, "not_found");
    admin.send("POST", "/v1/cluster/nodes/nobody/drain", &[], None).await.problem(404, "not_found");
    admin.delete("/v1/cluster/nodes/nobody/drain").await.problem(404, "not_found");
    let detail = admin.delete("/v1/cluster/nodes/no%20body").await.problem(400, "invalid_request");
    assert!(detail.starts_with("name:"), "{detail}");
}

#[tokio::test]
async fn the_cluster_endpoints_need_the_scope_admin() {
    let [alice] = server().people(["alice"]);
    for client in [alice, server().service()] {
        for path in ["/v1/cluster/status", "/v1/cluster/figures", "/v1/cluster/events", "/v1/cluster/locate/alice"] {
            client.get(path).await.problem(403, "forbidden");
        }
        client.delete("/v1/cluster/nodes/n1").await.problem(403, "forbidden");
        client.delete("/v1/cluster/nodes/n1/drain").await.problem(403, "forbidden");
        client.send("POST", "/v1/cluster/nodes/n1/drain", &[], None).await.problem(403, "forbidden");
    }
}

#[tokio::test]
async fn health_and_readiness_need_no_token() {
    for path in ["/healthz", "/readyz"] {
        let reply = exchange(&server().address(), &format!("GET {path} HTTP/1.1"), b"").await;
        assert_eq!(reply.must(200), json!({"status": "ok"}), "{path}");
    }
}

#[tokio::test]
async fn a_user_is_located_by_a_valid_id_whether_or_not_it_was_ever_seen() {
    let admin = server().admin();
    let located = admin.get("/v1/cluster/locate/never-was-anybody").await.must(200);
    assert_eq!(located["user"], "never-was-anybody");
    let status = admin.get("/v1/cluster/status").await.must(200);
    let names: Vec<&Value> = status["nodes"].as_array().expect("nodes").iter().map(|n| &n["name"]).collect();
    assert!(names.contains(&&located["leader"]), "{located}");
    let replicas = located["replicas"].as_array().expect("replicas");
    assert_eq!(replicas.len(), super::NODES);
    assert!(replicas.iter().all(|r| names.contains(&r)), "{located}");
    assert!(located["partition"].as_u64() < status["ring"]["partitions"].as_u64());
    for bad in ["a%20b", "%C3%A4", "a%25b"] {
        let detail = admin.get(&format!("/v1/cluster/locate/{bad}")).await.problem(400, "invalid_request");
        assert!(detail.starts_with("user:"), "{bad}: {detail}");
    }
}

#[tokio::test]
async fn the_status_counts_match_the_state_of_the_cluster() {
    let [alice] = server().people(["alice"]);
    let _socket = alice.connect("watch=none").await;
    let admin = server().admin();
    rollcall_tests::eventually("the session and the connection are counted", async || {
        let status = admin.get("/v1/cluster/status").await.must(200);
        let sum = |field: &str| -> u64 {
            status["nodes"].as_array().into_iter().flatten().filter_map(|n| n[field].as_u64()).sum()
        };
        let partitions = status["partitions"].as_array().map_or(0, Vec::len);
        let all_led = usize::try_from(sum("partitions_led")) == Ok(partitions);
        (sum("sessions") > 0 && sum("connections") > 0 && all_led).then_some(())
    })
    .await;
    let status = admin.get("/v1/cluster/status").await.must(200);
    assert_eq!(status["ring"]["replication"], super::NODES);
    for node in status["nodes"].as_array().expect("nodes") {
        assert_eq!(node["state"], "up", "{node}");
        if cfg!(target_os = "linux") {
            assert!(node["rss_bytes"].as_u64() > Some(1_000_000), "{node}");
        } else {
            rollcall_testkit::skip::not_run("rss_bytes needs /proc");
        }
    }
}

#[tokio::test]
async fn readiness_and_health_reject_other_methods_and_ignore_an_invalid_token() {
    for path in ["/healthz", "/readyz"] {
        let reply = exchange(&server().address(), &format!("POST {path} HTTP/1.1\nContent-Length: 0"), b"").await;
        assert_eq!(reply.status, 405, "{path}");
        let head = format!("GET {path} HTTP/1.1\nAuthorization: Bearer nonsense");
        assert_eq!(exchange(&server().address(), &head, b"").await.status, 200, "{path}");
    }
}
