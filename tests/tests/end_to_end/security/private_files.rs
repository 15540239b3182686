//! The files of a node are only accessible to their owner, since they contain contacts, blocks, histories and keys.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::Server;
use serde_json::json;
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

/// The modes of `path` and of everything below it.
fn modes(path: &Path) -> Vec<(PathBuf, u32)> {
    let metadata = fs::metadata(path).expect("a file");
    let mut all = vec![(path.to_owned(), metadata.permissions().mode() & 0o777)];
    if metadata.is_dir() {
        let entries = fs::read_dir(path).expect("a directory").map(|entry| entry.expect("an entry").path());
        all.extend(entries.flat_map(|path| modes(&path)));
    }
    all
}

fn demand_closed(data: &Path) {
    let open = modes(data).into_iter().filter(|(_, mode)| mode & 0o077 != 0);
    let open: Vec<String> = open.map(|(path, mode)| format!("{} ({mode:o})", path.display())).collect();
    assert!(open.is_empty(), "others can get at {open:?}");
}

/// Makes the files readable for everyone, like a version that did not restrict them.
fn open_up(data: &Path) {
    for (path, mode) in modes(data).into_iter().filter(|(path, _)| path.extension().is_none_or(|e| e != "key")) {
        let others = if path.is_dir() { 0o055 } else { 0o044 };
        fs::set_permissions(path, Permissions::from_mode(mode | others)).expect("a file of this process's own");
    }
}

#[tokio::test]
async fn the_data_directory_is_owner_only_and_loose_permissions_are_tightened_at_startup() {
    let mut server = Server::launch().start();
    let [alice] = server.people(["alice"]);
    alice.set_status(json!({"status": "away"})).await;
    demand_closed(&server.data);
    // The database writes further files when it starts and stops.
    assert!(server.terminate().success());
    demand_closed(&server.data);
    open_up(&server.data);
    server.restart();
    demand_closed(&server.data);
    assert!(server.terminate().success());
}

#[test]
fn a_directory_with_unrelated_files_keeps_its_permissions_and_is_named_in_a_warning() {
    let mut server = Server::launch().start();
    server.kill9();
    open_up(&server.data);
    fs::write(server.data.join("notes.txt"), "not Rollcall's").expect("a file");
    server.restart();
    let (output, named) = (server.output().clone(), server.data.display().to_string());
    assert!(server.terminate().success());
    let printed = output.to_string();
    let warned = |line: &str| line.contains("WARN") && line.contains(&named) && line.contains("notes.txt");
    assert!(printed.lines().any(warned), "{printed}");
    assert_eq!(fs::metadata(&server.data).expect("a directory").permissions().mode() & 0o777, 0o755);
    demand_closed(&server.data.join("store"));
}

#[test]
fn only_a_key_file_that_others_can_read_is_named_in_a_warning() {
    let directory = tempfile::tempdir().expect("a directory");
    let key = |name: &str, mode| {
        let file = directory.path().join(name);
        fs::write(&file, "k".repeat(64)).expect("a key");
        fs::set_permissions(&file, Permissions::from_mode(mode)).expect("a file of this process's own");
        file.display().to_string()
    };
    let (open, closed) = (key("open-key", 0o644), key("closed-key", 0o600));
    let mut server = Server::launch().set("auth.key_file", &open).set("cluster.key_file", &closed).start();
    let output = server.output().clone();
    assert!(server.terminate().success());
    let printed = output.to_string();
    let warned = |of: &str| printed.lines().any(|line| line.contains("WARN") && line.contains(of));
    assert!(warned(&open) && !warned(&closed), "{printed}");
}
