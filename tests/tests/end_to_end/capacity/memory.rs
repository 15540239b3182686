//! Floods against a memory limit. `MEMORY_LIMIT_MIB=512` runs them at a realistic size, which needs a release build.

use super::{Connected, flood::Flood, leads_nothing, until_warning};
use rollcall_tests::{ClusterPlan, NodeHost, ProcessCluster, Socket, anonymous_kib, eventually};

fn limit_bytes(default_mib: u64) -> u64 {
    std::env::var("MEMORY_LIMIT_MIB").map_or(default_mib, |mib| mib.parse().expect("a number")) << 20
}

/// Each thread takes memory, so their number must not depend on the machine.
fn with_two_workers() -> NodeHost {
    NodeHost { env: vec![("TOKIO_WORKER_THREADS".into(), "2".into())], ..NodeHost::here() }
}

fn plan(nodes: usize) -> ClusterPlan {
    let plan = ProcessCluster::plan(nodes)
        .set("presence.ping_interval_ms", 3_600_000)
        .set("presence.session_ttl_ms", 3_600_000);
    plan.set("presence.grace_ms", 0).set("limits.connections_per_user", 10_000)
}

async fn survives(flood: Flood, plan: ClusterPlan, limit: u64) {
    let cluster = plan.start().await;
    let node = cluster.node(0);
    let mut connected = Connected::to(node).await;
    assert_eq!(node.metric("rollcall_memory_limit_bytes").await, limit);
    let held = flood.run(node, limit).await;
    let used = node.metric("rollcall_memory_bytes").await;
    eprintln!(
        "{flood:?}: 503 at {} of {} MiB, with {} sockets, {} sessions and {} watches",
        used >> 20,
        limit >> 20,
        held.len(),
        node.metric("rollcall_sessions").await,
        node.metric("rollcall_watches").await
    );
    eventually("a warning is logged", async || node.output().err().contains("memory_nearly_full").then_some(())).await;
    connected.must_keep_working().await;
    // With a small limit, the work in flight can take more than the margin for resumes.
    if limit >= 256 << 20 {
        connected.must_resume().await;
    }
    if matches!(flood, Flood::Watches | Flood::Connections) {
        let full_kib = anonymous_kib(node.process());
        drop(held);
        // Requests would make the allocator work, so there are none meanwhile.
        eventually("the idle node returns memory", async || {
            (anonymous_kib(node.process()) < full_kib - (limit >> 10) / 5).then_some(())
        })
        .await;
        until_warning(node, "memory_nearly_full", false).await;
        eventually("the node recovers", async || {
            Socket::try_connect(&node.address, &connected.alice.token, "").await.ok()
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_flood_ends_in_a_warning_and_a_rejection() {
    let limit = limit_bytes(40);
    for flood in [Flood::Watches, Flood::Connections, Flood::Rooms, Flood::Streams, Flood::Users] {
        survives(flood, plan(1).on(vec![with_two_workers()]).set("limits.memory_bytes", limit), limit).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rlimit_data_is_detected_and_never_exceeded() {
    let limit = limit_bytes(256);
    let place = NodeHost { within: vec!["prlimit".into(), format!("--data={limit}")], ..with_two_workers() };
    survives(Flood::Watches, plan(1).on(vec![place]), limit).await;
}

#[tokio::test]
async fn an_idle_node_does_not_use_up_its_rlimit_data() {
    let place = NodeHost { within: vec!["prlimit".into(), format!("--data={}", 512 << 20)], ..with_two_workers() };
    let cluster = plan(1).on(vec![place]).start().await;
    let used = async || cluster.node(0).metric("rollcall_memory_bytes").await;
    eventually("the mapped memory stops growing", async || {
        let before = used().await;
        // Only time shows a slow leak.
        tokio::time::sleep(std::time::Duration::from_secs(8)).await;
        (used().await < before + (1 << 20)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_full_node_leads_nothing_and_the_cluster_still_grows() {
    let mut cluster = plan(3).start().await;
    cluster.kill9(0);
    cluster.relaunch(0, |launch| launch.set("limits.memory_bytes", "1MiB"));
    cluster.restart(0);
    until_warning(cluster.node(0), "memory_nearly_full", true).await;
    cluster
        .until_status(1, "n1 is up and leads nothing", |status| status.state("n1") == "up" && leads_nothing(status))
        .await;
    let user = cluster.person(0, "new");
    user.open("web", "active").await;
    assert!(Socket::try_connect(&user.address, &user.token, "").await.unwrap_err().contains("503"));
    cluster.elsewhere(&user, 1).connect("").await;
}
