//! Keys that are removed or replaced while nodes serve. Connections whose token used a removed key end on every node, and no others do.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use futures::future::join_all;
use rollcall_tests::{Claims, Client, DEADLINE, Events, FORMING_MAX, ProcessCluster, Server, Socket, eventually};
use serde_json::json;
use std::{fs, path::Path, time::Duration};
use tokio::time::timeout;

/// How long connections of a removed key may still last. This is guaranteed, so the test checks the exact time.
const WITHDRAWN_MAX: Duration = Duration::from_secs(10);
/// The names and secrets of two keys.
const KEYS: [(&str, &str); 2] =
    [("spring", "the-secret-of-spring-0123456789-abc"), ("autumn", "the-secret-of-autumn-0123456789-abc")];
const SPRING: usize = 0;
const AUTUMN: usize = 1;

/// Writes the files of both keys to `folder`.
fn write_keys(folder: &Path) {
    for (kid, secret) in KEYS {
        fs::write(folder.join(kid), format!("{secret}\n")).expect("a key file");
    }
}

/// A configuration with `keys`, whose files are in `folder`.
fn configuration(folder: &Path, keys: &[usize]) -> String {
    let key = |at: &usize| {
        let kid = KEYS[*at].0;
        format!("[[auth.keys]]\nkid = \"{kid}\"\nalgorithm = \"HS256\"\nfile = {:?}\n\n", folder.join(kid))
    };
    keys.iter().map(key).collect()
}

fn token(user: &str, key: usize) -> String {
    let (kid, secret) = KEYS[key];
    Claims::of(user).kid(Some(kid)).sign(secret)
}

/// The connections to one node.
struct Guests {
    node: String,
    old: Client,
    new: Client,
    /// Its token uses the key that will be removed.
    leaving: Socket,
    leaving_stream: Events,
    /// Its token uses the key that stays.
    staying: Socket,
    staying_stream: Events,
    /// Its first token used the key that will be removed, and its present one uses the key that stays.
    renewed: Socket,
}

impl Guests {
    async fn of(node: &str, number: usize) -> Self {
        let client = |stem: &str, key| Client::new(node, stem, token(&format!("{stem}-{number}"), key));
        let (old, new) = (client("old", SPRING), client("new", AUTUMN));
        let mut renewed = client("renewed", SPRING).connect("watch=none").await;
        renewed.must(json!({"type": "token", "token": token(&format!("renewed-{number}"), AUTUMN)})).await;
        let mut leaving_stream = old.events("watch=contacts", None).await;
        let mut staying_stream = new.events(&format!("users=new-{number}"), None).await;
        for stream in [&mut leaving_stream, &mut staying_stream] {
            assert_eq!(stream.next().await.event, "snapshot");
        }
        let (leaving, staying) = (old.connect("watch=none").await, new.connect("watch=none").await);
        Self { node: node.into(), old, new, leaving, leaving_stream, staying, staying_stream, renewed }
    }

    /// Waits until the connections of the removed key have ended.
    async fn let_go(&mut self) {
        let stream = async {
            let told = self.leaving_stream.until(|t| t.event == "goodbye").await;
            assert_eq!((&told.data["reason"], &told.data["reconnect"]), (&json!("token_expired"), &json!(true)));
        };
        tokio::join!(self.leaving.ends_with("token_expired", 4001, true), stream);
    }

    /// Checks that the other connections still work, and that the removed key is refused.
    async fn stays(&mut self) {
        self.staying.fence().await;
        self.renewed.fence().await;
        let _ = self.new.set_status(json!({"status": "dnd", "text": "still here"})).await;
        self.staying_stream.until(|t| t.data.to_string().contains("still here")).await;
        let refused = self.old.get("/v1/users/me/presence").await;
        refused.problem(401, "unauthenticated");
        assert!(refused.header("www-authenticate").is_some_and(|h| h.starts_with("Bearer")), "{refused:?}");
        let again = Socket::try_connect(&self.node, &self.old.token, "watch=none").await;
        assert!(again.is_err_and(|e| e.contains("401")), "no way back");
    }
}

#[tokio::test]
async fn a_withdrawn_key_ends_its_connections_on_every_node_and_no_others() {
    let mut cluster = ProcessCluster::plan(3).prepare().await;
    let folder = cluster.keys.clone();
    write_keys(&folder);
    let files: Vec<_> = (0..cluster.len()).map(|at| folder.join(format!("{}.toml", cluster.name(at)))).collect();
    for (at, file) in files.iter().enumerate() {
        fs::write(file, configuration(&folder, &[SPRING, AUTUMN])).expect("a configuration");
        cluster.relaunch(at, |launch| launch.arg("--config").arg(file.display().to_string()));
        cluster.awake(at);
    }
    cluster.get_ready();
    cluster.await_formed(FORMING_MAX).await;
    let addresses = cluster.addresses();
    let mut guests = join_all(addresses.iter().enumerate().map(|(at, node)| Guests::of(node, at))).await;

    for file in &files {
        fs::write(file, configuration(&folder, &[AUTUMN])).expect("a configuration");
    }
    // Only one node gets a signal. The others must notice the change themselves.
    cluster.node(0).hang_up();
    let all = join_all(guests.iter_mut().map(Guests::let_go));
    timeout(WITHDRAWN_MAX, all).await.expect("connections of a withdrawn key end within 10 s");
    join_all(guests.iter_mut().map(Guests::stays)).await;
}

#[tokio::test]
async fn the_cluster_key_is_changed_while_nodes_serve() {
    let mut cluster = ProcessCluster::plan(2).prepare().await;
    let folder = cluster.keys.clone();
    let (key, old) = (folder.join("cluster.key"), folder.join("cluster.key.old"));
    let settings = folder.join("rollcall.toml");
    fs::write(&settings, "").expect("a configuration");
    for at in 0..cluster.len() {
        cluster.relaunch(at, |launch| launch.arg("--config").arg(settings.display().to_string()));
        cluster.awake(at);
    }
    cluster.get_ready();
    cluster.await_formed(FORMING_MAX).await;

    let next = folder.join("next");
    fs::copy(&key, &old).expect("the old key");
    fs::write(&next, format!("{}\n", "e".repeat(64))).expect("a new key");
    fs::rename(&next, &key).expect("the new key");
    for at in 0..cluster.len() {
        says(cluster.node(at), "set cluster.old_key_file to the old key").await;
    }
    fs::write(&settings, format!("[cluster]\nold_key_file = {old:?}\n")).expect("a configuration");
    for at in 0..cluster.len() {
        says(cluster.node(at), "reloaded the cluster key").await;
    }
    // This node has only the old key, as if it had been forgotten.
    let late = cluster.try_join(|launch| launch.set("cluster.key_file", old.display()));
    cluster.await_formed(FORMING_MAX).await;
    assert!(late.is_ok(), "{late:?}");
    cluster.restart(1);
    cluster.await_formed(FORMING_MAX).await;
}

async fn says(server: &Server, what: &str) {
    eventually(what, async || server.output().err().contains(what).then_some(())).await;
}

#[tokio::test]
async fn an_invalid_reload_changes_nothing_and_is_logged() {
    let folder = tempfile::tempdir().expect("a directory");
    let file = folder.path().join("rollcall.toml");
    let write = |text: &str| fs::write(&file, text).expect("a file");
    write_keys(folder.path());
    write(&configuration(folder.path(), &[SPRING]));
    let server = Server::launch().arg("--config").arg(file.display().to_string()).start();
    let [old, new] = [SPRING, AUTUMN].map(|key| Client::new(&server.address, "alice", token("alice", key)));
    let mut socket = old.connect("watch=none").await;

    write("[[auth.keys]\nkid = ");
    says(&server, "cannot reload the settings, keeping the previous state").await;
    write(&configuration(folder.path(), &[SPRING, AUTUMN]));
    fs::write(folder.path().join(KEYS[AUTUMN].0), "too short\n").expect("a key file");
    says(&server, "cannot reload the keys, keeping the previous state").await;
    socket.fence().await;
    new.get("/v1/users/me/presence").await.problem(401, "unauthenticated");

    write_keys(folder.path());
    write(&configuration(folder.path(), &[AUTUMN]));
    eventually("the repaired file is taken", async || {
        (new.get("/v1/users/me/presence").await.status == 200).then_some(())
    })
    .await;
    timeout(DEADLINE, socket.ends_with("token_expired", 4001, true)).await.expect("the connection ends");
}

#[tokio::test]
async fn a_replaced_generated_key_is_reloaded_while_the_node_serves() {
    let server = Server::launch().start();
    let [alice] = server.people(["alice"]);
    let _ = alice.get("/v1/users/me/presence").await.must(200);
    let secret = "f".repeat(64);
    fs::write(server.data.join("auth.key"), format!("{secret}\n")).expect("a key file");
    eventually("the former key is refused", async || {
        (alice.get("/v1/users/me/presence").await.status == 401).then_some(())
    })
    .await;
    let newer = Client::new(&server.address, &alice.id, Claims::of(&alice.id).sign(&secret));
    let _ = newer.get("/v1/users/me/presence").await.must(200);
}

#[tokio::test]
async fn replacing_a_key_under_the_same_kid_invalidates_the_old_keys_tokens() {
    let folder = tempfile::tempdir().expect("a directory");
    let file = folder.path().join("rollcall.toml");
    write_keys(folder.path());
    fs::write(&file, configuration(folder.path(), &[SPRING])).expect("a file");
    let server = Server::launch().arg("--config").arg(file.display().to_string()).start();
    let mut socket = Client::new(&server.address, "alice", token("alice", SPRING)).connect("watch=none").await;
    let (kid, secret) = (KEYS[SPRING].0, KEYS[AUTUMN].1);
    fs::write(folder.path().join(kid), format!("{secret}\n")).expect("a key file");
    timeout(DEADLINE, socket.ends_with("token_expired", 4001, true)).await.expect("the connection ends");
    let newer = Claims::of("alice").kid(Some(kid)).sign(secret);
    let _ = Client::new(&server.address, "alice", newer).get("/v1/users/me/presence").await.must(200);
}

#[tokio::test]
async fn changed_settings_that_need_a_restart_are_named_until_they_are_reverted() {
    let folder = tempfile::tempdir().expect("a directory");
    let file = folder.path().join("rollcall.toml");
    fs::write(&file, "").expect("a configuration");
    let server = Server::launch().arg("--config").arg(file.display().to_string()).start();
    let pending = async || -> Vec<String> {
        let status = server.admin().get("/v1/cluster/status").await.must(200);
        let warnings = status["warnings"].as_array().expect("a list of warnings").iter();
        let details = warnings.filter(|warning| warning["code"] == "restart_required").map(|w| w["detail"].as_str());
        details.flatten().filter_map(|detail| detail.split(' ').next()).map(str::to_owned).collect()
    };

    let limit = "[limits]\ncontacts = 77\n";
    fs::write(&file, format!("[presence]\ngrace_ms = 4321\n{limit}")).expect("a configuration");
    server.hang_up();
    says(&server, "need a restart settings=presence.grace_ms,limits.contacts").await;
    eventually("both warnings", async || (pending().await == ["limits.contacts", "presence.grace_ms"]).then_some(()))
        .await;

    fs::write(&file, limit).expect("a configuration");
    server.hang_up();
    eventually("one warning", async || (pending().await == ["limits.contacts"]).then_some(())).await;
    fs::write(&file, "").expect("a configuration");
    server.hang_up();
    eventually("no warning", async || pending().await.is_empty().then_some(())).await;
}
