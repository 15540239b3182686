//! Memory limits that the system sets. The node sees plain files in place of its cgroup, in a mount namespace of its own.

use super::until_warning;
use crate::connections::conflation::slow_reader;
use rollcall_testkit::skip::not_run;
use rollcall_tests::{Launch, NodeHost, Server, Socket, eventually};
use serde_json::json;
use std::{fs, process::Command};

const LIMIT: &str = "rollcall_memory_limit_bytes";
const MIB: u64 = 1 << 20;

struct FakeCgroup(tempfile::TempDir);

impl FakeCgroup {
    /// Starts a node with a limit of 2,000 MiB.
    fn start(launch: Launch) -> Option<(Self, Server)> {
        let cgroup = Self(tempfile::tempdir().ok()?);
        cgroup.set("memory.max", 2_000 * MIB);
        let script = r#"grep -q ^0:: /proc/self/cgroup && mount --bind "$0" /sys/fs/cgroup && exec "$@""#;
        let within = ["unshare", "--mount", "--propagation=private", "sh", "-c", script, cgroup.0.path().to_str()?]
            .map(String::from);
        Command::new(&within[0]).args(&within[1..]).arg("true").output().ok().filter(|run| run.status.success())?;
        let place = NodeHost { within: within.into(), ..NodeHost::here() };
        Some((cgroup, launch.set("presence.ping_interval_ms", 3_600_000).on(place).start()))
    }

    fn set(&self, file: &str, value: impl ToString) {
        let new = self.0.path().join("new");
        fs::write(&new, value.to_string()).and_then(|()| fs::rename(&new, self.0.path().join(file))).expect("a file");
    }
}

async fn until_metric(node: &Server, series: &str, value: u64) {
    eventually(&format!("{series} is {value}"), async || (node.metric(series).await == value).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_limit_follows_the_cgroup_and_rlimit_data() {
    let Some((cgroup, node)) = FakeCgroup::start(Server::launch()) else {
        return not_run("needs root for a mount namespace");
    };
    for (file, mib) in [("memory.max", 2_000), ("memory.max", 2_500), ("memory.high", 1_500)] {
        cgroup.set(file, mib * MIB);
        until_metric(&node, LIMIT, mib * MIB).await;
        until_metric(&node, "rollcall_resident_limit_bytes", mib * MIB / 2).await;
    }
    for (soft, mib) in [((4_000 * MIB).to_string(), 4_000), ("unlimited".into(), 1_500)] {
        let args = [format!("--pid={}", node.process()), format!("--data={soft}:")];
        assert!(Command::new("prlimit").args(args).status().unwrap().success());
        // It is closer to being reached, because it also counts the allocator's untouched arena.
        until_metric(&node, LIMIT, mib * MIB).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn socket_buffers_count_and_stalled_readers_go_first() {
    let Some((cgroup, node)) = FakeCgroup::start(Server::launch().set("limits.memory_bytes", 1_800 * MIB)) else {
        return not_run("needs root for a mount namespace");
    };
    let ([alice], service) = (node.people(["alice"]), node.service());
    alice.open("web", "active").await;
    let (mut late, mut stalled) = (slow_reader(&node, &service).await, slow_reader(&node, &service).await);
    let mut reading = service.connect("session=false&watch=none").await;
    for socket in [&mut late, &mut stalled, &mut reading] {
        socket.watch(json!([alice.id])).await;
    }
    let charge = |sock: u64| {
        cgroup
            .set("memory.stat", format!("kernel {}\nsock {}\nslab_reclaimable {}\n", 900 * MIB, sock * MIB, 600 * MIB));
    };
    charge(1_300);
    until_warning(&node, "memory_nearly_full", true).await;
    // Too little to fill a send buffer, so the usual timeout would never begin.
    for text in (0..20).map(|n| n.to_string()) {
        alice.set_status(json!({"status": "dnd", "text": text, "meta": {"filler": "x".repeat(1_900)}})).await;
        reading.until_held(&alice.id, |presence| presence["text"] == text).await;
    }
    until_metric(&node, r#"rollcall_goodbyes_total{reason="slow"}"#, 2).await;
    assert_eq!(late.ended().await.code, Some(4_004));
    let connect = async || Socket::try_connect(&node.address, &service.token, "session=false&watch=none").await;
    connect().await.expect("nobody else is rejected");

    charge(1_500);
    eventually("growth is rejected", async || connect().await.err().filter(|error| error.contains("503"))).await;
    eventually("the kernel has dropped the backlog", async || (unsent_bytes(&node) == 0).then_some(())).await;
    reading.fence().await;
    charge(0);
    eventually("the node recovers", async || connect().await.ok()).await;
}

/// The send queues of the node's client sockets, including closed ones.
fn unsent_bytes(node: &Server) -> u64 {
    let port = format!(":{:04X}", node.address.parse::<std::net::SocketAddr>().expect("an address").port());
    let table = fs::read_to_string("/proc/net/tcp").expect("the sockets");
    let rows = table.lines().map(|line| Vec::from_iter(line.split_whitespace())).filter(|row| row[1].ends_with(&port));
    rows.map(|row| u64::from_str_radix(&row[4][..8], 16).expect("a number")).sum()
}
