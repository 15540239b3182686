//! Starts a node with each file of its data directory missing or truncated. It has all its data, or it fails and changes nothing.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::Server;
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

/// Contents by relative path. A directory has none.
type Files = BTreeMap<PathBuf, Option<Vec<u8>>>;

const USERS: [&str; 3] = ["in-a-table", "in-the-journal", "in-the-wal"];

fn read_all(root: &Path) -> Files {
    let (mut files, mut left) = (Files::new(), vec![root.to_owned()]);
    while let Some(path) = left.pop() {
        left.extend(fs::read_dir(&path).into_iter().flatten().map(|entry| entry.expect("an entry").path()));
        if !path.ends_with("reserve") {
            files.insert(path.strip_prefix(root).expect("a prefix").into(), fs::read(&path).ok());
        }
    }
    files
}

fn write_all(root: &Path, files: &Files) {
    for (name, content) in files {
        let path = root.join(name);
        content
            .as_ref()
            .map_or_else(|| fs::create_dir_all(&path), |content| fs::write(&path, content))
            .expect("a write");
    }
}

async fn files_after_a_crash() -> Files {
    let mut node = Server::launch().set("cluster.partitions", 1).start();
    for (at, user) in USERS.into_iter().enumerate() {
        if at > 0 {
            node.terminate();
            if at == 1 {
                rollcall_cluster::compact::compact(&node.data).expect("a compaction");
            }
            node.restart();
        }
        let _ = node.service().put(&format!("/v1/users/{user}/profile"), json!({"name": user})).await.must(200);
    }
    node.kill9();
    read_all(&node.data)
}

/// What is wrong with a start from `files`, of which `damaged` is one.
async fn violation(files: &Files, damaged: &Path) -> Option<String> {
    let dir = tempfile::tempdir().expect("a directory");
    write_all(dir.path(), files);
    match Server::launch().set("cluster.partitions", 1).start_on(dir.path()) {
        Ok(node) => {
            for user in USERS {
                let reply = node.service().get(&format!("/v1/users/{user}/profile")).await;
                if reply.status != 200 || reply.must(200)["name"] != user {
                    return Some(format!("{user} is lost"));
                }
            }
            None
        }
        Err(failed) if damaged.ends_with("lock") || !matches!(failed.status.code(), Some(1 | 2)) => {
            Some(failed.printed)
        }
        Err(_) => {
            let after = read_all(dir.path());
            let changed: BTreeSet<_> =
                files.keys().chain(after.keys()).filter(|name| files.get(*name) != after.get(*name)).collect();
            (!changed.is_empty()).then(|| format!("the failed start changed {changed:?}"))
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_with_a_damaged_file_recovers_all_data_or_changes_nothing() {
    let intact = files_after_a_crash().await;
    assert!(intact.keys().any(|name| name.parent() == Some(Path::new("store/state/keyspaces/1/tables"))));
    let mut violations = Vec::new();
    for (name, content) in intact.iter().filter_map(|(name, content)| Some((name, content.as_ref()?))) {
        // Some files end in preallocated space.
        let half = content.iter().rposition(|byte| *byte != 0).map(|last| last / 2);
        for length in BTreeSet::from([None, half.map(|_| 0), half]) {
            let mut files = intact.clone();
            files.remove(name);
            files.extend(length.map(|length| (name.clone(), Some(content[..length].to_vec()))));
            let found = violation(&files, name).await;
            violations.extend(found.map(|found| format!("{} with length {length:?}: {found}", name.display())));
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}
