//! The scope `monitor`: it reads the state of the cluster, and is rejected everywhere else.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Claims, Client, Piped, Server, Socket, operations};
use serde_json::json;
use std::fs;

#[tokio::test]
async fn a_monitor_token_reads_the_cluster_and_is_rejected_on_every_other_route() {
    let server = Server::launch().start();
    // `some` is the user in every path, so the token is also rejected for its own subject.
    let key = server.data.join("auth.key").display().to_string();
    let mut minting =
        Piped::start(&server.directory, &["token", "some", "--scope", "monitor", "--auth-key", &key], &[]);
    assert!(minting.end().success(), "{}", minting.output);
    let monitor = Client::new(&server.address, "some", minting.output.out().concat());
    let user = server.client("a-private-id", "user");
    let mut socket = user.connect("watch=none").await;

    let mut allowed = Vec::new();
    for operation in operations(&monitor).await {
        let reply = monitor.send(&operation.method, &operation.path, &[], None).await;
        if operation.allows_monitor {
            assert!(reply.status == 200 && !reply.body.contains(&user.id), "{operation:?}: {reply:?}");
            server.service().get(&operation.path).await.problem(403, "forbidden");
            allowed.push(format!("{} {}", operation.method, operation.path));
        } else {
            assert_eq!(reply.status, 403, "{operation:?}: {reply:?}");
            assert!(reply.problem(403, "forbidden").contains("`monitor` permits only"), "{reply:?}");
        }
    }
    allowed.retain(|route| route != "GET /v1/cluster/events");
    allowed.sort_unstable();
    assert_eq!(allowed, ["GET /v1/cluster/figures", "GET /v1/cluster/status"]);

    let connected = Socket::try_connect(&server.address, &monitor.token, "watch=none").await;
    assert!(connected.is_err_and(|error| error.contains("403")));
    let renewed = socket.ask(json!({"type": "token", "token": server.client(&user.id, "monitor").token})).await;
    assert_eq!(renewed["code"], "forbidden", "{renewed}");

    let url = format!("http://{}", server.address);
    for (command, succeeds) in [(&["status"][..], true), (&["backup", "users.backup"], false)] {
        let args = [command, &["--url", &url, "--token", &monitor.token]].concat();
        let mut run = Piped::start(&server.directory, &args, &[]);
        assert_eq!(run.end().success(), succeeds, "{}", run.output);
    }
}

#[tokio::test]
async fn only_a_key_that_lists_monitor_grants_it() {
    let folder = tempfile::tempdir().expect("a directory");
    let secret = |kid: &str| format!("{kid:x<40}");
    let mut settings = String::new();
    for (kid, scopes) in [("app", "['user', 'service']"), ("ops", "['monitor']")] {
        let file = folder.path().join(kid);
        fs::write(&file, secret(kid)).expect("a key file");
        settings += &format!("[[auth.keys]]\nkid = '{kid}'\nalgorithm = 'HS256'\nfile = {file:?}\nscopes = {scopes}\n");
    }
    let config = folder.path().join("rollcall.toml").display().to_string();
    fs::write(&config, settings).expect("a configuration");
    let server = Server::launch().arg("--config").arg(&config).start();

    for (kid, scope, expected) in
        [("app", "monitor", [403, 403]), ("ops", "monitor", [403, 200]), ("ops", "", [403, 403])]
    {
        let token = Claims::of("alice").with("scope", scope).kid(Some(kid)).sign(&secret(kid));
        let client = Client::new(&server.address, "alice", token);
        let got = [client.get("/v1/users/me/status").await.status, client.get("/v1/cluster/status").await.status];
        assert_eq!(got, expected, "{scope:?} from {kid}");
    }
    let url = format!("http://{}", server.address);
    let mut status = Piped::start(folder.path(), &["status", "--url", &url, "--config", &config], &[]);
    assert!(status.end().success(), "{}", status.output);
}
