//! Follows `docs/operations/change-the-partition-count.md`, including its rollback.

use crate::monitoring::events::{assert_ends, start};
use rollcall_tests::{Client, FORMING_MAX, ProcessCluster};
use serde_json::{Value, json};
use std::fs;

/// Stops all nodes, renames their data directories to `aside`, and starts them with those named `back`, or else with none.
async fn switch(cluster: &mut ProcessCluster, partitions: usize, aside: &str, back: Option<&str>) {
    (0..3).for_each(|at| cluster.kill9(at));
    for at in 0..3 {
        let data = &cluster.node(at).data;
        fs::rename(data, data.with_extension(aside)).expect("a data directory");
        if let Some(back) = back {
            fs::rename(data.with_extension(back), data).expect("the old data directory");
        }
        cluster.relaunch(at, |launch| launch.set("cluster.partitions", partitions).set("cluster.await_restore", true));
    }
    cluster.restart_all();
    assert_ends(
        start(cluster, &["status", "--wait", "2m", "--expect-nodes", "3"]),
        0,
        &format!("{partitions} partitions"),
    );
    cluster.await_formed(FORMING_MAX).await;
}

/// The manual status and the contacts of each user.
async fn stored(users: &[Client]) -> Vec<Value> {
    let mut all = Vec::new();
    for user in users {
        all.push(user.get("/v1/users/me/status").await.must(200)["setting"].take());
        all.push(user.get("/v1/users/me/contacts").await.must(200));
    }
    all
}

#[tokio::test]
async fn users_and_their_tokens_survive_a_new_partition_count_and_its_rollback() {
    let mut cluster = ProcessCluster::plan(3).set("cluster.partitions", 3).start().await;
    let users: Vec<Client> = (0..12).map(|n| cluster.person(n % 3, "user")).collect();
    for (user, contact) in users.iter().zip(users.iter().rev()) {
        user.adds(contact).await;
        user.set_status(json!({"status": "dnd", "text": user.id})).await;
    }
    let before = stored(&users).await;
    assert_ends(start(&cluster, &["backup", "users.backup"]), 0, "12 users");
    assert_ends(start(&cluster, &["restore", "--check", "users.backup"]), 0, "12 users");

    switch(&mut cluster, 7, "old", None).await;
    assert_ends(start(&cluster, &["restore", "users.backup", "--strict"]), 0, "12 users restored and 0 skipped");
    assert_eq!(stored(&users).await, before);

    switch(&mut cluster, 3, "new", Some("old")).await;
    assert_eq!(stored(&users).await, before);
}
