//! Group membership on a server of its own: restarts, backups, and the setting that keeps users from editing their contacts.

use crate::backups::round_trip::{at, back_up};
use rollcall_tests::Server;
use serde_json::{Value, json};

async fn put(server: &Server, group: &str, user: &str) {
    let _ = server.service().put_bare(&format!("/v1/groups/{group}/members/{user}")).await.must(204);
}

/// The groups of alice and bob, and the sizes of both groups.
async fn membership(server: &Server) -> Vec<Value> {
    let mut read = Vec::new();
    for path in ["users/alice/groups", "users/bob/groups", "groups/acme", "groups/umbrella"] {
        read.push(server.service().get(&format!("/v1/{path}")).await.must(200));
    }
    read
}

#[tokio::test]
async fn membership_survives_a_crash_and_is_restored_from_a_backup() {
    let mut old = Server::launch().start();
    for (group, user) in [("acme", "alice"), ("acme", "bob"), ("umbrella", "bob")] {
        put(&old, group, user).await;
    }
    let _ = old.service().delete("/v1/groups/acme/members/nobody").await.must(204);
    let before = membership(&old).await;
    assert_eq!((&before[2]["members"], &before[3]["members"]), (&json!(2), &json!(1)));
    old.kill9();
    old.restart();
    assert_eq!(membership(&old).await, before);
    let file = back_up(&old, "groups").display().to_string();

    let new = Server::launch().set("cluster.partitions", 5).start();
    put(&new, "umbrella", "alice").await;
    let (code, printed) = at(&new, &["restore", &file]);
    assert!(code == Some(0) && printed.contains("2 users restored and 0 skipped"), "{printed}");
    let restored = membership(&new).await;
    assert_eq!((&restored[1], &restored[2]["members"], &restored[3]["members"]), (&before[1], &json!(2), &json!(2)));
    let (code, printed) = at(&new, &["restore", &file, "--overwrite"]);
    assert!(code == Some(0) && printed.contains("2 users restored"), "{printed}");
    assert_eq!(membership(&new).await, before);
}

#[tokio::test]
async fn editing_contacts_can_be_reserved_for_services() {
    let server = Server::launch().set("presence.users_edit_contacts", false).start();
    let (alice, service) = (server.client("alice", "user"), server.service());
    let body = json!({"add": ["bob"]});
    for (method, path, body, status) in
        [("PUT", "/bob", None, 204), ("DELETE", "/bob", None, 204), ("POST", "", Some(&body), 200)]
    {
        let contacts = format!("/v1/users/alice/contacts{path}");
        alice.send(method, &contacts, &[], body).await.problem(403, "forbidden");
        let _ = service.send(method, &contacts, &[], body).await.must(status);
        let _ = alice.send(method, &format!("/v1/users/me/blocks{path}"), &[], body).await.must(status);
    }
    assert_eq!(alice.get("/v1/users/me/contacts").await.must(200)["contacts"][0]["user"], "bob");
}
