//! Claims that a valid token makes but does not get: the log, the errors and the warnings say which and why.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Claims, Client, Piped, Server, eventually};
use serde_json::json;
use std::fs;

const SECRET: &str = "a-rotated-secret-of-more-than-32-bytes";

#[tokio::test]
async fn a_key_without_scopes_raises_a_warning_and_dropped_scopes_are_logged() {
    let folder = tempfile::tempdir().expect("a directory");
    let (key, config) = (folder.path().join("rotated.key"), folder.path().join("rollcall.toml"));
    let entry = |kid: &str| format!("[[auth.keys]]\nkid = {kid:?}\nalgorithm = \"HS256\"\nfile = {key:?}\n");
    let settings = format!("{}scopes = [\"monitor\"]\n{}", entry("metrics"), entry("rotated"));
    let monitor = Claims::of("prometheus").with("scope", "monitor").kid(Some("metrics")).sign(SECRET);
    fs::write(&key, SECRET).expect("a key file");
    fs::write(&config, &settings).expect("a configuration");
    let mut check = Piped::start(folder.path(), &["config", "--check", "--config", "rollcall.toml"], &[]);
    assert!(check.finish().success() && check.output.err().contains("no key grants"), "{}", check.output);

    let mut server = Server::launch().arg("--config").arg(config.display().to_string()).start();
    let is_warning = async || {
        let metrics = Client::new(&server.address, "prometheus", monitor.clone()).get("/metrics").await.body;
        metrics.contains(r#"rollcall_warnings{code="no_privileged_key"} 1"#)
    };
    eventually("the warning", async || is_warning().await.then_some(())).await;
    let token =
        |n: u32| Claims::of("backend").with("scope", "user service").with("jti", n).kid(Some("rotated")).sign(SECRET);
    let tokens: Vec<String> = (0..100).map(token).collect();
    let mut backend = Client::new(&server.address, "backend", String::new());
    for token in &tokens {
        backend.token.clone_from(token);
        backend.get("/v1/users/bob/status").await.problem(403, "forbidden");
    }

    fs::write(&config, format!("{settings}scopes = [\"service\"]\n")).expect("a configuration");
    server.hang_up();
    eventually("the warning is cleared", async || (!is_warning().await).then_some(())).await;
    let _ = backend.get("/v1/users/bob/status").await.must(200);

    let output = server.output().clone();
    assert!(server.terminate().success() && output.ended());
    let log = output.err();
    let lines = log.lines().filter(|line| line.contains("kid=rotated") && line.contains("dropped=service")).count();
    assert!((1..tokens.len()).contains(&lines), "{lines} lines in:\n{log}");
    assert!(!tokens.iter().flat_map(|token| token.split('.')).any(|part| log.contains(part)), "{log}");
}

#[tokio::test]
async fn an_invalid_rooms_claim_names_the_broken_rule_in_the_error_and_the_log() {
    let server = Server::launch().set("limits.rooms", 60).start();
    let join = async |rooms| {
        let token = Claims::of("alice").with("rooms", rooms).sign(server.secret());
        let mut socket = Client::new(&server.address, "alice", token).connect("watch=none").await;
        socket.ask(json!({"type": "join", "room": "lobby"})).await
    };
    assert_eq!(join(json!(vec!["lobby"; 60])).await["type"], "members");
    for (rooms, rule) in [
        (json!(vec!["lobby"; 61]), "it has 61 entries and may have at most 60"),
        (json!(["lobby", "chat*"]), "entry 2 is not a valid pattern"),
        (json!("lobby"), "it must be an array of strings"),
    ] {
        let error = join(rooms).await;
        assert!(error["code"] == "forbidden" && error["detail"].to_string().contains(rule), "{error}");
        let is_logged = || server.output().err().lines().any(|line| line.contains(rule) && line.contains("kid=local"));
        eventually(rule, async || is_logged().then_some(())).await;
    }

    for (entries, code) in [(60, 0), (61, 2)] {
        let (rooms, key) = (vec!["lobby"; entries].join(","), server.data.join("auth.key").display().to_string());
        let args = ["token", "alice", "--rooms", &rooms, "--auth-key", &key];
        let mut command = Piped::start(&server.directory, &args, &[("ROLLCALL_LIMITS__ROOMS", "60")]);
        assert_eq!(command.finish().code(), Some(code), "{}", command.output);
    }
}
