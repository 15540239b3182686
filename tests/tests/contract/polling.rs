//! Long polling. On three nodes, each request goes to another node than the one before.

use super::{RARE_PINGS, brief, usual as server};
use rollcall_tests::{Client, Poller, Socket, befriend, eventually};
use serde_json::{Value, json};

const PROPOSED: &str = "0123456789abcdef0123456789abcdef";

async fn sessions(user: &Client) -> Vec<Value> {
    user.get("/v1/users/me/sessions").await.must(200)["sessions"].as_array().cloned().expect("sessions")
}

async fn connect(user: &Client) -> (Poller, Value) {
    Poller::connect(user, "watch=none", json!({})).await
}

#[tokio::test]
async fn a_polling_client_is_online_sees_changes_and_ends_its_session() {
    let [alice, bob] = server().people(["alice", "bob"]);
    befriend(&alice, &bob).await;
    let (mut poller, welcome) = Poller::connect(&alice, "device=web", json!({})).await;
    assert_eq!(poller.until(|_| true).await["type"], "snapshot");
    assert_eq!(bob.sees(&alice.id).await["devices"], json!(["web"]));
    bob.open("web", "active").await;
    poller.until(|frame| frame["presences"][0]["status"] == "online").await;
    poller.send(json!({"type": "status", "id": 7, "status": "dnd"})).await;
    assert_eq!(poller.until(|frame| frame["id"] == 7).await["type"], "ok");
    assert_eq!(sessions(&alice).await[0]["session"], welcome["session"]);

    let last = json!({"after": 1, "frames": [{"type": "status", "status": "away"}], "close": 1000});
    assert_eq!(poller.request("send", last).await.must(200), json!({"accepted": 2}));
    eventually("the session ends", async || sessions(&alice).await.is_empty().then_some(())).await;
    assert_eq!(alice.get("/v1/users/me/status").await.must(200)["setting"]["status"], "away");
    let has_ended = async || (poller.request("receive", json!({"after": 0})).await.status == 404).then_some(());
    eventually("the connection ends", has_ended).await;
}

#[tokio::test]
async fn a_close_before_the_welcome_accepts_no_frames() {
    let [alice] = server().people(["alice"]);
    let poller = Poller::create(&alice, "", json!({})).await;
    let last = json!({"after": 0, "frames": [{"type": "status", "status": "invisible"}], "close": 1001});
    assert_eq!(poller.request("send", last).await.must(200), json!({"accepted": 0}));
}

#[tokio::test]
async fn a_send_of_the_largest_size_is_read_whole_and_in_order() {
    let [alice] = server().people(["alice"]);
    let (mut poller, _) = Poller::connect(&alice, "watch=none", json!({})).await;
    let users = Vec::from_iter((0..90).map(|number| format!("{number:x<128}")));
    let frames = Vec::from_iter((0..20).map(|id| json!({"type": "unwatch", "id": id, "users": users})));
    while let Some(rest) = frames.get(poller.sent as usize..).filter(|rest| !rest.is_empty()) {
        let sent = poller.request("send", json!({"after": poller.sent, "frames": rest})).await.must(200);
        poller.sent = sent["accepted"].as_u64().filter(|accepted| *accepted > poller.sent).expect("progress");
    }
    for id in 0..20 {
        assert_eq!(poller.until(|frame| frame["type"] == "ok").await["id"], id);
    }
}

#[tokio::test]
async fn a_repeated_request_loses_nothing_and_repeats_nothing() {
    let [alice] = server().people(["alice"]);
    let _repeated = Poller::create(&alice, "watch=none", json!({})).await;
    let (mut poller, _) = connect(&alice).await;
    let pings = |ids: &[u64]| Vec::from_iter(ids.iter().map(|id| json!({"type": "ping", "id": id})));
    let poll = || poller.request("receive", json!({"after": 1}));
    let (one, other, _) =
        tokio::join!(poll(), poll(), poller.request("send", json!({"after": 0, "frames": pings(&[1])})));
    for polled in [one, other, poll().await] {
        assert_eq!(polled.must(200), json!({"frames": [{"type": "pong", "id": 1}], "close": null}));
    }
    for (after, ids, accepted) in [(0, &[1, 2][..], 2), (0, &[1], 2), (2, &[3], 3)] {
        let sent = poller.request("send", json!({"after": after, "frames": pings(ids)})).await;
        assert_eq!(sent.must(200)["accepted"], accepted);
    }
    for id in 1..=3 {
        assert_eq!(poller.until(|_| true).await["id"], id);
    }
    assert_eq!(poller.request("receive", json!({"after": 0})).await.must(200)["frames"], json!([]));
    poller.request("receive", json!({"after": 5})).await.problem(409, "conflict");
    poller.request("send", json!({"after": 4, "frames": []})).await.problem(409, "conflict");
    assert_eq!(sessions(&alice).await.len(), 1, "a connection that is never polled has no session");
}

#[tokio::test]
async fn a_session_resumes_on_either_transport() {
    let [alice] = server().people(["alice"]);
    let mut socket = alice.connect("watch=none").await;
    let (mut poller, welcome) = Poller::connect(&alice, "watch=none", json!({"resume": socket.resume()})).await;
    assert_eq!((&welcome["resumed"], &welcome["session"]), (&json!(true), &socket.welcome["session"]));
    socket.ends_with("replaced", 4002, false).await;
    assert_eq!(alice.connect(&format!("resume={}", socket.resume())).await.welcome["resumed"], true);
    assert_eq!(poller.until(|frame| frame["type"] == "goodbye").await["reason"], "replaced");
    assert_eq!(poller.closed().await, 4002);
}

#[tokio::test]
async fn handshakes_that_propose_the_same_resume_token_open_one_session() {
    let [alice, bob] = server().people(["alice", "bob"]);
    let protocols = format!("rollcall.v1, bearer.{}, resume.{PROPOSED}", alice.token);
    let mut socket =
        Socket::open(&server().address(), "", &[("sec-websocket-protocol", &protocols)]).await.expect("a socket");
    socket.take_welcome().await;
    assert_eq!((socket.resume().as_str(), &socket.welcome["resumed"]), (PROPOSED, &json!(false)));
    let (_poller, welcome) = Poller::connect(&alice, "", json!({"proposed_resume": PROPOSED})).await;
    assert_eq!((&welcome["session"], sessions(&alice).await.len()), (&socket.welcome["session"], 1));

    // The token is unknown for this user, like one whose session has ended.
    for is_resumed in [false, true] {
        let (_, welcome) = Poller::connect(&bob, "", json!({"resume": PROPOSED, "proposed_resume": "keep"})).await;
        assert_eq!((&welcome["resume"], &welcome["resumed"]), (&json!(PROPOSED), &json!(is_resumed)));
    }
    let detail = bob.post("/v1/poll", json!({"proposed_resume": "1234"})).await.problem(400, "invalid_request");
    assert!(detail.starts_with("proposed_resume:"), "{detail}");
}

#[tokio::test]
async fn a_client_that_polls_stays_and_one_that_stops_ends_like_a_silent_socket() {
    let [alice, bob] = brief().people(["alice", "bob"]);
    let ((mut polling, _), (silent, _)) = (connect(&alice).await, connect(&bob).await);
    let (_rare, _) = Poller::connect(&alice, RARE_PINGS, json!({})).await;
    let deadline = tokio::time::Instant::now() + rollcall_tests::DEADLINE;
    while !sessions(&bob).await.is_empty() {
        assert!(tokio::time::Instant::now() < deadline, "the silent client stays");
        polling.poll().await;
    }
    assert_eq!(bob.history().await.iter().filter(|entry| entry["cause"] == "ping_timeout").count(), 1);
    silent.request("receive", json!({"after": 1})).await.problem(404, "not_found");
    polling.send(json!({"type": "ping", "id": 1})).await;
    polling.until(|frame| frame["id"] == 1).await;
    assert_eq!(sessions(&alice).await.len(), 2);
}

#[tokio::test]
async fn a_client_that_does_not_poll_holds_little_and_then_gets_the_latest_state() {
    let [alice, bob] = server().people(["alice", "bob"]);
    befriend(&alice, &bob).await;
    let (mut poller, _) = Poller::connect(&alice, "", json!({})).await;
    let mut writer = bob.connect("watch=none").await;
    for number in 0..150 {
        writer.must(json!({"type": "status", "status": "dnd", "meta": {"n": number, "pad": "x".repeat(1_900)}})).await;
    }
    let held = poller.request("receive", json!({"after": poller.received})).await;
    assert!(held.status == 200 && held.body.len() < 70_000, "{} bytes", held.body.len());
    poller.until(|frame| frame["presences"][0]["meta"]["n"] == 149).await;
    assert!(poller.received < 60, "{} frames", poller.received);
}

#[tokio::test]
async fn frames_have_the_limits_of_a_socket_and_a_ban_closes_the_connection() {
    let [alice] = server().people(["alice"]);
    let (mut large, mut malformed, mut banned) =
        (connect(&alice).await.0, connect(&alice).await.0, connect(&alice).await.0);
    large.send(json!({"type": "ping", "pad": "x".repeat(128 * 1_024)})).await;
    assert_eq!(large.closed().await, 1009);
    let _ = malformed.request("send", json!({"after": 0, "frames": vec![json!(7); 10]})).await.must(200);
    assert_eq!(malformed.closed().await, 1008);
    banned.request("send", json!({"after": 0, "frames": vec![json!({}); 257]})).await.problem(400, "invalid_request");
    let mut late = Poller::create(&alice, "", json!({})).await;
    let _ = server().service().put(&format!("/v1/users/{}/ban", alice.id), json!({})).await.must(200);
    assert_eq!((banned.closed().await, late.closed().await), (4003, 4403));
    assert_eq!(late.until(|_| true).await["banned"], true);
    alice.post("/v1/poll", json!({})).await.problem(403, "forbidden");
}

#[tokio::test]
async fn only_the_secret_gives_access_and_any_page_can_read_the_probe() {
    let [alice] = server().people(["alice"]);
    let (mut poller, _) = connect(&alice).await;
    let node = poller.connection.rsplit_once('.').expect("a node").0.to_owned();
    for guess in [format!("{node}.guess"), "n9.guess".into(), String::new()] {
        poller.connection = guess;
        poller.request("receive", json!({"after": 0})).await.problem(404, "not_found");
    }
    server().holder("nobody", "no-token".into()).post("/v1/poll", json!({})).await.problem(401, "unauthenticated");
    alice.post("/v1/poll?resume=secret", json!({})).await.problem(400, "invalid_request");
    for (origin, is_allowed) in [("https://app.example", true), ("https://other.example", false)] {
        let probe = alice.send("GET", "/v1/poll", &[("origin", origin)], None).await;
        assert_eq!(probe.header("access-control-allow-origin"), Some(if is_allowed { origin } else { "*" }));
        assert_eq!((&probe.must(200)["origin_allowed"], &probe.json()["polling"]), (&json!(is_allowed), &json!(true)));
        assert_eq!(alice.get(&format!("/v1/poll?origin={origin}")).await.must(200)["origin_allowed"], is_allowed);
        let created = alice.send("POST", "/v1/poll", &[("origin", origin)], None).await;
        assert_eq!(created.status, if is_allowed { 200 } else { 403 });
    }
}
