//! `rollcall repair` after nodes were lost for good, as an operator and clients see it.

use rollcall_tests::{Client, FORMING_MAX, Piped, ProcessCluster, Receiver, eventually, eventually_within};
use serde_json::{Value, json};

/// Runs a client command against n1. Returns its exit code and output.
fn run(cluster: &ProcessCluster, args: &[&str]) -> (Option<i32>, String) {
    let url = format!("http://{}", cluster.node(0).address);
    let key = cluster.keys.join("auth.key").display().to_string();
    let mut command = Piped::start(&cluster.keys, &[args, &["--url", &url, "--auth-key", &key]].concat(), &[]);
    (command.finish().code(), command.output.to_string())
}

fn assert_fails(cluster: &ProcessCluster, args: &[&str], wanted: &[&str]) {
    let (code, output) = run(cluster, args);
    assert!(code == Some(1) && wanted.iter().all(|part| output.contains(part)), "{args:?}: {output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repair_after_three_of_five_are_lost_keeps_what_survived_and_fences_the_rest() {
    let mut cluster = ProcessCluster::of(5).await;
    let mut users: Vec<(Client, bool)> = Vec::new();
    for _ in 0..24 {
        let user = cluster.person(0, "user");
        user.open("web", "active").await;
        user.set_status(json!({"status": "dnd", "text": "kept"})).await;
        let located = cluster.admin(0).get(&format!("/v1/cluster/locate/{}", user.id)).await.must(200);
        let survives =
            located["replicas"].as_array().expect("replicas").iter().any(|node| node == "n1" || node == "n2");
        users.push((user, survives));
    }
    let is_replicated = |partition: &Value| {
        partition["applied"].as_object().is_some_and(|all| all.values().all(|at| *at == partition["committed"]))
    };
    eventually("every replica has every write", async || {
        let status = cluster.admin(0).get("/v1/cluster/status").await.must(200);
        status["partitions"].as_array()?.iter().all(is_replicated).then_some(())
    })
    .await;
    let feed_id = cluster.service(0).events("watch=all", None).await.next().await.id;
    assert_fails(&cluster, &["repair", "--lost", "n5", "--yes"], &["n5 is still responding"]);

    (2..5).for_each(|at| cluster.kill9(at));
    assert_fails(&cluster, &["repair", "--lost", "n3,n4,n9", "--yes"], &["no member is named n9"]);
    assert_fails(&cluster, &["repair", "--lost", "n3,n4", "--yes"], &["n5 is not responding"]);
    assert_fails(&cluster, &["remove", "n5"], &["rollcall repair --lost n3,n4,n5"]);
    assert_fails(
        &cluster,
        &["repair", "--lost", "n3,n4,n5"],
        &["placement group has lost", "What may be lost", "--yes"],
    );
    cluster.service(0).post("/v1/cluster/repair", json!({"lost": ["n3"]})).await.problem(403, "forbidden");
    for wanted in ["Repaired", "Nothing to repair"] {
        let (code, output) = run(&cluster, &["repair", "--lost", "n3,n4,n5", "--yes"]);
        assert!(code == Some(0) && output.contains(wanted), "{output}");
    }

    cluster.await_formed(FORMING_MAX).await;
    let events = cluster.admin(1).get("/v1/cluster/events").await.must(200);
    let repairs = events["events"].as_array().expect("events").iter().rev().filter(|event| event["kind"] == "repair");
    assert_eq!(repairs.filter_map(|event| event["node"].as_str()).collect::<Vec<_>>(), ["n3", "n4", "n5"], "{events}");
    let mut raised = 0;
    for (user, survives) in &users {
        let presence = cluster.elsewhere(user, 1).set_status(json!({"status": "away"})).await["presence"].clone();
        raised += usize::from(presence["version"].as_u64() > Some(1 << 32));
        assert_eq!(user.history().await.iter().any(|entry| entry["text"] == "kept"), *survives, "{}", user.id);
    }
    assert!(raised > 0);
    cluster.service(0).events("watch=all", Some(&feed_id)).await.until(|event| event.event == "reset").await;
    let rejected = cluster.try_restart(4).expect_err("a fenced node does not start");
    assert!(format!("{rejected:?}").contains("was removed"), "{rejected:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watchers_the_feed_and_webhooks_converge_across_a_repair() {
    let (receiver, folder) = (Receiver::start(|_, _| true).await, tempfile::tempdir().expect("a folder"));
    let secret = folder.path().join("secret");
    std::fs::write(&secret, &receiver.secret).expect("a file");
    let webhooks = format!("[{{name = \"crm\", url = \"{}\", secret_file = \"{}\"}}]", receiver.url, secret.display());
    let mut cluster = ProcessCluster::plan(3).set("webhooks", webhooks).start().await;
    let (alice, bob) = (cluster.person_at_home(0, "alice", 2).await, cluster.person(0, "bob"));
    alice.adds(&bob).await;
    bob.adds(&alice).await;
    let _session = alice.connect("device=web&watch=none").await;
    let mut watcher = bob.connect("device=web&watch=none").await;
    watcher.watch(json!([alice.id])).await;
    let mut feed = cluster.service(0).events("watch=all", None).await;
    feed.next().await;
    // The presences of alice that the receiver got after the last reset.
    let delivered = || {
        let posted = receiver.posted();
        let recent = posted.iter().rev().take_while(|request| request.body["type"] != "presence.reset");
        let presences = recent.filter_map(|request| request.body["data"]["presences"].as_array()).flatten();
        presences.filter(|presence| presence["user"] == *alice.id).cloned().collect::<Vec<_>>()
    };
    eventually("the webhook has started", async || {
        alice.set_status(json!({"status": "away"})).await;
        alice.set_status(json!({"status": "dnd", "text": "before"})).await;
        (!delivered().is_empty()).then_some(())
    })
    .await;
    watcher.until_status(&alice.id, "dnd").await;

    (1..3).for_each(|at| cluster.kill9(at));
    let (code, output) = run(&cluster, &["repair", "--lost", "n2,n3", "--yes"]);
    assert_eq!(code, Some(0), "{output}");

    let is_raised = |presence: &Value| presence["version"].as_u64() > Some(1 << 32);
    watcher.until_held(&alice.id, is_raised).await;
    feed.until(|event| event.event == "reset").await;
    eventually_within(FORMING_MAX, "the webhook resets and sends alice again", async || {
        let presences = delivered();
        (!presences.is_empty() && presences.iter().all(is_raised)).then_some(())
    })
    .await;
    alice.set_status(json!({"status": "away", "text": "after"})).await;
    watcher.until_held(&alice.id, |presence| presence["text"] == "after" && presence["status"] == "away").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_two_members_rejects_writes_until_a_repair_and_keeps_every_acknowledged_one() {
    let mut cluster = ProcessCluster::of(2).await;
    assert_eq!(cluster.status(0).await.expect("a status").0["ring"]["replication"], 2);
    let block = async |user: &Client| user.send("PUT", "/v1/users/me/blocks/mallory", &[], None).await.status;
    let users = [cluster.person_at_home(0, "kept", 0).await, cluster.person_at_home(0, "kept", 1).await];
    let late = cluster.person_at_home(0, "late", 0).await;
    for user in &users {
        assert_eq!(block(user).await, 204);
    }
    cluster.wipe(1);
    assert_eq!(block(&late).await, 503);
    assert_fails(&cluster, &["remove", "n2"], &["rollcall repair --lost n2"]);
    let (code, output) = run(&cluster, &["repair", "--lost", "n2", "--yes"]);
    assert_eq!(code, Some(0), "{output}");
    cluster.await_formed(FORMING_MAX).await;
    for user in &users {
        assert!(user.get("/v1/users/me/blocks").await.must(200).to_string().contains("mallory"));
    }
    assert_eq!(block(&late).await, 204);
}
