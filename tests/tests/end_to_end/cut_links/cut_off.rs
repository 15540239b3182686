//! A node that is cut off from the other two.

use rollcall_tests::{Client, Cut, Delivered, FORMING_MAX, HttpCluster, Socket, befriend, eventually_within};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::interval;

/// Tries to set a status with this text. Returns the status code, or 0 if there is no answer.
async fn try_write(client: &Client, text: &str) -> u16 {
    let body = json!({"status": "dnd", "text": text});
    let reply = client.try_send("PUT", "/v1/users/me/status", &[], Some(&body)).await;
    reply.map_or(0, |r| r.status)
}

/// A user whose home is the node at `home`, as a client of the node at `at`.
async fn person(cluster: &HttpCluster, at: usize, home: usize, stem: &str) -> Client {
    for number in 0.. {
        let id = format!("{stem}-{number:04}");
        if cluster.home_of(at, &id).await == home {
            return cluster.client(at, &id, "user");
        }
    }
    panic!("no user lives at {home}")
}

/// Waits until the presence in `before` has this stale mark, and checks that nothing else has changed.
async fn until_stale(socket: &mut Socket, before: &Value, stale: bool) {
    let user = before["user"].as_str().expect("a user");
    let held = socket.until_held(user, |p| p["stale"] == stale).await;
    let mut same = held.clone();
    same["stale"] = before["stale"].clone();
    assert_eq!(same, *before, "only what is known of it has changed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_isolated_node_acknowledges_nothing_marks_reads_stale_and_disconnects_clients() {
    let cluster = HttpCluster::plan(3).start().await;
    // The home of one user is the cut-off node, and that of the other is on the larger side. Both are watched from both sides.
    let inside = person(&cluster, 0, 2, "inside").await;
    let outside = person(&cluster, 0, 0, "outside").await;
    let bob = cluster.client(0, "bob", "user");
    let mut befores = Vec::new();
    for user in [&inside, &outside] {
        befriend(user, &bob).await;
        user.open("web", "active").await;
        befores.push(bob.sees(&user.id).await);
    }
    let mut there = cluster.client(2, "bob", "user").connect("session=false&watch=contacts").await;
    let mut here = bob.connect("session=false&watch=contacts").await;
    for socket in [&mut there, &mut here] {
        assert_eq!(socket.contacts_snapshot().await.len(), 2);
    }
    for (number, cut) in [Cut::Silent, Cut::Broken].into_iter().enumerate() {
        eprintln!(
            "round {number}: {cut:?}, homes {} and {}",
            cluster.home_of(0, &inside.id).await,
            cluster.home_of(0, &outside.id).await
        );
        cluster.cut_off(2, cut);
        // The cut-off node acknowledges no write, wherever the user's home is.
        let alone = [cluster.client(2, &inside.id, "user"), cluster.client(2, &outside.id, "user")];
        for (user, before) in alone.iter().zip(&befores) {
            until_stale(&mut there, before, true).await;
            assert_eq!(user.id, before["user"].as_str().expect("a user"));
        }
        for status in futures::future::join_all(alone.iter().map(|user| try_write(user, "never"))).await {
            assert_ne!(status, 200, "a write was acknowledged by a node alone");
        }
        // The larger side serves both users, also the one whose home was cut off.
        for user in [&inside, &outside] {
            let text = format!("round {number}");
            eventually_within(FORMING_MAX, "a new home takes writes", async || {
                (try_write(user, &text).await == 200).then_some(())
            })
            .await;
            let held = here.until_held(&user.id, |p| p["text"] == text.as_str() && p["stale"] == false).await;
            assert_eq!(held["status"], "dnd");
        }
        there.ends_with("isolated", 4006, true).await;
        let status = rollcall_tests::StatusAnswer::ask(&cluster.admin(2)).await.expect("it answers all the same");
        assert!(!status.healthy() && status.0["nodes_up"].is_null(), "{}", status.0);
        cluster.links.heal();
        there = reconnected(&cluster, 2).await;
        for (at, user) in [&inside, &outside].into_iter().enumerate() {
            let home = eventually_within(FORMING_MAX, "a confirmed answer", async || {
                let seen = bob.sees(&user.id).await;
                (seen["stale"] == false).then_some(seen)
            })
            .await;
            let version = home["version"].as_u64();
            let held = there.until_held(&user.id, |p| p["version"].as_u64() >= version && p["stale"] == false).await;
            assert_eq!(held, home, "watchers equal the home");
            befores[at] = held;
        }
        cluster.await_formed(FORMING_MAX).await;
    }
    for user in [&inside, &outside] {
        let reasons = user.reasons().await;
        assert!(!reasons.iter().any(|r| r == "node_lost" || r == "disconnected"), "{reasons:?}");
        let texts: Vec<Value> = user.history().await.into_iter().map(|e| e["text"].clone()).collect();
        // The unanswered writes may still take effect later, but each only once.
        assert!(texts.iter().filter(|t| **t == json!("never")).count() <= 2, "{texts:?}");
    }
    cluster.stop().await;
}

/// Bob's connection to a node that was cut off, as soon as it accepts connections again.
async fn reconnected(cluster: &HttpCluster, at: usize) -> Socket {
    let (address, token) = (cluster.endpoints.address(at), cluster.endpoints.token("bob", "user"));
    eventually_within(FORMING_MAX, "the node takes connections again", async || {
        Socket::try_connect(&address, &token, "session=false&watch=contacts").await.ok()
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_who_moves_from_an_isolated_node_to_another_is_never_shown_offline() {
    let cluster = HttpCluster::plan(3).start().await;
    let (alice, bob) = (cluster.client(2, "alice", "user"), cluster.client(0, "bob", "user"));
    befriend(&alice, &bob).await;
    let mut socket = alice.connect("watch=none&device=web").await;
    let mut friend = bob.connect("session=false&watch=contacts").await;
    friend.until_status("alice", "online").await;
    cluster.cut_off(2, Cut::Silent);
    // The node notices that it is cut off, and Alice connects to another one. The default grace of 15 s leaves enough time.
    socket.ends_with("isolated", 4006, true).await;
    let query = format!("watch=none&resume={}", socket.resume());
    let resumed = cluster.client(1, "alice", "user").connect(&query).await;
    assert_eq!(resumed.welcome["resumed"], true, "{}", resumed.welcome);
    cluster.links.heal();
    cluster.await_formed(FORMING_MAX).await;
    friend.fence().await;
    assert_eq!(friend.held("alice").map(|p| p["status"].clone()), Some(json!("online")));
    assert_eq!(cluster.client(0, "alice", "user").reasons().await, ["connected"], "nothing happened to alice");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_viewer_who_lost_a_permission_while_isolated_sees_no_later_change() {
    let cluster = HttpCluster::plan(3).start().await;
    let alice = person(&cluster, 0, 0, "alice").await;
    let bob = cluster.client(0, "bob", "user");
    befriend(&alice, &bob).await;
    alice.open("web", "active").await;
    let before = bob.sees(&alice.id).await;
    let mut there = cluster.client(2, "bob", "user").connect("session=false&watch=contacts").await;
    assert_eq!(there.contacts_snapshot().await.len(), 1);
    cluster.cut_off(2, Cut::Broken);
    until_stale(&mut there, &before, true).await;
    let _ = alice.delete(&format!("/v1/users/me/contacts/{}", bob.id)).await.must(204);
    let writes = async {
        let mut pace = interval(Duration::from_millis(5));
        loop {
            pace.tick().await;
            let _ = try_write(&alice, "not for bob").await;
        }
    };
    let never_seen = async {
        loop {
            let Delivered::Frame(frame) = there.next().await else { panic!("the connection ended") };
            for presence in frame["presences"].as_array().into_iter().flatten() {
                assert_ne!(presence["text"], "not for bob", "{presence}");
                if presence["version"] == 0 {
                    return;
                }
            }
        }
    };
    cluster.links.heal();
    tokio::select! {
        () = writes => {}
        () = never_seen => {}
    }
    cluster.stop().await;
}
