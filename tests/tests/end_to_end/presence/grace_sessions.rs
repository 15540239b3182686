//! Sessions without a connection neither get in the way of their users nor misreport them.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Client, Server, Socket, eventually};
use serde_json::{Value, json};

async fn open(gateway: &mut Socket, stream: u64, user: &Client, device: &str) -> Value {
    gateway.ask(json!({"type": "open", "streams": [{"stream": stream, "user": user.id, "device": device}]})).await
}

async fn sessions(user: &Client) -> Value {
    user.get("/v1/users/me/sessions").await.must(200)["sessions"].take()
}

#[tokio::test]
async fn at_the_limit_a_new_session_displaces_the_oldest_one_in_its_grace_period() {
    let server = Server::launch().set("presence.grace_ms", "1m").set("limits.sessions", 3).start();
    let ([alice], mut gateway) = (server.people(["alice"]), server.service().gateway("").await);
    let devices = async || alice.sees("me").await["devices"].take();
    for (stream, device) in (0..).zip(["a", "b", "c"]) {
        open(&mut gateway, stream, &alice, device).await;
    }
    gateway.must(json!({"type": "close", "streams": [2, 1], "grace": true})).await;
    let socket = alice.connect("device=d").await;
    assert_eq!(devices().await, json!(["a", "c", "d"]));
    alice.open("e", "active").await;
    assert_eq!(open(&mut gateway, 3, &alice, "f").await["failed"][0]["code"], "limit_exceeded");
    drop(socket);
    eventually("the lost socket gives way", async || {
        (open(&mut gateway, 3, &alice, "f").await["new"] == json!([3])).then_some(())
    })
    .await;
    assert_eq!(devices().await, json!(["a", "e", "f"]));
    drop(gateway);
    let _socket = eventually("the lost gateway gives way", async || {
        Socket::try_connect(&alice.address, &alice.token, "device=g").await.ok()
    })
    .await;
    assert_eq!(devices().await, json!(["e", "f", "g"]));
}

#[tokio::test]
async fn signing_out_after_a_reload_does_not_bring_back_the_old_meta_or_status() {
    let server = Server::launch().set("presence.grace_ms", "1m").start();
    let ([alice], mut gateway) = (server.people(["alice"]), server.service().gateway("").await);
    for (stream, device, status) in [(0, "web", "dnd"), (1, "tv", "online")] {
        open(&mut gateway, stream, &alice, device).await;
        let frame = json!({"type": "activity", "state": "active", "status": status, "meta": {device: 1}});
        gateway.must(json!({"type": "send", "frames": [{"stream": stream, "frame": frame}]})).await;
    }
    gateway.must(json!({"type": "close", "streams": [0, 1], "grace": true})).await;
    assert_eq!(alice.sees("me").await["status"], "dnd");
    open(&mut gateway, 2, &alice, "web").await;
    gateway.must(json!({"type": "close", "streams": [2]})).await;
    let shown = alice.sees("me").await;
    assert_eq!((&shown["status"], &shown["meta"]), (&json!("online"), &json!({"tv": 1})));

    // The new stream overtakes the close of the old one.
    for stream in [1, 3] {
        open(&mut gateway, stream, &alice, "tv").await;
    }
    gateway.must(json!({"type": "close", "streams": [1], "grace": true})).await;
    assert_eq!(alice.sees("me").await["meta"], json!({}));
}

#[tokio::test]
async fn a_session_ended_by_synced_was_last_seen_before_the_first_resume_that_it_missed() {
    let server = Server::launch().set("presence.grace_ms", "1m").start();
    let (users, service) = (server.people(["alice", "bob"]), server.service());
    let (mut gateway, mut expected) = (service.gateway("").await, Vec::new());
    let heard = async || sessions(&users[1]).await[0]["last_heartbeat"].as_u64().unwrap();
    open(&mut gateway, 0, &users[0], "web").await;
    for _ in &users {
        open(&mut gateway, 1, &users[1], "web").await;
        let opened = heard().await;
        let mut report_after = async |earlier| {
            eventually("a ping is reported", async || {
                gateway.ask(json!({"type": "ping"})).await;
                Some(heard().await).filter(|at| *at > earlier)
            })
            .await
        };
        let pinged = report_after(opened).await;
        // A resume takes the median of the partitions, and each has its own schedule of reports. All have had a turn by the next one.
        report_after(pinged).await;
        gateway = service.gateway(&format!("resume={}", gateway.resume())).await;
        expected.push(opened.midpoint(pinged)..=heard().await);
    }
    gateway.must(json!({"type": "synced"})).await;
    for (user, expected) in users.iter().zip(expected) {
        let last_seen = user.sees("me").await["last_seen"].as_u64().unwrap();
        assert!(expected.contains(&last_seen), "{}: {last_seen} is not in {expected:?}", user.id);
    }
}
