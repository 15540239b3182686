//! A deleted user's data leaves the files of every node while they serve, also of one that was down.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{ProcessCluster, Server, eventually};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const SECRET: &str = "only-alice-knows";
const AGE: &str = "rollcall_unerased_age_seconds";

fn files_with_secret(directory: &Path) -> Vec<PathBuf> {
    let found = Command::new("grep").args(["-rlsF", SECRET]).arg(directory).output().expect("grep").stdout;
    String::from_utf8_lossy(&found).lines().map(PathBuf::from).collect()
}

async fn write_secrets(node: &Server) {
    let service = node.service();
    let _ = service.put("/v1/users/alice/profile", json!({"name": format!("{SECRET} name")})).await.must(200);
    let _ = service
        .put("/v1/users/alice/status", json!({"status": "dnd", "text": format!("{SECRET} text")}))
        .await
        .must(200);
    for list in ["contacts", "blocks"] {
        let _ = service.put_bare(&format!("/v1/users/alice/{list}/{SECRET}-{list}")).await.must(204);
    }
}

async fn until_erased(node: &Server) {
    let is_erased = async || node.metric(AGE).await == 0 && files_with_secret(&node.data).is_empty();
    eventually("the erasure", async || is_erased().await.then_some(())).await;
}

async fn unerased_since(node: &Server) -> Value {
    node.admin().get("/v1/cluster/status").await.must(200)["nodes"][0]["unerased_since"].take()
}

#[tokio::test]
async fn every_replica_erases_its_files_also_one_that_missed_the_deletion() {
    let mut cluster =
        ProcessCluster::plan(3).set("cluster.partitions", 2).set("cluster.erase_within_s", 2).start().await;
    write_secrets(cluster.node(0)).await;
    let has_state = async || (!files_with_secret(&cluster.node(2).data.join("store/state")).is_empty()).then_some(());
    eventually("a checkpoint has the data", has_state).await;
    cluster.terminate(2);
    eventually("the deletion", async || {
        (cluster.service(0).delete("/v1/users/alice").await.status == 204).then_some(())
    })
    .await;
    for at in 0..2 {
        until_erased(cluster.node(at)).await;
    }
    cluster.restart(2);
    until_erased(cluster.node(2)).await;
}

#[tokio::test]
async fn a_pending_erasure_is_shown_survives_a_kill_and_warns_while_it_fails() {
    let mut node = Server::launch().set("cluster.partitions", 1).start();
    write_secrets(&node).await;
    assert_eq!((unerased_since(&node).await, node.metric(AGE).await), (Value::Null, 0));
    let _ = node.service().delete("/v1/users/alice").await.must(204);
    let since = unerased_since(&node).await;
    assert!(since.is_u64());
    // The record of the deletion is durable before any later write.
    let _ = node.service().put("/v1/users/bob/status", json!({"status": "dnd"})).await.must(200);
    node.kill9();
    let (database, elsewhere) = (node.data.join("store/db"), node.data.join("elsewhere"));
    fs::rename(&database, &elsewhere).and_then(|()| std::os::unix::fs::symlink(&elsewhere, &database)).expect("a link");
    node.relaunch(|launch| launch.set("cluster.erase_within_s", 2));
    node.restart();
    node.output().until_logged("not erased from the files yet: store/db is a symbolic link").await;
    assert_eq!(unerased_since(&node).await, since);
    assert_eq!(node.metric(r#"rollcall_warnings{code="erasure_late"}"#).await, 1);
    let _ = node.service().put("/v1/users/bob/status", json!({"status": "away"})).await.must(200);
    node.kill9();
    fs::rename(&elsewhere, &database).expect("the file");
    node.restart();
    until_erased(&node).await;
    assert_eq!(unerased_since(&node).await, Value::Null);
}
