//! The commands of the program, run with pipes: exit codes and output.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use rollcall_tests::{Client, Piped, ProcessCluster, Server, eventually, free_address, now_s, program};
use serde_json::{Value, json};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::Command,
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

fn server() -> &'static Server {
    static SERVER: OnceLock<Server> = OnceLock::new();
    SERVER.get_or_init(|| Server::launch().start())
}

/// Names that no other test uses.
fn names<const N: usize>(stems: [&str; N]) -> [String; N] {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    stems.map(|stem| format!("{stem}{number}"))
}

/// Starts a client command for the shared node.
fn run(args: &[&str]) -> Piped {
    let url = format!("http://{}", server().address);
    let key = server().data.join("auth.key").display().to_string();
    let mut all = args.to_vec();
    all.extend(["--url", &url, "--auth-key", &key]);
    Piped::start(&server().directory, &all, &[])
}

fn claims(token: &str) -> Value {
    let part = token.split('.').nth(1).unwrap_or_else(|| panic!("no token: {token:?}"));
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).expect("base64")).expect("JSON")
}

#[tokio::test]
async fn two_terminals_see_each_other_connect_change_status_and_disconnect() {
    let [alice, bob] = names(["alice", "bob"]);
    let mut of_alice = run(&["connect", &alice, &bob]);
    let mut of_bob = run(&["connect", &bob, &alice]);
    let says = |terminal: &Piped, who: &str, what: &str| {
        terminal.output.line(&format!("{who} {what}"), |l| l.contains(who) && l.contains(what));
    };
    says(&of_alice, &bob, "online");
    says(&of_bob, &alice, "online");
    of_alice.type_line("dnd in a meeting");
    says(&of_bob, &alice, "dnd");
    says(&of_bob, &alice, "in a meeting");
    of_alice.type_line("away");
    says(&of_bob, &alice, "away");
    of_alice.type_line("online");
    let again = of_bob.output.find(|lines| {
        let online = lines.iter().filter(|l| l.contains(alice.as_str()) && l.contains("online")).count();
        (online >= 2).then_some(())
    });
    assert!(again.is_some(), "bob is not told that alice is online again:\n{}", of_bob.output);
    of_bob.type_line("invisible");
    says(&of_alice, &bob, "offline");
    of_alice.type_line("quit");
    says(&of_bob, &alice, "offline");
    assert_eq!(of_alice.end().code(), Some(0), "{}", of_alice.output);
    of_bob.type_line("quit");
    assert_eq!(of_bob.end().code(), Some(0), "{}", of_bob.output);
    for terminal in [&of_alice, &of_bob] {
        assert!(!terminal.output.to_string().contains('\u{1b}'), "plain lines in a pipe:\n{}", terminal.output);
    }
    let service = server().service();
    // The program sends a close frame and exits. The end of the session becomes durable a moment later.
    eventually("alice to have left", async || (service.sees(&alice).await["status"] == "offline").then_some(())).await;
}

#[tokio::test]
async fn an_unknown_terminal_command_is_explained_and_the_client_keeps_running() {
    let [alice, bob] = names(["alice", "bob"]);
    let mut terminal = run(&["connect", &alice, &bob]);
    let mut socket = server().client(&bob, "user").connect("session=false").await;
    socket.until_status(&alice, "online").await;
    terminal.type_line("dance");
    terminal.type_line("away");
    socket.until_status(&alice, "away").await;
    let is_explained = || terminal.output.err().lines().any(|line| line.contains("dance") && line.contains("dnd"));
    eventually("the word and the list of commands", async || is_explained().then_some(())).await;
    terminal.terminate();
    socket.until_status(&alice, "offline").await;
    let reasons = server().client(&alice, "user").reasons().await;
    assert_eq!(reasons.last().map(String::as_str), Some("disconnected"), "a signal leaves cleanly");
}

#[tokio::test]
async fn watch_prints_one_presence_per_line() {
    let [alice, bob] = names(["alice", "bob"]);
    let client = server().client(&alice, "user");
    client.open("web", "active").await;
    let watch = run(&["watch", &alice, &bob, "--json"]);
    let seen = |status: &str| {
        let line = watch.output.line(status, |l| l.contains(&alice) && l.contains(&format!("\"{status}\"")));
        serde_json::from_str::<Value>(&line).unwrap_or_else(|e| panic!("{e} in {line}"))
    };
    assert_eq!(seen("online"), client.sees("me").await);
    let set = client.set_status(json!({"status": "dnd", "text": "two\u{2028}lines"})).await;
    assert_eq!(seen("dnd"), set["presence"]);
    let sessions = server().client("watcher", "service").get("/v1/users/watcher/sessions").await.must(200);
    assert_eq!(sessions["sessions"], json!([]), "an observer");
    let plain = run(&["watch", &alice]);
    plain.output.line("the user and its status", |l| l.contains(&alice) && l.contains("dnd"));
}

#[tokio::test]
async fn two_terminals_join_a_room_and_a_third_observes_it() {
    let [alice, bob, room] = names(["alice", "bob", "room"]);
    let watch = run(&["watch", "--room", &room, "--json"]);
    watch.output.line("an empty room", |l| l.contains(&room) && l.contains(r#""total":0"#));
    let [mut of_alice, mut of_bob] = [run(&["connect", &alice]), run(&["connect", &bob])];
    of_alice.type_line("typing");
    eventually("what to do first", async || of_alice.output.err().contains("join ROOM first").then_some(())).await;
    of_alice.type_line(&format!("join {room}"));
    of_bob.type_line(&format!("join {room}"));
    let tells = |who: &str, what: &str| {
        of_bob.output.line(&format!("{who} {what}"), |l| l.contains(who) && l.contains(&room) && l.contains(what));
    };
    tells(&alice, "is in");
    // What comes at the same time comes in one line, so each step waits for the line of the one before.
    let shows = |who: &str, what: &str| {
        watch.output.line(&format!("{who} {what}"), |l| l.contains(who) && l.contains(what));
    };
    shows(&alice, r#""typing":false"#);
    shows(&bob, r#""typing":false"#);
    of_alice.type_line("typing");
    tells(&alice, "typing");
    shows(&alice, r#""typing":true"#);
    of_alice.type_line(&format!("leave {room}"));
    tells(&alice, "left");
    let line =
        watch.output.line("alice gone", |l| l.contains(&alice) && l.contains(r#""joined":[],"changed":[],"left":[{"#));
    let change: Value = serde_json::from_str(&line).expect("JSON");
    assert_eq!((&change["left"][0]["state"]["typing"], &change["total"]), (&json!(true), &json!(1)));
}

#[tokio::test]
async fn watch_follows_a_group_until_the_tokens_user_leaves_it() {
    let [alice, bob, group] = names(["alice", "bob", "group"]);
    let (service, members) = (server().service(), format!("/v1/groups/{group}/members"));
    let _ = service.post(&members, json!({"add": [alice, bob]})).await.must(204);
    let (of_alice, of_bob) = (server().client(&alice, "user"), server().client(&bob, "user"));
    let session = of_alice.open("web", "active").await;
    let url = format!("http://{}", server().address);
    let as_bob = || {
        Piped::start(&server().directory, &["watch", "--group", &group, "--url", &url, "--token", &of_bob.token], &[])
    };
    let (as_json, mut plain) = (run(&["watch", "--group", &group, "--json"]), as_bob());
    let printed = |online: u64| {
        let line = as_json.output.line("a roster change", |l| l.contains(&format!(r#""online":{online}"#)));
        plain.output.line("the count", |l| l == format!("{group}: {online} online"));
        serde_json::from_str::<Value>(&line).expect("JSON")
    };
    let presence = of_alice.sees("me").await;
    assert_eq!(printed(1), json!({"group": group, "presences": [presence], "gone": [], "online": 1, "complete": true}));
    of_alice.close(&session).await;
    assert_eq!(printed(0), json!({"group": group, "presences": [], "gone": [alice], "online": 0, "complete": true}));
    let lines = [format!("{alice} is online (web)"), "1 online".into(), format!("{alice} is gone"), "0 online".into()];
    assert_eq!(plain.output.out(), lines.map(|line| format!("{group}: {line}")));

    let _ = service.delete(&format!("{members}/{bob}")).await.must(204);
    assert_eq!(plain.end().code(), Some(1));
    assert!(plain.output.err().contains("no longer a member"), "{}", plain.output);
    let mut outsider = as_bob();
    assert_eq!(outsider.end().code(), Some(1));
    assert!(outsider.output.err().contains("forbidden"), "{}", outsider.output);
    assert_eq!(run(&["watch", "--group", "a:b"]).end().code(), Some(2));
}

#[tokio::test]
async fn watch_all_prints_every_user_who_is_not_offline_and_then_changes() {
    let [alice, bob] = names(["alice", "bob"]);
    server().client(&alice, "user").open("web", "active").await;
    let watch = run(&["watch", "--all"]);
    watch.output.line("alice", |l| l.contains(&alice) && l.contains("online"));
    server().client(&bob, "user").open("web", "active").await;
    watch.output.line("bob", |l| l.contains(&bob) && l.contains("online"));
}

#[tokio::test]
async fn token_prints_a_jwt_that_the_node_accepts() {
    let [alice] = names(["alice"]);
    let key = server().data.join("auth.key").display().to_string();
    let mint = |more: &[&str]| {
        let mut args = vec!["token", &alice, "--auth-key", &key];
        args.extend(more);
        let mut minted = Piped::start(&server().directory, &args, &[]);
        assert_eq!(minted.end().code(), Some(0), "{}", minted.output);
        let lines = minted.output.out();
        assert_eq!(lines.len(), 1, "the token and nothing else: {lines:?}");
        lines[0].clone()
    };
    let plain = mint(&[]);
    assert_eq!(claims(&plain)["sub"], alice.as_str());
    let client = Client::new(&server().address, &alice, plain);
    let _ = client.get("/v1/users/me/status").await.must(200);
    client.get("/v1/users/other/status").await.problem(403, "forbidden");
    let service = mint(&["--scope", "service", "--ttl", "1h"]);
    let left = claims(&service)["exp"].as_u64().expect("exp").saturating_sub(now_s());
    assert!((3_500..=3_700).contains(&left), "an hour: {left}");
    let client = Client::new(&server().address, &alice, service);
    let _ = client.get("/v1/users/other/status").await.must(200);
}

#[test]
fn commands_authenticate_with_the_auth_settings_of_the_node() {
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("ops.key"), "the secret of the operators, long enough\n").expect("a key");
    let settings = "[auth]\naudience = \"here\"\nissuer = \"us\"\n\
        [[auth.keys]]\nkid = \"ops\"\nalgorithm = \"HS256\"\nfile = \"ops.key\"\nscopes = [\"admin\"]\n";
    fs::write(folder.path().join("own.toml"), settings).expect("a file");
    let serve = ["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--config", "own.toml"];
    let node = Piped::start(folder.path(), &serve, &[]);
    let line = node.output.line("an address", |l| l.contains("listening on http://"));
    let url = line.trim_start_matches("listening on ").to_owned();
    node.output.line("how to sign in", |l| l.contains("--config own.toml alice bob"));
    let status = |more: &[&str], env: &[(&str, &str)]| {
        let args = [&["status", "--url", &url], more].concat();
        let mut command = Piped::start(folder.path(), &args, env);
        (command.end().code(), command.output.to_string())
    };
    let (code, printed) = status(&["--config", "own.toml"], &[]);
    assert_eq!(code, Some(0), "{printed}");
    let keys = "[{kid = \"ops\", algorithm = \"HS256\", file = \"ops.key\", scopes = [\"admin\"]}]";
    let as_the_node =
        [("ROLLCALL_AUTH__KEYS", keys), ("ROLLCALL_AUTH__AUDIENCE", "here"), ("ROLLCALL_AUTH__ISSUER", "us")];
    let (code, printed) = status(&[], &as_the_node);
    assert_eq!(code, Some(0), "{printed}");
    // The program cannot know the settings of a remote node, so it names the option to use.
    for more in [&[][..], &["--auth-key", "ops.key"]] {
        let (code, printed) = status(more, &[]);
        assert!(code == Some(1) && printed.contains("--config FILE"), "{code:?} {printed}");
    }
}

#[test]
fn config_shows_where_each_value_came_from_and_check_only_checks() {
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("rollcall.toml"), "[presence]\nflush_ms = 33\n").expect("a file");
    let env = [("ROLLCALL_PRESENCE__GRACE_MS", "4321")];
    let mut shown = Piped::start(folder.path(), &["config", "--config", "rollcall.toml"], &env);
    assert_eq!(shown.end().code(), Some(0), "{}", shown.output);
    let line_with = |key: &str| shown.output.line(key, |l| l.contains(key));
    assert!(line_with("grace_ms").contains("4321") && line_with("grace_ms").contains("ROLLCALL_PRESENCE__GRACE_MS"));
    assert!(line_with("flush_ms").contains("33") && line_with("flush_ms").contains("rollcall.toml"));
    assert!(line_with("ping_interval_ms").contains("20000") && line_with("ping_interval_ms").contains("default"));
    let mut good = Piped::start(folder.path(), &["config", "--check", "--config", "rollcall.toml"], &env);
    assert_eq!(good.end().code(), Some(0), "{}", good.output);
    let bad = [("ROLLCALL_CLUSTER__ELECTION_MS", "100")];
    let mut refused = Piped::start(folder.path(), &["config", "--check"], &bad);
    assert_eq!(refused.end().code(), Some(2), "{}", refused.output);
    assert!(refused.output.err().contains("election_ms"), "{}", refused.output);
    assert_eq!(fs::read_dir(folder.path()).expect("a directory").count(), 1, "nothing is made");
    fs::write(folder.path().join("short.key"), "k".repeat(31)).expect("a key");
    for (file, why) in [("short.key", "32"), ("missing.key", "missing.key")] {
        let mut refused = Piped::start(folder.path(), &["config", "--check", "--auth-key", file], &[]);
        assert_eq!(refused.end().code(), Some(2), "{}", refused.output);
        assert!(refused.output.err().contains(why), "{}", refused.output);
    }
}

#[test]
fn bad_usage_exits_2_and_help_0() {
    let folder = tempfile::tempdir().expect("a directory");
    for (args, code) in [
        (vec!["--no-such-option"], 2),
        (vec!["dance"], 2),
        (vec!["token"], 2),
        (vec!["token", "bad id"], 2),
        (vec!["watch"], 2),
        (vec!["--help"], 0),
        (vec!["serve", "--help"], 0),
        (vec!["--version"], 0),
    ] {
        let mut command = Piped::start(folder.path(), &args, &[]);
        assert_eq!(command.end().code(), Some(code), "{args:?}: {}", command.output);
    }
    assert_eq!(fs::read_dir(folder.path()).expect("a directory").count(), 0, "nothing is made");
}

#[test]
fn a_client_without_server_or_key_reports_what_is_missing() {
    let folder = tempfile::tempdir().expect("a directory");
    // Bound but not listening: no other process can answer at this address.
    let closed = tokio::net::TcpSocket::new_v4().expect("a socket");
    closed.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    let address = closed.local_addr().expect("an address").to_string();
    let url = format!("http://{address}");
    let nowhere = ["connect", "alice", "bob", "--url", &url];
    let mut keyless = Piped::start(folder.path(), &nowhere, &[]);
    assert_eq!(keyless.end().code(), Some(1), "{}", keyless.output);
    assert!(keyless.output.err().contains("auth.key"), "{}", keyless.output);
    fs::write(folder.path().join("any.key"), "0".repeat(64)).expect("a key");
    let mut args = nowhere.to_vec();
    args.extend(["--auth-key", "any.key"]);
    let mut unreachable = Piped::start(folder.path(), &args, &[]);
    assert_eq!(unreachable.end().code(), Some(1), "{}", unreachable.output);
    assert!(unreachable.output.err().contains(&address), "{}", unreachable.output);
    assert!(!unreachable.output.err().contains("panicked"), "{}", unreachable.output);
}

/// A node with default settings, except for the ports, which may be in use.
fn first_start(folder: &Path) -> Piped {
    Piped::start(folder, &["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0"], &[])
}

#[tokio::test]
async fn the_first_start_prints_its_address_and_next_steps() {
    let folder = tempfile::tempdir().expect("a directory");
    let node = first_start(folder.path());
    let connect = format!("{} connect ", program().display());
    let suggested = node.output.find(|lines| {
        let commands: Vec<String> =
            lines.iter().filter_map(|l| l.find(&connect).map(|at| l[at..].trim().to_owned())).collect();
        (commands.len() >= 2).then_some(commands)
    });
    let suggested = suggested.unwrap_or_else(|| panic!("no two commands to try in:\n{}", node.output));
    let printed = node.output.out();
    assert!(printed.iter().any(|l| l.contains("http://127.0.0.1:")), "{printed:?}");
    assert!(printed.len() <= 12, "a few lines: {printed:?}");
    for key in ["auth.key", "cluster.key"] {
        let metadata = fs::metadata(folder.path().join("rollcall-data").join(key)).expect(key);
        assert_eq!(metadata.permissions().mode() & 0o777, 0o600, "{key}");
    }
    let key = fs::read_to_string(folder.path().join("rollcall-data/auth.key")).expect("a key");
    let key = key.strip_suffix('\n').unwrap_or(&key);
    assert!(key.len() == 64 && key.bytes().all(|b| b.is_ascii_hexdigit()), "64 hexadecimal characters");

    // If both suggested commands are run as printed, their users see each other.
    let terminals: Vec<Piped> = suggested[..2]
        .iter()
        .map(|line| {
            let mut shell = Command::new("sh");
            shell.current_dir(folder.path()).args(["-c", &format!("exec {line}")]);
            Piped::spawn(shell)
        })
        .collect();
    for terminal in &terminals {
        terminal.output.line("a friend online", |l| l.contains("online"));
    }
}

#[tokio::test]
async fn sigterm_stops_the_node_cleanly_and_a_second_start_keeps_the_keys() {
    let folder = tempfile::tempdir().expect("a directory");
    let mut node = first_start(folder.path());
    node.output.line("an address", |l| l.contains("http://"));
    let key = fs::read(folder.path().join("rollcall-data/auth.key")).expect("a key");
    node.terminate();
    assert_eq!(node.end().code(), Some(0), "{}", node.output);
    let mut again = first_start(folder.path());
    again.output.line("an address", |l| l.contains("http://"));
    assert_eq!(fs::read(folder.path().join("rollcall-data/auth.key")).expect("a key"), key);
    again.terminate();
    assert_eq!(again.end().code(), Some(0), "{}", again.output);
}

#[tokio::test]
async fn the_ops_address_may_equal_the_client_address() {
    let (folder, address) = (tempfile::tempdir().expect("a directory"), free_address());
    let args = ["serve", "--http", &address, "--peer", "127.0.0.1:0"];
    let node = Piped::start(folder.path(), &args, &[("ROLLCALL_HTTP__OPS_LISTEN", &address)]);
    node.output.line("an address", |l| l.contains("http://"));
    let client = Client::new(&address, "alice", String::new());
    for path in ["/healthz", "/rollcall.js"] {
        assert_eq!(client.get(path).await.status, 200, "{path}");
    }
    client.get("/metrics").await.problem(401, "unauthenticated");
}

#[tokio::test]
async fn a_given_key_file_is_used_instead_of_a_generated_key() {
    let folder = tempfile::tempdir().expect("a directory");
    let secret = "a secret of the operator's own choice, long enough";
    fs::write(folder.path().join("own.key"), format!("{secret}\n")).expect("a key");
    let args = ["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--auth-key", "own.key", "--name", "n9"];
    let node = Piped::start(folder.path(), &args, &[]);
    let line = node.output.line("an address", |l| l.contains("http://"));
    let address: String = line
        .split("http://")
        .nth(1)
        .unwrap_or_default()
        .chars()
        .take_while(|c| *c != '/' && !c.is_whitespace())
        .collect();
    let client = Client::new(&address, "alice", rollcall_tests::Claims::of("alice").sign(secret));
    let presence = rollcall_tests::eventually("the node is ready", async || {
        let reply = client.try_send("GET", "/v1/users/me/presence", &[], None).await.ok()?;
        (reply.status == 200).then(|| reply.json())
    })
    .await;
    assert_eq!(presence["version"], 0);
    assert!(!folder.path().join("rollcall-data/auth.key").exists(), "none is generated");
}

#[test]
fn with_json_every_line_of_both_streams_is_json() {
    let folder = tempfile::tempdir().expect("a directory");
    let serve = ["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0"];
    let is_json = |node: &Piped| {
        for line in node.output.out().iter().map(String::as_str).chain(node.output.err().lines()) {
            assert!(serde_json::from_str::<Value>(line).is_ok_and(|line| line.is_object()), "{line:?}");
        }
    };
    let json = [("ROLLCALL_LOG__FORMAT", "json")];
    let mut node = Piped::start(folder.path(), &serve, &json);
    node.output.line("where it listens", |line| line.contains("\"listening on http://"));
    node.terminate();
    assert_eq!(node.end().code(), Some(0), "{}", node.output);
    is_json(&node);
    let mut refused = Piped::start(folder.path(), &[&serve[..], &["--auth-key", "none"]].concat(), &json);
    assert_eq!(refused.end().code(), Some(2), "{}", refused.output);
    assert!(refused.output.err().contains("key file none"), "{}", refused.output);
    is_json(&refused);
}

#[tokio::test]
async fn a_request_that_fails_is_in_the_log_with_its_id() {
    let mut cluster = ProcessCluster::of(3).await;
    let alice = cluster.client(0, "alice", "user");
    alice.open("web", "active").await;
    cluster.kill9(1);
    cluster.kill9(2);
    let body = json!({"status": "away"});
    let refused = alice.send("PUT", "/v1/users/me/status", &[("x-request-id", "at-night-1")], Some(&body)).await;
    refused.problem(503, "unavailable");
    eventually("the request is in the log", async || {
        let log = cluster.node(0).output().err();
        log.lines().any(|line| line.contains("request failed") && line.contains("at-night-1")).then_some(())
    })
    .await;
}
