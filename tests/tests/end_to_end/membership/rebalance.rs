//! `rollcall rebalance` moves the surplus sockets of a node, and leaves gateways alone.

use crate::monitoring::events::start;
use rollcall_tests::{FORMING_MAX, ProcessCluster, eventually};
use serde_json::json;

const PATH: &str = "/v1/cluster/rebalance";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oldest_sockets_resume_elsewhere_and_gateways_stay() {
    let cluster = ProcessCluster::plan(2).set("presence.grace_ms", "1m").start().await;
    cluster.service(0).post(PATH, json!({})).await.problem(403, "forbidden");
    cluster.admin(0).post(PATH, json!({"node": "n1"})).await.problem(400, "invalid_request");
    // They are the oldest connections, and would raise the mean if they counted.
    let mut gateways = [cluster.service(0).gateway("").await, cluster.service(0).gateway("").await];
    let accepted = async || Some(cluster.admin(1).post(PATH, json!({})).await).filter(|reply| reply.status == 202);
    assert_eq!(eventually("a rebalance without clients", accepted).await.json(), json!({"moving": 0}));
    let users = ["alice", "bob", "carol", "dave"].map(|stem| cluster.person(0, stem));
    let mut sockets = Vec::new();
    for user in &users {
        sockets.push(user.connect("watch=none").await);
    }

    let output = eventually("the rebalance starts", async || {
        let mut command = start(&cluster, &["rebalance"]);
        let (status, output) = (command.finish(), command.output.to_string());
        println!("{output}");
        status.success().then_some(output)
    })
    .await;
    assert!(output.contains("moving 2 connections"), "{output}");
    for (user, socket) in users.iter().zip(&mut sockets).take(2) {
        socket.ends_with("drain", 4000, true).await;
        *socket = cluster.elsewhere(user, 1).connect(&format!("watch=none&resume={}", socket.resume())).await;
        assert_eq!(socket.welcome["resumed"], true);
    }

    for socket in sockets.iter_mut().chain(&mut gateways) {
        assert_eq!(socket.ask(json!({"type": "ping"})).await["type"], "pong");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_more_sockets_move_than_the_other_nodes_have_room_for() {
    let mut cluster =
        ProcessCluster::plan(3).set("presence.grace_ms", "1m").set("limits.connections_per_user", 1).prepare().await;
    cluster.relaunch(1, |launch| launch.set("limits.connections", 2));
    cluster.restart_all();
    cluster.await_formed(FORMING_MAX).await;
    let mut sockets = Vec::new();
    for _ in 0..12 {
        sockets.push(cluster.person(0, "user").connect("watch=none").await);
    }
    let accepted = async || Some(cluster.admin(0).post(PATH, json!({})).await).filter(|reply| reply.status == 202);
    assert_eq!(eventually("the rebalance starts", accepted).await.json(), json!({"moving": 4}));
}
