//! Draining and removing a node. Its clients move to other nodes without being shown offline, its replicas are rebuilt elsewhere, and the
//! cluster forgets it.

use rollcall_tests::{Endpoints, FORMING_MAX, Load, LoadPlan, Piped, ProcessCluster, befriend, program};
use serde_json::json;
use std::process::Command;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drained_node_disconnects_its_clients_and_leads_nothing() {
    let cluster = ProcessCluster::of(3).await;
    let [alice, bob] = ["alice", "bob"].map(|stem| cluster.person(2, stem));
    befriend(&alice, &bob).await;
    let mut socket = alice.connect("watch=none&device=web").await;
    let mut friend = cluster.elsewhere(&bob, 0).connect("session=false&watch=none").await;
    friend.watch(json!([alice.id])).await;
    let before = friend.until_status(&alice.id, "online").await;

    cluster.admin(0).send("POST", "/v1/cluster/nodes/nobody/drain", &[], None).await.problem(404, "not_found");
    assert_eq!(cluster.drain(0, 2).await.must(202), json!({}));
    socket.ends_with("drain", 4000, true).await;
    let resume = format!("watch=none&resume={}", socket.resume());
    let resumed = cluster.elsewhere(&alice, 1).connect(&resume).await;
    assert_eq!(resumed.welcome["resumed"], true);
    assert_eq!(resumed.session(), socket.session());

    for via in 0..3 {
        let status = cluster.until_status(via, "n3 is drained", |s| s.state("n3") == "drained").await;
        assert_eq!(status.led().get("n3"), None, "{:?}", status.led());
    }
    assert_eq!(cluster.drain(1, 2).await.must(202), json!({}), "repeating is no fault");
    friend.fence().await;
    assert_eq!(friend.held(&alice.id), Some(&before), "not a word about alice");
    assert_eq!(cluster.elsewhere(&alice, 0).reasons().await, ["connected"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_permanently_removed_under_load() {
    let mut cluster = ProcessCluster::of(4).await;
    let load = Load::begin(Endpoints::of(&cluster), LoadPlan::default()).await;
    load.more(100).await;
    cluster.admin(0).delete("/v1/cluster/nodes/nobody").await.problem(404, "not_found");
    assert_eq!(cluster.drain(0, 3).await.must(202), json!({}));
    cluster.until_status(0, "n4 is drained", |s| s.state("n4") == "drained").await;
    load.more(100).await;
    assert_eq!(cluster.remove(0, 3).await.must(202), json!({}));
    let gone = cluster.until_status(0, "n4 is forgotten", |s| s.node("n4").is_null()).await;
    assert_eq!(gone.held().get("n4"), None, "{:?}", gone.held());
    load.endpoints().set((0..3).map(|at| cluster.node(at).address.clone()).collect());
    cluster.kill9(3);
    cluster.await_formed(FORMING_MAX).await;
    load.more(100).await;
    let verdict = load.settle().await;
    verdict.must_be_faultless();
    let status = cluster.status(1).await.expect("a status");
    assert_eq!(status.formed(&["n1", "n2", "n3"]), Ok(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_removed_joins_again_under_its_name_and_serves() {
    let mut cluster = ProcessCluster::of(3).await;
    // The others remember the latest start of each node.
    cluster.terminate(2);
    cluster.restart(2);
    cluster.await_formed(FORMING_MAX).await;
    let [alice, bob] = ["alice", "bob"].map(|stem| cluster.person(0, stem));
    befriend(&alice, &bob).await;
    alice.open("web", "active").await;
    assert_eq!(cluster.remove(0, 2).await.must(202), json!({}));
    cluster.until_status(0, "n3 is forgotten", |s| s.node("n3").is_null()).await;
    cluster.kill9(2);
    let refused = cluster.try_restart(2).expect_err("its directory is of no use").printed;
    assert!(refused.contains("was removed from its cluster"), "{refused}");
    cluster.wipe(2);
    cluster.restart(2);
    cluster.await_formed(FORMING_MAX).await;
    let mut socket = cluster.elsewhere(&bob, 2).connect("watch=none&device=web").await;
    // Somebody of every partition.
    let others = (0..40).map(|n| json!(format!("nobody-{n}")));
    socket.watch(others.chain([json!(alice.id)]).collect()).await;
    socket.until_status(&alice.id, "online").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_removes_a_node_with_two_commands() {
    let cluster = ProcessCluster::of(4).await;
    let url = format!("http://{}", cluster.node(0).address);
    let key = cluster.keys.join("auth.key").display().to_string();
    let told = |command: &str, node: &str| {
        let mut told = Piped::start(&cluster.keys, &[command, node, "--url", &url, "--auth-key", &key], &[]);
        let code = told.end().code();
        (code, told.output.to_string())
    };
    let (code, said) = told("drain", "n4");
    assert!(code == Some(0) && said.contains("n4 is drained"), "{said}");
    assert_eq!(cluster.status(1).await.expect("a status").state("n4"), "drained");
    let (code, said) = told("remove", "n4");
    assert!(code == Some(0) && said.contains("n4 has left the cluster"), "{said}");
    assert!(cluster.status(1).await.expect("a status").node("n4").is_null());
    let (code, said) = told("remove", "n4");
    assert!(code == Some(1) && said.contains("404"), "{said}");

    // `script` runs a command on a pseudoterminal, and passes on its input, output and exit code.
    let remove_on_terminal = |options: &str| {
        let line = format!(r#"exec "$PROGRAM" remove n3 --no-wait --url "$URL" --auth-key "$KEY" {options}"#);
        let mut command = Command::new("script");
        command.env_clear().env("PATH", std::env::var_os("PATH").expect("a PATH"));
        command.current_dir(&cluster.keys).env("PROGRAM", program()).env("URL", &url).env("KEY", &key);
        command.args(["-qec", line.as_str(), "/dev/null"]);
        Piped::spawn(command)
    };
    let mut declined = remove_on_terminal("");
    declined.type_line("no");
    let (code, said) = (declined.end().code(), declined.output.to_string());
    assert!(code == Some(1) && said.contains("to remove n3: ") && said.contains("Nothing was changed"), "{said}");
    assert_eq!(cluster.status(0).await.expect("a status").state("n3"), "up");
    let mut confirmed = remove_on_terminal("--yes");
    let (code, said) = (confirmed.end().code(), confirmed.output.to_string());
    assert!(code == Some(0) && said.contains("only 2 nodes will remain") && !said.contains("to remove n3"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_node_with_the_last_replicas_cannot_be_removed() {
    let mut cluster = ProcessCluster::of(1).await;
    cluster.remove(0, 0).await.problem(409, "conflict");
    let second = cluster.join_another();
    cluster.await_formed(FORMING_MAX).await;
    // Either node may leave, but not both.
    let user = cluster.person(second, "kept");
    user.open("web", "active").await;
    assert_eq!(cluster.remove(second, 0).await.must(202), json!({}));
    cluster
        .until_status(second, "all is led by n2", |s| s.led().get("n2") == Some(&8) && !s.held().contains_key("n1"))
        .await;
    cluster.remove(second, second).await.problem(409, "conflict");
    assert_eq!(user.sees("me").await["status"], "online");
}
