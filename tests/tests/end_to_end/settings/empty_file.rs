//! Starts with an empty configuration file.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use super::reload_mistakes::{audit_after, replace};
use rollcall_tests::Piped;
use std::{
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};
use tempfile::TempDir;

const SETTINGS: &str = "limits.history_entries = 5000";
const DATA_DIR: &str = "ROLLCALL_NODE__DATA_DIR";

/// A configuration file, a working directory and an environment.
struct Host {
    root: TempDir,
    env: Vec<(&'static str, &'static str)>,
}

impl Host {
    fn new(env: &[(&'static str, &'static str)]) -> Self {
        let root = tempfile::tempdir().expect("a directory");
        fs::create_dir(root.path().join("work")).expect("a directory");
        Self { root, env: [env, &[("ROLLCALL_CLUSTER__PARTITIONS", "1")]].concat() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn write(&self, text: &str) {
        replace(&self.path("rollcall.toml"), text);
    }

    fn run(&self, command: &str) -> Piped {
        let line = format!("{command} --http 127.0.0.1:0 --peer 127.0.0.1:0");
        Piped::start(&self.path("work"), &Vec::from_iter(line.split(' ')), &self.env)
    }

    /// Starts a node with this file, and waits until it serves. It is killed when it is dropped.
    fn serve(&self, text: &str) -> Piped {
        self.write(text);
        ready(self.run("serve --config ../rollcall.toml"))
    }

    #[track_caller]
    fn assert_rejects(&self, text: &str, reason: &str) {
        self.write(text);
        let before = files(self.root.path());
        for command in ["config --check", "serve"] {
            let mut run = self.run(&format!("{command} --config ../rollcall.toml"));
            assert_eq!(run.end().code(), Some(2), "{command}: {}", run.output);
            let error = run.output.err();
            let parts = ["rollcall.toml is empty", reason, "Restore the file", "webhooks = []"];
            assert!(parts.iter().all(|part| error.contains(part)), "{error}");
        }
        assert_eq!(files(self.root.path()), before);
    }
}

fn ready(node: Piped) -> Piped {
    node.output.line("the node's address", |line| line.starts_with("listening on"));
    node
}

/// Everything in `path`, with the time of its last change.
fn files(path: &Path) -> Vec<(PathBuf, SystemTime)> {
    let entries = fs::read_dir(path).into_iter().flatten().flat_map(|entry| files(&entry.expect("an entry").path()));
    let modified = fs::metadata(path).and_then(|metadata| metadata.modified()).expect("a time");
    let mut all = Vec::from_iter(entries.chain([(path.to_owned(), modified)]));
    all.sort();
    all
}

#[test]
fn a_node_that_had_settings_rejects_an_empty_file_until_the_defaults_are_chosen() {
    let host = Host::new(&[(DATA_DIR, "../data")]);
    drop(host.serve(SETTINGS));
    for empty in ["", "# Generated\n[limits]\n"] {
        host.assert_rejects(empty, "last ran with settings");
    }
    drop(host.serve("webhooks = []"));
    host.assert_rejects("", "last ran with settings");
    drop(ready(host.run("serve")));
    drop(host.serve(""));
}

#[test]
fn a_start_that_fails_does_not_count_as_the_last_one() {
    let host = Host::new(&[(DATA_DIR, "../data")]);
    let running = host.serve(SETTINGS);
    assert_eq!(host.run("serve").end().code(), Some(1), "the directory is in use");
    drop(running);
    host.assert_rejects("", "last ran with settings");
}

#[test]
fn a_node_that_never_had_settings_starts_with_an_empty_file() {
    for data_dir in ["rollcall-data", "."] {
        let host = Host::new(&[(DATA_DIR, data_dir)]);
        drop(host.serve(""));
        drop(host.serve(""));
        let mut check = host.run("config --check --config ../rollcall.toml");
        assert!(check.end().success() && check.output.err().contains("file is empty"), "{}", check.output);
    }
}

#[tokio::test]
async fn settings_that_a_reload_has_read_count_too() {
    let host = Host::new(&[(DATA_DIR, "../data")]);
    let node = host.serve("");
    for (text, result) in [("log.slow_request_ms = 5000", r#"result="ok""#), ("", r#"result="failed""#)] {
        let audit = audit_after(&node.output, "file_changed", || host.write(text)).await;
        assert!(audit.contains(result), "{audit}");
    }
    drop(node);
    host.assert_rejects("", "last ran with settings");
}

#[test]
fn a_node_in_its_data_directory_creates_no_second_cluster() {
    let host = Host::new(&[]);
    drop(host.serve("node.data_dir = '.'"));
    host.assert_rejects("", "last ran with settings");
    fs::remove_file(host.path("work/config-source")).expect("a record, which 0.5.0 does not write");
    host.assert_rejects("", "is a data directory");
}

#[test]
fn a_directory_without_a_record_rejects_an_empty_file_only_if_it_is_the_working_directory() {
    let [inside, outside] = [".", "../data"].map(|data_dir| {
        let host = Host::new(&[(DATA_DIR, data_dir)]);
        drop(host.serve(""));
        fs::remove_file(host.path("work").join(data_dir).join("config-source")).expect("a record");
        host
    });
    inside.assert_rejects("", "is a data directory");
    drop(outside.serve(""));
}

#[test]
fn a_systemd_service_with_its_data_on_another_disk_creates_no_second_cluster() {
    let host = Host::new(&[("STATE_DIRECTORY", "../work")]);
    drop(host.serve("node.data_dir = '../disk'"));
    host.assert_rejects("", "last ran with settings");
}
