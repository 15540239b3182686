//! When a webhook's receiver is reset: for a new webhook, in a new cluster, after a restore and after a recovery.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use super::delivery::{await_online, only_webhook, resets, run, taken};
use rollcall_tests::{Piped, Receiver, Server, eventually};
use serde_json::json;

fn launch() -> rollcall_tests::Launch {
    Server::launch().set("cluster.partitions", 4).set("presence.session_ttl_ms", 600_000)
}

#[tokio::test]
async fn a_rebuilt_cluster_and_every_restore_and_recovery_reset_the_receiver() {
    let receiver = Receiver::start(|_, _| true).await;
    let folder = tempfile::tempdir().expect("a folder");
    let (webhook, backup) =
        (only_webhook(&receiver, folder.path()), folder.path().join("backup").display().to_string());
    let lost = launch().set("webhooks", &webhook).start();
    lost.client("ghost", "user").open("web", "active").await;
    await_online(&receiver, 1, &["ghost"]).await;
    assert_eq!(receiver.posted()[0].body["type"], "presence.reset");
    run(&lost, &["backup", &backup]);
    drop(lost);

    let mut server = launch().set("webhooks", &webhook).start();
    let users: Vec<String> = (0..12).map(|n| format!("u{n}")).collect();
    for user in &users {
        server.client(user, "user").open("web", "active").await;
    }
    await_online(&receiver, 2, &users).await;
    run(&server, &["restore", &backup]);
    await_online(&receiver, 3, &users).await;
    // This time the versions are already above those of the backup.
    run(&server, &["restore", &backup, "--overwrite"]);
    await_online(&receiver, 4, &users).await;

    server.terminate();
    let data = server.data.display().to_string();
    let mut recover = Piped::start(&server.directory, &["recover", "--data-dir", &data, "--yes"], &[]);
    assert_eq!(recover.end().code(), Some(0), "{}", recover.output);
    server.restart();
    await_online(&receiver, 5, &users).await;
}

#[tokio::test]
async fn a_new_webhook_in_an_existing_cluster_starts_with_a_reset_and_those_who_are_online() {
    let receiver = Receiver::start(|_, _| true).await;
    let folder = tempfile::tempdir().expect("a folder");
    let mut server = launch().start();
    server.client("earlier", "user").open("web", "active").await;
    server.relaunch(|launch| launch.set("webhooks", only_webhook(&receiver, folder.path())));
    server.restart();
    await_online(&receiver, 1, &["earlier"]).await;
    assert_eq!(receiver.posted()[0].body["type"], "presence.reset");
    server.client("later", "user").open("web", "active").await;
    await_online(&receiver, 1, &["earlier", "later"]).await;
}

#[tokio::test]
async fn changing_the_user_filter_resets_the_receiver_with_the_texts_of_offline_users() {
    let (receiver, folder) = (Receiver::start(|_, _| true).await, tempfile::tempdir().expect("a folder"));
    let all = only_webhook(&receiver, folder.path());
    let mut server = launch().set("webhooks", &all).start();
    let on_leave = json!({"status": "online", "text": "On leave", "show_offline": true});
    server.client("absent", "user").set_status(on_leave).await;
    for user in ["a-1", "b-1"] {
        server.client(user, "user").open("web", "active").await;
    }
    await_online(&receiver, 1, &["a-1", "b-1"]).await;
    for (webhook, online) in [(all.replace('}', ", users = \"a-\"}"), &["a-1"][..]), (all, &["a-1", "b-1"])] {
        let before = resets(&receiver);
        server.relaunch(|launch| launch.set("webhooks", &webhook));
        server.restart();
        await_online(&receiver, before + 1, online).await;
    }
    eventually("the text", async || (taken(&receiver).get("absent")?["text"] == "On leave").then_some(())).await;
}

#[tokio::test]
async fn a_restore_that_changes_nothing_sends_no_reset() {
    let (receiver, folder) = (Receiver::start(|_, _| true).await, tempfile::tempdir().expect("a folder"));
    let server = launch().set("cluster.partitions", 1).set("webhooks", only_webhook(&receiver, folder.path())).start();
    server.client("alice", "user").open("web", "active").await;
    await_online(&receiver, 1, &["alice"]).await;
    run(&server, &["backup", "b"]);
    run(&server, &["restore", "b"]);
    // A pending reset would precede this change.
    server.client("bob", "user").open("web", "active").await;
    await_online(&receiver, 1, &["alice", "bob"]).await;
    assert_eq!(resets(&receiver), 1);
}
