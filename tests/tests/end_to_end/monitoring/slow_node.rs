//! What an operator sees of a node that keeps stalling. `cluster/tests/slow_nodes.rs` counts the elections, and covers the recovery.

use rollcall_tests::{ProcessCluster, Server, eventually};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::sleep;

const TRACEPARENT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

async fn stutter(node: &Server) {
    loop {
        node.pause();
        sleep(Duration::from_millis(700)).await;
        node.wake();
        sleep(Duration::from_millis(300)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalling_node_is_named_in_the_log_the_status_and_the_metrics_and_leads_nothing() {
    let plan = ProcessCluster::plan(3).set("log.slow_request_ms", 300).set("log.format", "json");
    // No election may take the partitions away first.
    let cluster = plan.set("cluster.election_ms", 1_500).start().await;
    let writer = cluster.person_at_home(0, "writer", 2).await;
    let observe = async {
        let line = eventually("a slow request is logged", async || {
            let body = json!({"status": "dnd"});
            let headers = [("x-request-id", "late"), ("traceparent", TRACEPARENT)];
            writer.send("PUT", "/v1/users/me/status", &headers, Some(&body)).await;
            let log = cluster.node(0).output().err();
            let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            let mut lines = lines.map(|line| line.get("fields").unwrap_or(&line).clone());
            lines.find(|line| {
                line["request_id"] == "late" && line["home"] == "n3" && line["home_ms"].as_u64() > Some(200)
            })
        })
        .await;
        assert_eq!([&line["message"], &line["route"]], ["slow request", "/v1/users/{user}/status"]);
        assert_eq!(
            [&line["subject"], &line["scope"], &line["trace_id"]],
            [writer.id.as_str(), "user", &TRACEPARENT[3..35]]
        );
        assert!(line["partition"].is_u64() && line["admission_ms"] == 0, "{line}");

        let status = cluster
            .until_status(0, "n3 is slow and leads nothing", |status| {
                let is_named = status.warnings("slow_node").any(|warning| {
                    warning["nodes"] == json!(["n3"]) && warning["detail"].to_string().contains("responds slowly")
                });
                is_named && status.healthy() && !status.led().contains_key("n3")
            })
            .await;
        assert!(["peer_rtt_ms", "sync_p99_ms"].iter().all(|field| status.node("n1")[field].is_u64()), "{status:?}");
    };
    tokio::select! {
        () = stutter(cluster.node(2)) => {}
        () = observe => cluster.node(2).wake(),
    }
    assert_eq!(cluster.node(2).metric("rollcall_slow").await, 1);
    let metrics = cluster.admin(0).get("/metrics").await.body;
    for series in ["\nrollcall_slow 0", "\nrollcall_sync_p99_seconds ", "\nrollcall_peer_rtt_seconds{node=\"n2\"} "] {
        assert!(metrics.contains(series), "{series}");
    }
    cluster
        .until_status(0, "n3 recovers", |status| {
            ["slow_node", "node_recovering"].map(|code| status.warnings(code).count()) == [0, 1]
        })
        .await;
}
