//! A start without the settings deletes no history, and revives no retired key.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Claims, Client, Server, eventually};
use serde_json::json;
use std::fs;

/// More than the default of `limits.history_entries`, and than a batch that may stay beyond it.
const ENTRIES: usize = 1_040;

async fn history_length(server: &Server) -> usize {
    let export = server.service().get("/v1/users/alice/export").await.must(200);
    export["history"].as_array().expect("a list").len()
}

#[tokio::test]
async fn a_history_limit_falls_only_when_a_lower_one_is_written_out() {
    let mut server = Server::launch().set("cluster.partitions", 1).set("limits.history_entries", 2_000).start();
    let write = async |server: &Server, number: usize| {
        let _ = server
            .service()
            .put("/v1/users/alice/status", json!({"status": "dnd", "text": number.to_string()}))
            .await
            .must(200);
    };
    futures::future::join_all((0..8).map(async |lane| {
        for number in (lane..ENTRIES).step_by(8) {
            write(&server, number).await;
        }
    }))
    .await;
    server.relaunch(|launch| launch.unset("limits.history_entries"));
    for start in 1..=2 {
        server.kill9();
        server.restart();
        write(&server, ENTRIES + start).await;
        assert_eq!(history_length(&server).await, ENTRIES + start);
        server.output().until_logged("keeping the cluster's history limits").await;
    }
    server.relaunch(|launch| launch.set("limits.history_entries", 1_000));
    server.restart();
    eventually("the lower limit", async || (history_length(&server).await == 1_000).then_some(())).await;
}

#[tokio::test]
async fn a_replaced_generated_key_counts_again_only_if_a_setting_names_it() {
    let mut server = Server::launch().set("cluster.partitions", 1).start();
    let token = Claims::of("ops").with("scope", "admin").sign(server.secret());
    let (generated, other) = (server.data.join("auth.key"), server.directory.join("other.key"));
    fs::write(&other, "0123456789abcdef".repeat(4)).expect("a writable directory");
    for (key_file, status) in [(Some(&other), 401), (None, 401), (None, 401), (Some(&generated), 200), (None, 200)] {
        server.relaunch(|launch| match key_file {
            Some(file) => launch.unset("auth.key_file").set("auth.key_file", file.display()),
            None => launch.unset("auth.key_file"),
        });
        server.restart();
        if key_file.is_none() && status == 401 {
            server.output().until_logged("auth.key is not accepted").await;
            server.hang_up();
            server.output().until_logged("reloaded the token keys").await;
        }
        let admin = Client::new(&server.address, "ops", token.clone());
        assert_eq!(admin.get("/v1/cluster/status").await.status, status, "{key_file:?}");
    }
}
