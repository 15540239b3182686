//! Which nodes may join a cluster, and which are refused with a message that says what to do.

use rollcall_tests::{FORMING_MAX, FailedStart, Piped, ProcessCluster, Server, eventually};
use serde_json::json;
use std::fs;
use tokio::net::TcpSocket;

/// Checks that the program ended with a refusal that contains all of `words`.
fn names(refused: Result<impl Sized, FailedStart>, words: &[&str]) {
    let Err(refusal) = refused else { panic!("it was taken in; it should have said {words:?}") };
    assert!(matches!(refusal.status.code(), Some(1 | 2)), "ended by itself: {:?}\n{}", refusal.status, refusal.printed);
    let printed = refusal.printed.to_lowercase();
    for word in words {
        assert!(printed.contains(word), "{word:?} in\n{}", refusal.printed);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_joins_whose_cluster_key_was_saved_by_an_editor() {
    let mut cluster = ProcessCluster::of(1).await;
    let key = fs::read_to_string(cluster.keys.join("cluster.key")).expect("a key");
    let saved = cluster.keys.join("saved.key");
    let text = format!("\u{feff}\"{}\"\r\n", key.trim_end());
    fs::write(&saved, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).expect("a key");
    cluster.try_join(|l| l.set("cluster.key_file", saved.display())).expect("a member");
    cluster.await_formed(FORMING_MAX).await;
    let is_logged = || cluster.node(1).output().err().contains("save it as plain text");
    eventually("the advice in the log", async || is_logged().then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_foreign_node_is_rejected_and_the_cluster_is_unchanged() {
    let mut cluster = ProcessCluster::of(3).await;
    let before = cluster.status(0).await.expect("a status").0["ring"]["epoch"].clone();

    let other_key = cluster.keys.join("other.key");
    fs::write(&other_key, format!("{}\n", "f".repeat(64))).expect("a key");
    names(cluster.try_join(|l| l.set("cluster.key_file", other_key.display())), &["cluster key"]);

    names(cluster.try_join(|l| l.set("node.name", "n1")), &["n1", "name"]);

    // This node has been in another cluster, with the same cluster key.
    let key = cluster.keys.join("cluster.key");
    let alone = || Server::launch().set("node.name", "x1").set("cluster.key_file", key.display());
    let mut stranger = alone().start();
    assert_eq!(stranger.terminate().code(), Some(0));
    let joins = alone().set("cluster.join", cluster.peer(0)).start_on(&stranger.data);
    names(joins, &["cluster"]);

    names(cluster.try_join(|l| l.set("cluster.partitions", 16)), &["cluster.partitions", "16", "8"]);

    let status = cluster.status(0).await.expect("a status");
    assert_eq!(status.0["ring"]["epoch"], before, "nothing was committed for any of them");
    assert_eq!(status.nodes().len(), 3, "{}", status.0);
    cluster.join_another(); // the refused nodes have left nothing behind
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_node_is_not_mistaken_for_its_former_identity() {
    let mut cluster = ProcessCluster::of(3).await;
    cluster.wipe(2);
    names(cluster.try_restart(2), &["n3"]);
    // With another name the node may join, and gets all data.
    let at = cluster.join_another();
    let user = cluster.person(at, "after");
    user.open("web", "active").await;
    assert_eq!(user.sees("me").await["status"], "online");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_joining_node_waits_for_a_peer_and_never_bootstraps_a_cluster() {
    let mut cluster = ProcessCluster::plan(2).prepare().await;
    cluster.awake(1);
    let admin = cluster.admin(1);
    let asked = async |path| admin.try_send("GET", path, &[], None).await.ok();
    let lives = eventually("it says that it lives", async || asked("/healthz").await).await;
    assert_eq!(lives.must(200), json!({"status": "ok"}));
    for path in ["/readyz", "/v1/cluster/status"] {
        asked(path).await.expect("an answer").problem(503, "unavailable");
    }
    cluster.awake(0);
    cluster.get_ready();
    cluster.await_formed(rollcall_tests::FORMING_MAX).await;
    let [first, second] = [cluster.status(0).await.expect("a status"), cluster.status(1).await.expect("a status")];
    assert_eq!(first.0["cluster_id"], second.0["cluster_id"]);
    assert_eq!(second.nodes().len(), 2, "{}", second.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_join_is_rejected_logs_the_reason_and_keeps_retrying() {
    let other = Server::launch().start();
    // A label of 64 characters is invalid in a host name, so no name server is asked.
    let nobody = format!("{}:7701", "x".repeat(64));
    // This socket holds a port but does not listen.
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a port");
    let closed = socket.local_addr().expect("its address").to_string();
    for (join, why) in [(&closed, "refused"), (&nobody, "lookup"), (&other.address, "http.listen")] {
        let folder = tempfile::tempdir().expect("a directory");
        let args = ["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--join", join];
        let node = Piped::start(folder.path(), &args, &[]);
        eventually(&format!("{why:?} is said of {join}"), async || {
            let said = node.output.err();
            let line = said.lines().find(|l| l.contains(join.as_str()) && l.contains(why));
            line.map(|line| assert!(line.contains("retrying"), "{line}"))
        })
        .await;
        assert!(!node.output.is_closed(), "{}", node.output);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_the_others_cannot_reach_reports_it() {
    let mut cluster = ProcessCluster::of(1).await;
    // This socket holds a port but does not listen.
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a port");
    let closed = socket.local_addr().expect("its address");
    let at = cluster.begin_join(|l| l.set("peer.advertise", closed));
    let says = |line: &str| line.contains("has no connection back to this node") && line.contains("peer.advertise");
    eventually("its log names the setting", async || cluster.node(at).output().err().lines().any(says).then_some(()))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_rejoins_as_the_same_member() {
    let mut cluster = ProcessCluster::of(3).await;
    assert_eq!(cluster.terminate(1).code(), Some(0));
    cluster.until_status(0, "the stop is seen", |s| s.state("n2") != "up").await;
    cluster.restart(1);
    cluster.await_formed(rollcall_tests::FORMING_MAX).await;
    assert_eq!(cluster.status(1).await.expect("a status").nodes().len(), 3, "nobody new");
}
