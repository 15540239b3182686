//! Grace periods pause while clients cannot reconnect, and only then.

use futures::future::join_all;
use rollcall_tests::{Client, ProcessCluster, Socket, eventually};
use serde_json::json;
use std::time::Duration;

const GRACE_MS: u64 = 2_000;

async fn until_offline(user: &Client) {
    let is_offline = async || user.get("/v1/users/me/presence").await.body.contains(r#""offline""#).then_some(());
    eventually("the user is offline", is_offline).await;
}

/// Resumes a session, however often the node rejects that. Returns whether it still existed.
async fn resumes(cluster: &ProcessCluster, at: usize, user: &Client, (session, resume): &(String, String)) -> bool {
    let connect = async || Socket::try_connect(&cluster.node(at).address, &user.token, resume).await.ok();
    eventually("the node admits the resume", connect).await.session() == session
}

fn handle(socket: &Socket) -> (String, String) {
    (socket.session().to_owned(), format!("resume={}", socket.resume()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_start_pauses_earlier_sessions_and_a_single_restart_does_not() {
    let mut cluster = ProcessCluster::plan(3).set("presence.grace_ms", GRACE_MS).start().await;
    cluster.kill9(2);
    cluster.restart(2);
    let status = cluster
        .until_status(2, "n3 has settled", |status| status.0["grace_pause"]["remaining_ms"] != 4 * GRACE_MS)
        .await;
    assert!(status.0["grace_pause"].is_null(), "{}", status.0);

    let [returning, gone] = ["returning", "gone"].map(|name| cluster.person(0, name));
    let sockets = (returning.connect("").await, gone.connect("").await);
    (0..3).for_each(|at| cluster.kill9(at));
    cluster.restart_all();
    cluster.until_status(0, "grace periods are paused", |status| status.0["grace_pause"]["cause"] == "start").await;
    let later = cluster.person(0, "later");
    drop(later.connect("").await);
    until_offline(&later).await;
    assert!(
        resumes(&cluster, 1, &returning, &handle(&sockets.0)).await,
        "a whole grace period has passed since the start"
    );
    until_offline(&cluster.elsewhere(&gone, 0)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overloaded_node_pauses_sessions_and_room_members_on_all_nodes() {
    let cluster = ProcessCluster::plan(3)
        .set("presence.grace_ms", GRACE_MS)
        .set("presence.session_ttl_ms", GRACE_MS * 5 / 2)
        .set("limits.connects_in_flight", 1)
        .start()
        .await;
    let (alice, timer) = (cluster.person_at_home(1, "alice", 2).await, cluster.person(1, "timer"));
    let mut socket = cluster.client(1, &alice.id, "user service").connect("watch=none").await;
    socket.join("lobby", json!({})).await;
    let session = handle(&socket);
    let (user, address) = (cluster.person(0, "crowd"), &cluster.node(0).address);
    let crowd = async |query: &str| join_all((0..4).map(|_| Socket::try_connect(address, &user.token, query))).await;
    eventually("a rejection", async || crowd("resume=unknown").await.iter().any(Result::is_err).then_some(())).await;
    assert!(cluster.admin(0).get("/metrics").await.body.contains("rollcall_overloaded 0"), "those are new sessions");
    let (_, resume) = handle(&cluster.elsewhere(&user, 1).connect("watch=none").await);
    let overload = async || {
        crowd(&resume).await;
        cluster.status(2).await.filter(|status| status.0["grace_pause"]["cause"] == "overload")
    };
    eventually("n3 knows of the overload", overload).await;
    cluster.until_status(2, "n1 warns", |status| status.0["warnings"].to_string().contains("overloaded")).await;
    drop(socket);

    // An HTTP session does not pause, and outlasts the grace period.
    let _ = timer.post("/v1/users/me/sessions", json!({})).await.must(201);
    until_offline(&timer).await;
    assert_eq!(cluster.service(1).get("/v1/rooms/lobby").await.must(200)["total"], 1);
    assert!(resumes(&cluster, 1, &alice, &session).await);
    until_offline(&alice).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mass_drop_pauses_all_nodes_when_its_users_begin_to_resume() {
    pauses_after_mass_drop(async |socket| drop(socket)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_that_closes_with_1001_causes_a_mass_drop() {
    pauses_after_mass_drop(async |socket| socket.close(Some(1001)).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_that_does_not_mask_its_close_frame_causes_a_mass_drop() {
    pauses_after_mass_drop(async |socket| socket.close_unmasked().await).await;
}

async fn pauses_after_mass_drop(close: impl AsyncFn(Socket)) {
    let cluster = ProcessCluster::plan(3).set("presence.grace_ms", 120_000).start().await;
    let users: Vec<_> = (0..64).map(|n| cluster.person(0, &format!("dropped{n}"))).collect();
    // Repeated, because the node counts its sockets only on ticks, and ignores drops after it has stalled.
    let ticks = || tokio::time::sleep(Duration::from_millis(500));
    let drop_all = async || {
        let sockets = join_all(users.iter().map(|user| user.connect("watch=none"))).await;
        ticks().await;
        let sessions: Vec<_> = sockets.iter().map(handle).collect();
        join_all(sockets.into_iter().map(|socket| close(socket))).await;
        ticks().await;
        let mut resumed = Vec::new();
        for (user, (_, resume)) in users.iter().zip(&sessions).take(8) {
            resumed.push(user.connect(resume).await);
        }
        ticks().await;
        cluster.status(2).await.filter(|status| status.0["grace_pause"]["cause"] == "overload")
    };
    eventually("n3 pauses its grace periods", drop_all).await;
}
