//! Webhooks: every change of a public presence reaches the receiver at least once, whatever fails.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Client, Piped, ProcessCluster, Receiver, Server, eventually_within};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

/// Long enough for a failover and a few pauses after failures.
pub(crate) const PATIENCE: Duration = Duration::from_secs(90);

/// The latest presence of each user that the receiver has taken since the last reset.
pub(crate) fn taken(receiver: &Receiver) -> BTreeMap<String, Value> {
    let mut latest: BTreeMap<String, Value> = BTreeMap::new();
    for posted in receiver.posted().iter().filter(|posted| posted.is_taken) {
        if posted.body["type"] == "presence.reset" {
            latest.clear();
        }
        for presence in posted.body["data"]["presences"].as_array().into_iter().flatten() {
            let held = latest.entry(presence["user"].as_str().expect("a user").into()).or_default();
            // A delivery that was given up may still arrive late.
            if held["version"].as_u64() <= presence["version"].as_u64() {
                *held = presence.clone();
            }
        }
    }
    latest
}

/// How many resets the receiver has accepted.
pub(crate) fn resets(receiver: &Receiver) -> usize {
    receiver.posted().iter().filter(|posted| posted.is_taken && posted.body["type"] == "presence.reset").count()
}

/// Waits until the receiver has accepted `count` resets, and holds exactly these users as online.
pub(crate) async fn await_online(receiver: &Receiver, count: usize, users: &[impl AsRef<str>]) {
    let mut wanted: Vec<&str> = users.iter().map(AsRef::as_ref).collect();
    wanted.sort_unstable();
    eventually_within(PATIENCE, &format!("{count} resets, then {} users online", users.len()), async || {
        let (is_reset, taken) = (resets(receiver) >= count, taken(receiver));
        let online = taken.iter().filter(|(_, presence)| presence["status"] == "online").map(|(user, _)| user.as_str());
        (is_reset && online.eq(wanted.iter().copied())).then_some(())
    })
    .await;
}

/// The setting of a node that posts everything to this receiver. The secret is written to `folder`.
pub(crate) fn only_webhook(receiver: &Receiver, folder: &Path) -> String {
    let secret = folder.join("secret");
    std::fs::write(&secret, &receiver.secret).expect("a file");
    format!("[{{name = \"crm\", url = \"{}\", secret_file = \"{}\"}}]", receiver.url, secret.display())
}

#[tokio::test]
async fn a_receiver_that_fails_intermittently_converges_on_the_state_of_the_homes() {
    let receiver = Receiver::start(|number, _| number % 4 != 0).await;
    let folder = tempfile::tempdir().expect("a folder");
    let secret = folder.path().join("secret");
    std::fs::write(&secret, &receiver.secret).expect("a file");
    let webhook = |name: &str, users: &str| {
        let (url, file) = (&receiver.url, secret.display());
        format!("{{name = \"{name}\", url = \"{url}\", secret_file = \"{file}\"{users}}}")
    };
    let webhooks = format!("[{}]", webhook("crm", ", users = \"c-\""));
    let mut cluster = ProcessCluster::plan(3).set("webhooks", webhooks).start().await;
    let people: Vec<_> = (0..12).map(|n| cluster.client(0, &format!("c-{n}"), "user")).collect();
    let other = cluster.client(0, "d-1", "user");
    other.set_status(json!({"status": "away"})).await;
    for person in &people {
        person.open("web", "active").await;
    }
    let gone = cluster.service(0).delete("/v1/users/c-3?revoke=false").await;
    assert_eq!(gone.status, 204);
    cluster.kill9(2);
    for (n, person) in people.iter().enumerate().filter(|(n, _)| n % 3 == 1) {
        eventually_within(PATIENCE, "a status is set after the failover", async || {
            let set = person.put("/v1/users/me/status", json!({"status": "dnd", "text": format!("{n}")})).await;
            (set.status == 200).then_some(())
        })
        .await;
    }
    eventually_within(PATIENCE, "the receiver has what the homes hold", async || {
        let taken = taken(&receiver);
        for person in &people {
            let is = cluster.client(0, &person.id, "user").sees("me").await;
            let told = taken.get(&person.id)?;
            if person.id == "c-3" {
                // A deleted user comes with the version of the deletion.
                assert!(told["version"].as_u64() > Some(0));
                (told["status"] == "offline" && told["since"].is_null()).then_some(())?;
            } else {
                (*told == is).then_some(())?;
            }
        }
        Some(())
    })
    .await;
    let posted = receiver.posted();
    assert!(!taken(&receiver).contains_key("d-1"), "only users whose ids begin so");
    let ids: BTreeMap<&str, &Value> = posted.iter().map(|posted| (posted.id.as_str(), &posted.body)).collect();
    assert!(posted.iter().all(|posted| *ids[posted.id.as_str()] == posted.body), "another body has another id");
    assert_eq!(posted[0].body["type"], "presence.reset");
    // The failover can interrupt that reset. Another node then repeats it, after the changes of some partitions.
    for posted in posted.iter().filter(|posted| posted.body["type"] != "presence.reset") {
        assert_eq!(posted.body["type"], "presence.changed", "{posted:?}");
        assert!(posted.body["timestamp"].as_str().is_some_and(|at| at.len() == 20 && at.ends_with('Z')), "{posted:?}");
    }
}

#[tokio::test]
async fn a_failed_delivery_is_retried_under_the_same_id() {
    // Chosen by its text, because an earlier state may be delivered more than once.
    let has_failed = AtomicBool::new(false);
    let receiver =
        Receiver::start(move |_, body| !body.to_string().contains("again") || has_failed.swap(true, Ordering::SeqCst))
            .await;
    let folder = tempfile::tempdir().expect("a folder");
    let server = Server::launch().set("webhooks", only_webhook(&receiver, folder.path())).start();
    let alice = server.client("alice", "user");
    alice.open("web", "active").await; // without a session she stays offline, whatever her status
    eventually_within(PATIENCE, "the receiver is up to date", async || {
        let set = alice.set_status(json!({"status": "away"})).await;
        let is_told = taken(&receiver).get("alice").is_some_and(|is| *is == set["presence"]);
        if !is_told {
            alice.set_status(json!({"status": "dnd"})).await;
        }
        is_told.then_some(())
    })
    .await;
    alice.set_status(json!({"status": "away", "text": "again"})).await;
    let [first, second] = eventually_within(PATIENCE, "a request that was repeated", async || {
        let posted = receiver.posted();
        let failed = posted.iter().position(|posted| !posted.is_taken)?;
        Some([posted[failed].clone(), posted.get(failed + 1)?.clone()])
    })
    .await;
    assert_eq!((first.id, first.body, second.is_taken), (second.id, second.body, true));
}

/// How long the receiver has not taken some change, as the metrics say.
pub(crate) async fn behind_s(server: &Server) -> u64 {
    let metrics = server.admin().get("/metrics").await.body;
    let line = metrics.lines().find_map(|line| line.strip_prefix("rollcall_webhook_behind_seconds{webhook=\"crm\"} "));
    line.and_then(|value| value.parse().ok()).unwrap_or_else(|| panic!("no figure in {metrics}"))
}

#[tokio::test]
async fn a_receiver_that_rejects_one_user_lags_until_it_accepts_that_user() {
    let refuses = Arc::new(AtomicBool::new(true));
    let refusing = refuses.clone();
    let names = |body: &Value, user: &str| body.to_string().contains(&format!("\"{user}\""));
    let receiver = Receiver::start(move |_, body| !(refusing.load(Ordering::SeqCst) && names(body, "refused"))).await;
    let folder = tempfile::tempdir().expect("a folder");
    let server = Server::launch().set("webhooks", only_webhook(&receiver, folder.path())).start();
    let [refused, other] = ["refused", "other"].map(|id| server.client(id, "user"));
    let mut changes = 0..;
    let mut changed = async |person: &Client, is_wanted: &dyn Fn() -> bool| {
        person.open("web", "active").await;
        eventually_within(PATIENCE, "a change is posted", async || {
            person.set_status(json!({"status": "away", "text": format!("{:?}", changes.next())})).await;
            is_wanted().then_some(())
        })
        .await;
    };
    changed(&refused, &|| receiver.posted().iter().any(|posted| !posted.is_taken)).await;
    eventually_within(PATIENCE, "the receiver is behind", async || (behind_s(&server).await > 0).then_some(())).await;
    changed(&other, &|| taken(&receiver).contains_key("other")).await;
    assert!(behind_s(&server).await > 0, "it still lacks a user");
    refuses.store(false, Ordering::SeqCst);
    eventually_within(PATIENCE, "it has taken all", async || {
        (taken(&receiver).contains_key("refused") && behind_s(&server).await == 0).then_some(())
    })
    .await;
}

#[tokio::test]
async fn after_a_reset_every_online_user_of_every_partition_is_posted_once() {
    // The versions of another cluster, of which a user comes later.
    let elsewhere = Server::launch().set("cluster.partitions", 1).start();
    let newcomer = elsewhere.client("newcomer", "user");
    newcomer.open("web", "active").await;
    for number in 0..100 {
        newcomer.set_status(json!({"status": "away", "text": format!("{number}")})).await;
    }
    let folder = tempfile::tempdir().expect("a folder");
    let backup = folder.path().join("backup").display().to_string();
    run(&elsewhere, &["backup", &backup]);

    let receiver = Receiver::start(|number, _| number != 1 && number != 7).await;
    let webhook = only_webhook(&receiver, folder.path());
    let server = Server::launch().set("cluster.partitions", 4).set("webhooks", webhook).start();
    let people: Vec<_> = (0..12).map(|n| server.client(&format!("p{n}"), "user")).collect();
    for person in &people {
        person.open("web", "active").await;
    }
    let ids: Vec<&str> = people.iter().map(|person| person.id.as_str()).collect();
    await_online(&receiver, 1, &ids).await;
    // The versions of a partition leap now, and it cannot tell any more what has changed.
    run(&server, &["restore", &backup]);
    await_online(&receiver, 2, &ids).await;
    assert_eq!(resets(&receiver), 2, "one for the new cluster, and one for the restore");
}

/// Runs a command against this node.
pub(crate) fn run(server: &Server, args: &[&str]) {
    let (url, key) = (format!("http://{}", server.address), server.data.join("auth.key").display().to_string());
    let all = [args, &["--url", &url, "--auth-key", &key]].concat();
    let mut command = Piped::start(&server.directory, &all, &[]);
    assert_eq!(command.end().code(), Some(0), "{}", command.output);
}
