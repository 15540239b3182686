//! A restore merges into users who came first, and respects deletions and protections that are newer than the backup.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use super::round_trip::{at, back_up};
use rollcall_tests::{Client, Server, befriend, now_ms};
use serde_json::{Value, json};

fn start() -> Server {
    Server::launch().set("cluster.partitions", 2).set("limits.contacts", 3).start()
}

#[track_caller]
fn restore(server: &Server, args: &[&str], code: i32, wanted: &str) {
    let (exit, printed) = at(server, &[&["restore"], args].concat());
    assert!(exit == Some(code) && printed.contains(wanted), "{exit:?}, without {wanted:?}: {printed}");
}

async fn add(user: &Client, list: &str, others: &[&str]) {
    let _ = user.post(&format!("/v1/users/me/{list}"), json!({"add": others})).await.must(200);
}

/// The user's contacts, blocks, manual status and audience of `last_seen`.
async fn summary(server: &Server, user: &str) -> Value {
    let data = server.service().get(&format!("/v1/users/{user}/export")).await.must(200);
    let ids =
        |list: &str| Vec::from_iter(data[list].as_array().expect("a list").iter().map(|entry| entry["user"].clone()));
    json!([ids("contacts"), ids("blocks"), data["setting"]["status"], data["privacy"]["last_seen"]])
}

#[tokio::test]
async fn users_who_came_first_get_their_data_and_keep_their_own_changes() {
    let old = start();
    for user in ["early", "editor", "crowded"].map(|id| old.client(id, "user")) {
        add(&user, "contacts", &["a", "b"]).await;
        add(&user, "blocks", &["x", "y"]).await;
        user.set_status(json!({"status": "invisible"})).await;
        let _ = user.put("/v1/users/me/privacy", json!({"last_seen": "nobody"})).await.must(200);
    }
    let (file, new) = (back_up(&old, "b").display().to_string(), start());
    let [early, editor, crowded] = ["early", "editor", "crowded"].map(|id| new.client(id, "user"));
    let _socket = early.socket("").await;
    editor.set_status(json!({"status": "dnd"})).await;
    add(&editor, "contacts", &["c"]).await;
    for removed in ["contacts/a", "blocks/x"] {
        let _ = editor.delete(&format!("/v1/users/me/{removed}")).await.must(204);
    }
    add(&crowded, "contacts", &["c", "d"]).await;
    restore(&new, &[&file, "--strict"], 1, "may lack contacts or groups:\n  crowded");
    for _ in 0..2 {
        assert_eq!(summary(&new, "early").await, json!([["a", "b"], ["x", "y"], "invisible", "nobody"]));
        assert_eq!(summary(&new, "editor").await, json!([["b", "c"], ["y"], "dnd", "nobody"]));
        assert_eq!(summary(&new, "crowded").await, json!([["a", "c", "d"], ["x", "y"], "invisible", "nobody"]));
        restore(&new, &[&file, "--strict"], 0, "restored 3 of the skipped users earlier");
    }
    assert_eq!(new.service().sees("early").await["status"], "offline");
}

#[tokio::test]
async fn a_deletion_outranks_a_restore_unless_the_user_is_named() {
    let (server, new) = (start(), start());
    befriend(&server.client("alice", "user"), &server.client("bob", "user")).await;
    let file = back_up(&server, "b").display().to_string();
    let nothing = summary(&server, "nobody").await;
    for (cluster, options) in [(&server, &["--strict", "--overwrite"][..]), (&new, &["--strict"])] {
        let _ = cluster.service().delete("/v1/users/alice").await.must(204);
        restore(cluster, &[&[file.as_str()], options].concat(), 0, "deleted after the backup: 1");
        assert_eq!(
            [summary(cluster, "alice").await, summary(cluster, "bob").await],
            [nothing.clone(), nothing.clone()]
        );
    }
    restore(&server, &[&file, "--user", "alice"], 0, "1 users restored");
    assert_eq!(summary(&server, "alice").await[0], json!(["bob"]));
}

#[tokio::test]
async fn an_overwrite_keeps_newer_blocks_hiding_and_invisibility() {
    let server = start();
    let alice = server.client("alice", "user");
    add(&alice, "contacts", &["a"]).await;
    let file = back_up(&server, "b").display().to_string();
    add(&alice, "contacts", &["b"]).await;
    add(&alice, "blocks", &["x"]).await;
    alice.set_status(json!({"status": "invisible"})).await;
    let _ = alice.put("/v1/users/me/privacy", json!({"last_seen": "nobody"})).await.must(200);
    restore(&server, &[&file, "--overwrite"], 0, "1 users restored");
    assert_eq!(summary(&server, "alice").await, json!([["a"], ["x"], "invisible", "nobody"]));
}

#[tokio::test]
async fn the_time_between_a_backup_and_its_restore_is_unknown() {
    let old = start();
    let [gone, live] = ["gone", "live"].map(|id| old.client(id, "user"));
    gone.close(&gone.open("web", "active").await).await;
    live.open("web", "active").await;
    let file = back_up(&old, "b").display().to_string();
    let (from, new, to) = (now_ms(), start(), now_ms());
    restore(&new, &[&file], 0, "2 users restored");
    let query = json!({"users": ["gone", "live"], "from": from, "to": to});
    let times = new.service().post("/v1/time-in-status/query", query).await.must(200);
    assert_eq!([&times["users"][0]["unknown_ms"], &times["users"][1]["unknown_ms"]], [to - from; 2], "{times}");
    let ended = new.service().get("/v1/users/live/history").await.must(200)["entries"][0].take();
    assert_eq!(json!([ended["reason"], ended["cause"], ended["device"]]), json!(["node_lost", "restored", null]));
}

#[tokio::test]
async fn the_deletions_of_a_backup_apply_to_users_who_are_here_already() {
    let (old, new) = (start(), start());
    befriend(&old.client("restored", "user"), &old.client("bob", "user")).await;
    let before = back_up(&old, "before").display().to_string();
    let early = new.client("early", "user");
    for user in ["restored", "early"] {
        let _ = old.service().delete(&format!("/v1/users/{user}")).await.must(204);
    }
    let after = back_up(&old, "after").display().to_string();
    early.open("web", "active").await;
    restore(&new, &[&before], 0, "2 users restored");
    restore(&new, &[&after], 0, "users restored");
    let nothing = summary(&new, "nobody").await;
    assert_eq!([summary(&new, "restored").await, summary(&new, "bob").await], [nothing.clone(), nothing]);
    assert_eq!(new.service().sees("early").await["status"], "offline");
}
