//! Nodes with different settings or keys: the status names them, and the strictest visibility and the longest history apply.

use rollcall_tests::{Client, FORMING_MAX, ProcessCluster, Receiver, StatusAnswer, eventually};
use serde_json::{Value, json};
use std::fs;

/// The nodes that the warning with `text` in its detail names; `null` if there is no such warning.
fn named(status: &StatusAnswer, text: &str) -> Value {
    let mut warnings = status.0["warnings"].as_array().into_iter().flatten();
    let found = warnings.find(|warning| warning["detail"].as_str().is_some_and(|detail| detail.contains(text)));
    found.map_or(Value::Null, |warning| warning["nodes"].clone())
}

async fn start(cluster: &mut ProcessCluster) {
    (0..cluster.len()).for_each(|at| cluster.awake(at));
    cluster.get_ready();
    cluster.await_formed(FORMING_MAX).await;
}

/// One user with a status text for each node that is a home.
async fn users(cluster: &ProcessCluster) -> Vec<Client> {
    let mut users = Vec::new();
    for home in 0..cluster.len() {
        let user = cluster.person_at_home(0, "user", home).await;
        user.open("web", "active").await;
        user.set_status(json!({"status": "dnd", "text": "private"})).await;
        users.push(user);
    }
    users
}

/// The status texts of `users` that a stranger gets from the node at `at`, in the first successful response for each.
async fn texts(cluster: &ProcessCluster, at: usize, users: &[Client]) -> Vec<Value> {
    let (stranger, mut texts) = (cluster.client(at, "stranger", "user"), Vec::new());
    for user in users {
        let path = format!("/v1/users/{}/presence", user.id);
        let read = async || stranger.try_send("GET", &path, &[], None).await.ok().filter(|reply| reply.status == 200);
        texts.push(eventually("a presence", read).await.json()["text"].clone());
    }
    texts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_strictest_visibility_and_longest_history_apply_until_the_nodes_agree() {
    let plan = ProcessCluster::plan(3).set("presence.visibility", "everyone").set("limits.history_entries", 2);
    let mut cluster = plan.start().await;
    let users = users(&cluster).await;
    let mut watcher = cluster.client(0, "stranger", "user").connect("watch=none").await;
    let snapshot = watcher.watch(users.iter().map(|user| json!(user.id)).collect()).await;
    assert!(snapshot.iter().all(|presence| presence["text"] == "private"), "{snapshot:?}");

    for (visibility, entries, text, nodes) in
        [("contacts", 4, Value::Null, json!(["n3"])), ("everyone", 2, json!("private"), Value::Null)]
    {
        cluster.relaunch(2, |l| l.set("presence.visibility", visibility).set("limits.history_entries", entries));
        cluster.terminate(2);
        cluster.restart(2);
        // Nothing is written here, so the partitions' revisions do not change.
        for user in &users {
            watcher.until_held(&user.id, |presence| presence["text"] == text).await;
        }
        cluster.await_formed(FORMING_MAX).await;
        let names = |s: &StatusAnswer| named(s, "presence.visibility") == nodes && named(s, "history_entries") == nodes;
        cluster.until_status(0, "a healthy cluster with these warnings", |s| s.healthy() && names(s)).await;
        for at in 0..3 {
            assert_eq!(texts(&cluster, at, &users).await, vec![text.clone(); 3], "through node {at}");
            let user = cluster.person_at_home(0, "writer", at).await;
            for n in 0..6 {
                user.set_status(json!({"status": "away", "text": n.to_string()})).await;
            }
            assert_eq!(user.history().await.len(), entries, "at home {at}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_strict_member_counts_while_it_is_down_until_it_is_removed() {
    let mut cluster = ProcessCluster::plan(3).set("presence.visibility", "everyone").prepare().await;
    cluster.relaunch(0, |l| l.set("limits.history_age_s", 1));
    cluster.relaunch(1, |l| l.set("limits.history_age_s", 1));
    cluster.relaunch(2, |l| l.set("presence.visibility", "contacts"));
    start(&mut cluster).await;
    let users = users(&cluster).await;

    (0..3).for_each(|at| cluster.kill9(at));
    cluster.awake(0);
    assert_eq!(texts(&cluster, 0, &users).await, vec![Value::Null; 3], "stale reads of a node that has heard nobody");
    cluster.awake(1);
    cluster.get_ready();
    cluster.until_status(0, "n3 is down", |s| s.state("n3") == "unreachable").await;
    assert_eq!(texts(&cluster, 1, &users).await, vec![Value::Null; 3]);
    for user in &users {
        assert!(user.reasons().await.contains(&"status_set".to_owned()), "older than a second, and kept");
    }

    assert!(cluster.remove(0, 2).await.status < 300);
    let is_public = async || (texts(&cluster, 0, &users).await == vec![json!("private"); 3]).then_some(());
    eventually("the remaining nodes' visibility applies", is_public).await;
    eventually("their history age applies", async || users[0].history().await.is_empty().then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_and_webhooks_are_compared_without_showing_them() {
    let mut cluster = ProcessCluster::plan(2).prepare().await;
    let receiver = Receiver::start(|_, _| true).await;
    for (at, secret) in ["A", "B"].into_iter().enumerate() {
        let file = cluster.keys.join(format!("secret-{at}"));
        fs::write(&file, format!("whsec_{}", secret.repeat(32))).expect("a secret");
        let url = format!("{}?token=hunter{at}", receiver.url);
        let webhooks = format!("[{{name = \"crm\", url = \"{url}\", users = \"nobody-\", secret_file = {file:?}}}]");
        cluster.relaunch(at, |l| l.set("webhooks", webhooks));
    }
    cluster.relaunch(1, |l| l.set("auth.key_file", ""));
    (0..2).for_each(|at| cluster.awake(at));
    cluster.get_ready();
    let both = json!(["n1", "n2"]);
    let is_named = |s: &StatusAnswer| named(s, "generated a key") == json!(["n2"]) && named(s, "secret_file") == both;
    let status = cluster.until_status(0, "the differences", is_named).await;
    assert_eq!(named(&status, "webhooks[crm].url"), both);
    assert!(!status.0.to_string().contains("hunter"), "{}", status.0);

    // Both files are read again while the node runs.
    fs::copy(cluster.keys.join("auth.key"), cluster.node(1).data.join("auth.key")).expect("the key");
    fs::copy(cluster.keys.join("secret-0"), cluster.keys.join("secret-1")).expect("the secret");
    let agree = |s: &StatusAnswer| named(s, "auth.key_file").is_null() && named(s, "secret_file").is_null();
    cluster.until_status(0, "the keys agree", agree).await;
}
