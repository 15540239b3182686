//! `rollcall compact` works on the directory of a stopped node, and keeps all its data.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Piped, Server, eventually};
use serde_json::json;
use std::{fs, os::unix::fs::MetadataExt as _};

#[tokio::test]
async fn compact_rewrites_the_database_of_a_stopped_node_only() {
    let mut server = Server::launch().set("cluster.partitions", 2).start();
    let alice = server.client("alice", "user");
    alice.set_status(json!({"status": "dnd", "text": "still here"})).await;
    let (directory, data) = (server.directory.clone(), server.data.display().to_string());
    let compact = |data: &str| {
        let mut command = Piped::start(&directory, &["compact", "--data-dir", data], &[]);
        (command.finish().code(), command.output.to_string())
    };
    let database = server.data.join("store/db");
    let inode = || fs::metadata(&database).expect("a database").ino();
    let before = inode();

    let (code, said) = compact(&data);
    assert!(code == Some(1) && said.contains("in use by another process"), "{said}");
    let (code, said) = compact("missing");
    assert!(code == Some(1) && said.contains("contains no node data"), "{said}");
    assert!(!directory.join("missing").exists());

    // After a kill, the last write is only in the WAL.
    server.kill9();
    let (code, said) = compact(&data);
    assert!(code == Some(0) && said.contains("compacted the database from"), "{said}");
    assert_ne!(inode(), before);
    server.restart();
    let alice = server.client("alice", "user");
    assert_eq!(alice.get("/v1/users/me/status").await.must(200)["setting"]["text"], "still here");
    let is_logged = || server.output().err().contains("opened the store sync_ms=");
    eventually("the phases of the start", async || is_logged().then_some(())).await;
}
