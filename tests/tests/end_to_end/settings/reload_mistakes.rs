//! Ordinary mistakes while a configuration or a key is changed.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Claims, Client, Output, Server, eventually};
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

const SECRET: &str = "a-new-secret-0123456789-0123456789";

/// Replaces a file atomically.
pub(crate) fn replace(file: &Path, text: &str) {
    let staged = file.with_extension("new");
    fs::write(&staged, text).and_then(|()| fs::rename(&staged, file)).expect("a file");
}

/// The audit line of the next reload with this trigger after `action`.
pub(crate) async fn audit_after(output: &Output, trigger: &str, action: impl FnOnce()) -> String {
    let field = format!("trigger={trigger:?}");
    let lines = || Vec::from_iter(output.err().lines().filter(|line| line.contains(&field)).map(str::to_owned));
    let before = lines().len();
    action();
    eventually("the reload", async || lines().get(before).cloned()).await
}

/// The nodes of the warnings with this code.
pub(crate) async fn warned_nodes(admin: &Client, code: &str) -> Vec<String> {
    let status = admin.get("/v1/cluster/status").await.must(200);
    let warnings = status["warnings"].as_array().expect("warnings").iter().filter(|warning| warning["code"] == code);
    let nodes = warnings.flat_map(|warning| warning["nodes"].as_array().expect("nodes"));
    nodes.map(|node| node.as_str().expect("a name").to_owned()).collect()
}

/// A node with a configuration file.
pub(crate) struct Configured {
    pub(crate) server: Server,
    file: PathBuf,
    directory: TempDir,
}

impl Configured {
    pub(crate) fn start(text: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("rollcall.toml");
        replace(&file, text);
        let server =
            Server::launch().set("cluster.partitions", 1).arg("--config").arg(file.display().to_string()).start();
        Self { server, file, directory }
    }

    /// Replaces the file and sends SIGHUP. Returns the audit line.
    pub(crate) async fn reload(&self, text: &str) -> String {
        replace(&self.file, text);
        audit_after(self.server.output(), "signal", || self.server.hang_up()).await
    }
}

#[tokio::test]
async fn a_rotation_keeps_live_tokens_and_the_generated_key_returns_only_by_name() {
    let node = Configured::start("");
    let key = node.directory.path().join("next.key");
    replace(&key, SECRET);
    let generated = format!("auth.key_file = {:?}\n", node.server.data.join("auth.key"));
    let next = format!("auth.keys = [{{ kid = 'next', algorithm = 'HS256', file = {key:?}, scopes = ['admin'] }}]");
    let token = Claims::of("ops").with("scope", "admin").kid(Some("next")).sign(SECRET);
    let (old, new) = (node.server.admin(), Client::new(&node.server.address, "ops", token));
    let statuses = async || [old.get("/v1/bans").await.status, new.get("/v1/bans").await.status];

    node.reload(&format!("{generated}{next}")).await;
    assert_eq!(statuses().await, [200, 200]);
    node.reload(&next).await;
    for slip in ["", "# Generated\n[auth]\n", "log.slow_request_ms = 5000"] {
        assert!(node.reload(slip).await.contains(r#"result="failed""#));
        assert_eq!(statuses().await, [401, 200]);
        assert_eq!(warned_nodes(&new, "reload_failed").await, ["n1"]);
        let advice = if slip.contains('=') { "auth.key_file" } else { "the configuration file is empty" };
        assert!(new.get("/v1/cluster/status").await.body.contains(advice));
    }
    node.reload(&generated).await;
    assert_eq!(statuses().await, [200, 401]);
    assert_eq!(warned_nodes(&old, "reload_failed").await, [""; 0]);
}

#[tokio::test]
async fn a_pasted_secret_reaches_neither_a_warning_nor_the_audit_line() {
    let node = Configured::start("");
    for slip in [
        SECRET.to_owned(),
        format!("auth.key_file = '{SECRET}'"),
        format!("webhooks = [{{ name = 'crm', url = 'http://127.0.0.1:1/', secret_file = '{SECRET}' }}]"),
    ] {
        let shown = node.reload(&slip).await + &node.server.admin().get("/v1/cluster/status").await.body;
        assert!(shown.contains("reload_failed") && !shown.contains(SECRET), "{shown}");
    }
}

#[tokio::test]
async fn without_watch_config_a_chmod_of_a_key_is_noticed_but_the_file_waits_for_sighup() {
    let node = Configured::start("node.watch_config = false");
    let edited = "node.watch_config = false\nlog.slow_request_ms = 5000";
    replace(&node.file, edited);
    let chmod =
        || fs::set_permissions(node.server.data.join("auth.key"), Permissions::from_mode(0o400)).expect("a key");
    let audit = audit_after(node.server.output(), "file_changed", chmod).await;
    assert!(!audit.contains("changed="), "{audit}");
    assert!(node.reload(edited).await.contains(r#"changed="log.slow_request_ms""#));
}
