//! A banned user's token and a revoked token get nowhere: on no route, frame or transport, and whatever happens to the cluster.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use crate::backups::round_trip::{at, back_up};
use futures::future::join_all;
use rollcall_tests::{
    Claims, Client, Cut, HttpCluster, Operation, ProcessCluster, Server, Socket, eventually, now_s, operations,
};
use serde_json::{Value, json};

/// The users of these tests, each with the status that their tokens get.
const USERS: [(&str, u16); 2] = [("banned", 403), ("revoked", 401)];

fn client(node: &Server, user: &str, issued_at_s: u64) -> Client {
    let claims = Claims::of(user).with("iat", issued_at_s).with("rooms", json!(["*"]));
    Client::new(&node.address, user, claims.sign(node.secret()))
}

fn old_client(node: &Server, user: &str) -> Client {
    client(node, user, now_s() - 3_600)
}

async fn lock_out(service: &Client, user: &str, status: u16) {
    let (method, call) = if status == 403 { ("PUT", "ban") } else { ("POST", "revoke-tokens") };
    let path = format!("/v1/users/{user}/{call}");
    eventually(&path, async || (service.send(method, &path, &[], None).await.status < 300).then_some(())).await;
}

/// With a valid body, a call reaches its effect.
fn valid_body(operation: &Operation) -> Option<Value> {
    match operation.id.as_str() {
        "putStatus" => Some(json!({"status": "dnd"})),
        "putProfile" => Some(json!({"name": "Changed"})),
        "queryPresences" | "queryProfiles" => Some(json!({"users": ["some"]})),
        _ => None,
    }
}

async fn assert_unchanged(service: &Client, user: &str) {
    let traces = [("sessions", "device"), ("contacts", "some"), ("status", "dnd"), ("profile", "Changed")];
    for (resource, trace) in traces {
        let stored = service.get(&format!("/v1/users/{user}/{resource}")).await;
        assert!(!stored.body.contains(trace), "{user}: {stored:?}");
    }
}

/// Tries each route and handshake as the first request of another user, so that its handler runs.
async fn assert_first_requests_fail(node: &Server) {
    let (service, mut client) = (node.service(), node.service());
    for (kind, status) in USERS {
        let token = async |name: &str| {
            let user = format!("{kind}-{name}");
            lock_out(&service, &user, status).await;
            (Claims::of(&user).with("iat", 1).sign(node.secret()), user)
        };
        for operation in operations(&service).await {
            (client.token, client.id) = token(&operation.id).await;
            let path = operation.path.replace("/users/some", "/users/me");
            let reply = client.send(&operation.method, &path, &[], valid_body(&operation).as_ref()).await;
            assert_eq!(reply.must(status)["banned"] == true, status == 403, "{}", client.id);
            if operation.method != "GET" {
                assert_unchanged(&service, &client.id).await;
            }
        }
        for query in ["", "session=false", "unknown=1"] {
            let offered = format!("rollcall.v1, bearer.{}", token(query).await.0);
            let mut browser =
                Socket::open(&node.address, query, &[("sec-websocket-protocol", &offered)]).await.expect(query);
            assert_eq!(browser.ended().await.code, Some(4_000 + status), "{query}");
        }
    }
}

/// Tries every route and both kinds of handshake. After the first, the node checks the token before it calls a handler.
async fn assert_locked_out(node: &Server, when: &str) {
    for (user, status) in USERS {
        let (client, banned) = (old_client(node, user), json!((status == 403).then_some(true)));
        for operation in operations(&client).await {
            let body = valid_body(&operation);
            for path in [operation.path.replace("/users/some", "/users/me"), operation.path] {
                let call = format!("{when}, {user}: {} {path}", operation.method);
                let reply = eventually(&call, async || {
                    let reply = client.send(&operation.method, &path, &[], body.as_ref()).await;
                    (reply.status != 503).then_some(reply)
                })
                .await;
                assert_eq!(reply.status, status, "{call}: {reply:?}");
                assert_eq!(reply.json()["banned"], banned, "{call}");
            }
        }
        let (bearer, offered) = (format!("Bearer {}", client.token), format!("rollcall.v1, bearer.{}", client.token));
        for query in ["", "session=false", "unknown=1"] {
            let rejected = Socket::open(&node.address, query, &[("authorization", &bearer)]).await.expect_err(when);
            assert_eq!((rejected.status, &rejected.problem["banned"]), (status, &banned), "{when}: {query}");
            let mut browser =
                Socket::open(&node.address, query, &[("sec-websocket-protocol", &offered)]).await.expect(when);
            assert_eq!(browser.frame().await["banned"], banned, "{when}: {query}");
            assert_eq!(browser.ended().await.code, Some(4_000 + status), "{when}: {query}");
        }
        assert_unchanged(&node.service(), user).await;
    }
}

/// A valid frame of each type that the node accepts.
async fn frames(client: &Client) -> Vec<Value> {
    let document = client.get("/openapi.json").await.must(200);
    let types =
        document["components"]["schemas"]["ClientFrame"]["discriminator"]["mapping"].as_object().expect("types");
    let frame = |kind: &String| match kind.as_str() {
        "watch" | "unwatch" => json!({"type": kind, "users": ["some"]}),
        "follow" | "unfollow" => json!({"type": kind, "group": "some"}),
        "join" | "state" => json!({"type": kind, "room": "lobby", "state": {}}),
        "leave" => json!({"type": kind, "room": "lobby"}),
        "activity" => json!({"type": kind, "state": "idle"}),
        "status" => json!({"type": kind, "status": "dnd"}),
        "token" => json!({"type": kind, "token": client.token}),
        _ => json!({"type": kind}),
    };
    types.keys().map(frame).collect()
}

/// Locks a user out who is connected in every way, and then sends every frame.
async fn lock_out_connected(node: &Server, user: &str, status: u16) {
    let (client, service) = (old_client(node, user), node.service());
    let frames = frames(&client).await;
    let senders = join_all(frames.iter().map(|_| client.connect("watch=none"))).await;
    let (mut member, mut observer) = (client.connect("").await, client.connect("session=false").await);
    let (mut events, mut gateway) = (client.events("", None).await, service.gateway("").await);
    let mut exempt = node.client(user, "service").connect("session=false").await;
    let open = json!({"type": "open", "streams": [{"stream": 1, "user": user}]});
    assert_eq!(gateway.ask(open.clone()).await["new"], json!([1]));
    member.join("lobby", json!({})).await;
    client.open("web", "active").await;

    lock_out(&service, user, status).await;
    join_all(senders.into_iter().zip(frames).map(async |(mut sender, frame)| {
        let _ = sender.try_send(&frame).await;
        sender.ended().await;
    }))
    .await;
    member.ends_with("revoked", 4003, false).await;
    observer.ends_with("revoked", 4003, false).await;
    assert_eq!(events.until(|event| event.event == "goodbye").await.data["reason"], "revoked");
    assert_eq!(gateway.until(|frame| frame["type"] == "closed").await["reason"], "revoked");
    eventually("an empty room", async || (service.get("/v1/rooms/lobby").await.json()["total"] == 0).then_some(()))
        .await;
    assert_eq!(exempt.watch(json!([user])).await[0]["status"], "offline");
    if status == 403 {
        assert_eq!(gateway.ask(open).await["failed"][0]["banned"], true);
        assert_eq!(service.post(&format!("/v1/users/{user}/sessions"), json!({})).await.must(403)["banned"], true);
    }
}

#[tokio::test]
async fn no_route_or_frame_serves_locked_out_users_even_after_a_failover() {
    let plan = ProcessCluster::plan(3).set("cluster.partitions", 1);
    let mut cluster = plan.start().await;
    let home = cluster.home_of(0, "banned").await;
    let (edge, third) = ((home + 1) % 3, (home + 2) % 3);
    for (user, status) in USERS {
        lock_out_connected(cluster.node(edge), user, status).await;
    }
    assert_first_requests_fail(cluster.node(edge)).await;

    cluster.kill9(home);
    let service = cluster.service(edge);
    eventually("a new home", async || (service.get("/v1/users/banned/ban").await.status == 200).then_some(())).await;
    assert_locked_out(cluster.node(third), "after a failover").await;

    cluster.kill9(third);
    for (user, status) in USERS {
        let client = old_client(cluster.node(edge), user);
        assert_eq!(client.get("/v1/users/me/presence").await.status, status, "a replica decides");
    }
}

#[tokio::test]
async fn no_route_serves_locked_out_users_after_a_deletion_or_a_restore() {
    let old = Server::launch().start();
    for (user, status) in USERS {
        old_client(&old, user).open("web", "active").await;
        lock_out(&old.service(), user, status).await;
    }
    // The backup has one user who exists, and one who does not.
    let _ = old.service().delete("/v1/users/banned").await.must(204);
    let file = back_up(&old, "bans").display().to_string();
    let _ = old.service().delete("/v1/users/revoked").await.must(204);
    assert_locked_out(&old, "after a deletion").await;
    assert_first_requests_fail(&old).await;

    let mut new = Server::launch().set("cluster.partitions", 5).start();
    let (code, printed) = at(&new, &["restore", &file]);
    assert_eq!(code, Some(0), "{printed}");
    new.kill9();
    new.restart();
    assert_locked_out(&new, "after a restore and a crash").await;
}

#[tokio::test]
async fn a_lifted_ban_and_a_newer_token_let_the_user_back_in() {
    let server = Server::launch().start();
    let (service, old) = (server.service(), old_client(&server, "alice"));
    let (ban, revoke) = ("/v1/users/alice/ban", "/v1/users/alice/revoke-tokens");
    let timed = service.put(ban, json!({"expires_in_s": 3_600})).await.must(200);
    assert!(timed["expires_at"].is_u64() && service.get(ban).await.must(200) == timed, "{timed}");
    assert_eq!(service.put_bare(ban).await.must(200), json!({"banned": true, "expires_at": null}));
    let _ = service.delete(ban).await.must(204);
    assert_eq!(service.get(ban).await.must(200), json!({"banned": false, "expires_at": null}));
    old.open("web", "active").await;

    let cutoff_s = now_s();
    service.post(revoke, json!({"issued_before": cutoff_s})).await.problem(400, "invalid_request");
    service.post(revoke, json!({"issued_before": (cutoff_s + 600) * 1_000})).await.problem(400, "invalid_request");
    let _ = service.post(revoke, json!({"issued_before": cutoff_s * 1_000})).await.must(204);
    let mut socket = client(&server, "alice", cutoff_s).connect("").await;
    assert_eq!(socket.ask(json!({"type": "token", "token": old.token})).await["code"], "unauthenticated");
    socket.must(json!({"type": "clear_status"})).await;
    let undated = Client::new(&server.address, "alice", Claims::of("alice").without("iat").sign(server.secret()));
    assert!(undated.get("/v1/users/me/status").await.problem(401, "unauthenticated").starts_with("iat: is missing"));

    for round in 0..20 {
        let racer = old_client(&server, &format!("racer-{round}"));
        let connect = |query| Socket::try_connect(&server.address, &racer.token, query);
        let (sockets, ()) =
            tokio::join!(join_all(["", "session=false"].map(connect)), lock_out(&service, &racer.id, 401));
        for mut socket in sockets.into_iter().flatten() {
            socket.ends_with("revoked", 4003, false).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_missed_a_ban_closes_the_observer_when_it_returns() {
    let cluster = HttpCluster::plan(3).with(|settings| settings.cluster.partitions = 1).start().await;
    let home = cluster.home_of(0, "alice").await;
    let edge = (home + 1) % 3;
    let mut observer = cluster.client(edge, "alice", "user").connect("session=false").await;
    cluster.cut_off(edge, Cut::Broken);
    lock_out(&cluster.client(home, "backend", "service"), "alice", 403).await;
    let read = cluster.client(edge, "backend", "service").post("/v1/activity/query", json!({"users": ["alice"]})).await;
    assert_eq!(read.must(200)["activities"][0]["stale"], true);
    cluster.links.heal();
    // On a slow machine, the node may notice its isolation first.
    assert!(matches!(observer.ended().await.code, Some(4003 | 4006)));
    cluster.stop().await;
}

#[tokio::test]
async fn a_revoked_token_cannot_use_up_the_rate_limit_of_its_user() {
    let server = Server::launch().set("limits.user_requests_per_s", 1).set("limits.user_requests_burst", 20).start();
    lock_out(&server.service(), "alice", 401).await;
    let thief = old_client(&server, "alice");
    for _ in 0..100 {
        thief.get("/v1/users/me/status").await.problem(401, "unauthenticated");
    }
    let _ = client(&server, "alice", now_s() + 5).get("/v1/users/me/status").await.must(200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_token_stays_revoked_during_its_leeway() {
    let cluster = HttpCluster::plan(1).start().await;
    let issued_s = now_s() + 30;
    let claims = Claims::of("alice").with("iat", issued_s).with("exp", issued_s + 600);
    let alice = cluster.holder(0, &claims);
    let _ = alice.get("/v1/users/me/status").await.must(200);
    let service = cluster.client(0, "backend", "service");
    let _ = service
        .post("/v1/users/alice/revoke-tokens", json!({"keep_s": 600, "issued_before": issued_s * 1_000 + 1}))
        .await
        .must(204);
    for ahead_s in 599..=643 {
        cluster.set_clock(0, std::time::Duration::from_secs(ahead_s));
        alice.get("/v1/users/me/status").await.problem(401, "unauthenticated");
    }
    let long_lived = cluster.holder(0, &claims.with("exp", now_s() + 3_600));
    eventually("the revocation ends", async || {
        (long_lived.get("/v1/users/me/status").await.status == 200).then_some(())
    })
    .await;
    cluster.stop().await;
}
