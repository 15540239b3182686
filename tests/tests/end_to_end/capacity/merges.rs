//! The disk space that the state store's merges take and give back.

use super::{disk::SmallDisk, until_warning};
use rollcall_cluster::disk::{Batch, Disk as _, FjallDisk};
use rollcall_testkit::skip::not_run;
use rollcall_tests::{Server, eventually};
use serde_json::json;
use std::{fs, path::Path};

/// The ids of the table files.
fn tables(data: &Path) -> Vec<u64> {
    let files = fs::read_dir(data.join("store/state/keyspaces/1/tables")).expect("a directory");
    files.flatten().filter_map(|file| file.file_name().to_str()?.parse().ok()).collect()
}

/// Writes 600 KB.
async fn write_profiles(node: &Server, name: &str) {
    let service = node.service();
    for n in 0..150 {
        let profile = json!({"name": name, "meta": {"text": "x".repeat(4_000)}});
        let _ = service.put(&format!("/v1/users/u{n}/profile"), profile).await.must(200);
    }
}

/// A node with tables 0 to 3, and a memtable that lacks 256 KiB. Its next flush starts a merge of 80 MiB.
async fn about_to_merge(data: &Path) -> Server {
    let mut node = Server::launch().set("limits.compaction_s", 0).start_on(data).expect("a node");
    write_profiles(&node, "first").await;
    node.terminate();
    // Rows outside of all partitions are much faster to write than users.
    let store = FjallDisk::open(&data.join("store/state"), 1 << 20).expect("a store");
    for (table, rows) in (0..).zip([64, 64, 64, 64, 63]) {
        let mut batch = Batch::default();
        (0..rows).for_each(|row| batch.set(vec![9, row, table], Some(vec![1; 256 << 10])));
        store.apply(batch).expect("a write");
        // Each flush makes a version, and so does the move of the first table to the last level.
        let version = data.join(format!("store/state/keyspaces/1/v{}", table + 2));
        eventually("the memtable is flushed", async || (rows < 64 || version.exists()).then_some(())).await;
    }
    store.sync().expect("a sync");
    store.close();
    node.restart();
    node
}

async fn until_only_merged_tables_remain(data: &Path) {
    eventually("the inputs of the merge are deleted", async || tables(data).iter().all(|id| *id > 3).then_some(()))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn merged_tables_are_deleted_without_further_writes() {
    let dir = tempfile::tempdir().unwrap();
    let node = about_to_merge(dir.path()).await;
    write_profiles(&node, "second").await;
    until_only_merged_tables_remain(dir.path()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn growth_leaves_room_for_a_merge_and_a_merge_waits_for_room() {
    let Some(disk) = SmallDisk::of_mib(512) else { return not_run("needs root to mount a tmpfs") };
    let mut node = about_to_merge(&disk.data()).await;
    // Well above 5%.
    disk.leave(40 << 20);
    until_warning(&node, "disk_full", true).await;
    eventually("growth is rejected", async || {
        let [user] = node.people(["new"]);
        (user.put_bare("/v1/users/me/contacts/carol").await.status == 503).then_some(())
    })
    .await;
    write_profiles(&node, "second").await;
    assert!(node.terminate().success());
    assert_eq!(tables(&disk.data()).len(), 4, "the flush is postponed");

    node.restart();
    disk.free();
    until_warning(&node, "disk_full", false).await;
    write_profiles(&node, "third").await;
    until_only_merged_tables_remain(&disk.data()).await;
}
