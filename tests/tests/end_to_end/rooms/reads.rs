//! A room read that is not stale lacks no one who is within their grace period.

use rollcall_presence::{RoomId, partition_of_room};
use rollcall_tests::{FORMING_MAX, ProcessCluster, Socket, eventually};
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_waits_for_a_session_that_has_resumed_but_not_rejoined() {
    let mut cluster = ProcessCluster::plan(3).set("cluster.partitions", 3).set("presence.grace_ms", "5m").start().await;
    let partition = usize::from(partition_of_room(&RoomId::new("call").unwrap(), 3).0);
    let home = cluster.place(cluster.status(0).await.unwrap().partitions()[partition]["leader"].as_str().unwrap());
    let other = (home + 1) % 3;
    let alice = cluster.client(home, &cluster.person_at_home(home, "alice", other).await.id, "service");
    let mut old = alice.connect("watch=none").await;
    old.join("call", json!({})).await;

    cluster.kill9(home);
    let query = format!("watch=none&resume={}", old.resume());
    let new = Socket::connect(&cluster.node(other).address, &alice.token, &query).await;
    assert_eq!(new.welcome["resumed"], true);
    cluster.restart(home);
    cluster.await_formed(FORMING_MAX).await;
    let mut reads = 0;
    eventually("enough reads", async || {
        let reply = cluster.service(home).get("/v1/rooms/call").await;
        assert!(reply.status != 200 || reply.json()["stale"] == true || reply.json()["total"] == 1, "{reply:?}");
        reads += usize::from(reply.status == 200);
        (reads == 50).then_some(())
    })
    .await;
}
