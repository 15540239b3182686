//! A deleted user's tokens, contacts and gateway streams do not bring the user back, and give a new owner of the id nothing.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use crate::backups::round_trip::{at, back_up};
use rollcall_tests::{Claims, Client, HttpCluster, ProcessCluster, Server, befriend, eventually, now_s};
use serde_json::{Value, json};
use std::time::Duration;

const STATUS: &str = "/v1/users/me/status";

fn holder(node: &Server, user: &str, issued_at_s: u64) -> Client {
    Client::new(&node.address, user, Claims::of(user).with("iat", issued_at_s).sign(node.secret()))
}

async fn listed(service: &Client, user: &str, list: &str) -> Vec<Value> {
    let page = service.get(&format!("/v1/users/{user}/{list}?limit=1000")).await.must(200);
    page[list].as_array().expect("a list").iter().map(|entry| entry["user"].clone()).collect()
}

#[tokio::test]
async fn a_deletion_revokes_tokens_and_leaves_blocks_but_no_mutual_contacts() {
    let node = Server::launch().start();
    let (service, [alice, bob, carol]) =
        (node.service(), ["alice", "bob", "carol"].map(|id| holder(&node, id, now_s())));
    befriend(&alice, &bob).await;
    let _ = carol.put_bare("/v1/users/me/blocks/alice").await.must(204);
    let mut socket = alice.socket("").await;
    let key = [("idempotency-key", "once")];
    let _ = service.send("DELETE", "/v1/users/alice", &key, None).await.must(204);
    socket.ends_with("revoked", 4003, false).await;
    alice.get("/v1/users/bob/presence").await.problem(401, "unauthenticated");
    assert_eq!(
        (listed(&service, "bob", "contacts").await, listed(&service, "carol", "blocks").await),
        (vec![], vec![json!("alice")])
    );

    let new_owner = holder(&node, "alice", now_s() + 2);
    befriend(&new_owner, &bob).await;
    let _ = service.send("DELETE", "/v1/users/alice", &key, None).await.must(204);
    assert_eq!(listed(&service, "bob", "contacts").await, ["alice"], "a repetition has no effect");
    let _ = new_owner.get(STATUS).await.must(200);

    service.delete("/v1/users/carol?revoke=no").await.problem(400, "invalid_request");
    let _ = service.delete("/v1/users/carol?revoke=false").await.must(204);
    let _ = carol.get(STATUS).await.must(200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cutoffs_outlast_a_year() {
    let cluster = HttpCluster::plan(1).start().await;
    let (service, year_s) = (cluster.client(0, "backend", "service"), 366 * 86_400);
    let holders = ["deleted", "revoked", "other"]
        .map(|id| cluster.holder(0, &Claims::of(id).with("iat", now_s()).with("exp", now_s() + 2 * year_s)));
    let _ = service.delete("/v1/users/deleted").await.must(204);
    let _ = service.post("/v1/users/revoked/revoke-tokens", json!({})).await.must(204);
    assert_eq!(
        service.get("/v1/users/revoked/export").await.must(200)["revocation"]["expires_at"],
        253_402_300_799_000_u64
    );
    cluster.set_clock(0, Duration::from_secs(year_s));
    for (holder, status) in holders.iter().zip([401, 401, 200]).rev() {
        eventually(&holder.id, async || {
            (holder.put(STATUS, json!({"status": "dnd"})).await.status == status).then_some(())
        })
        .await;
    }
    cluster.stop().await;
}

#[tokio::test]
async fn cutoffs_survive_a_restore_with_other_keys_and_partitions_and_backups_lack_the_id() {
    let (old, issued_at_s) = (Server::launch().set("cluster.partitions", 3).start(), now_s());
    let users = Vec::from_iter((0..12).map(|number| format!("gone-for-good-{number}")));
    for user in &users {
        holder(&old, user, issued_at_s).set_status(json!({"status": "dnd"})).await;
        let _ = old.service().post(&format!("/v1/users/{user}/revoke-tokens"), json!({})).await.must(204);
        let _ = old.service().delete(&format!("/v1/users/{user}")).await.must(204);
    }
    let file = back_up(&old, "b");
    assert!(!String::from_utf8_lossy(&std::fs::read(&file).expect("a backup")).contains("gone-for-good"));
    let new = Server::launch().set("cluster.partitions", 7).start();
    assert_ne!(new.secret(), old.secret());
    assert_eq!(at(&new, &["restore", &file.display().to_string()]).0, Some(0));
    for user in &users {
        holder(&new, user, issued_at_s).get(STATUS).await.problem(401, "unauthenticated");
        let _ = holder(&new, user, now_s() + 2).get(STATUS).await.must(200);
    }
}

#[tokio::test]
async fn a_deletion_that_cannot_reach_a_contact_revokes_first_and_a_repetition_finishes_it() {
    let mut cluster = ProcessCluster::plan(2).set("cluster.replication", 1).set("cluster.partitions", 6).start().await;
    let away = 1;
    let (alice, bob) = (cluster.person_at_home(0, "alice", 0).await, cluster.person_at_home(0, "bob", away).await);
    befriend(&alice, &bob).await;
    let (service, path) = (cluster.service(0), format!("/v1/users/{}", alice.id));
    cluster.kill9(away);
    service.delete(&path).await.problem(503, "unavailable");
    alice.get(STATUS).await.problem(401, "unauthenticated");
    cluster.restart(away);
    eventually("the deletion", async || (service.delete(&path).await.status == 204).then_some(())).await;
    assert_eq!(listed(&service, &bob.id, "contacts").await, [""; 0]);
}

#[tokio::test]
async fn a_resuming_gateway_cannot_open_a_user_who_was_deleted_meanwhile() {
    let node = Server::launch().start();
    let service = node.service();
    let open = json!({"type": "open", "streams": [{"stream": 1, "user": "alice"}, {"stream": 2, "user": "bob"}]});
    let mut gateway = service.gateway("").await;
    assert_eq!(gateway.ask(open.clone()).await["new"], json!([1, 2]));
    let resume = gateway.resume();
    drop(gateway);
    let _ = service.delete("/v1/users/alice").await.must(204);
    let mut gateway = service.gateway(&format!("resume={resume}")).await;
    let failed = gateway.ask(open).await["failed"].take();
    assert_eq!((&failed[0]["stream"], &failed[0]["code"], &failed[1]), (&json!(1), &json!("revoked"), &Value::Null));
    assert_eq!(service.get("/v1/users/alice/export").await.must(200)["history"], json!([]));
    gateway.must(json!({"type": "synced"})).await;
    assert_eq!(
        gateway.ask(json!({"type": "open", "streams": [{"stream": 3, "user": "alice"}]})).await["new"],
        json!([3])
    );
}
