//! Disks that fill up, by the node's own writes or by another process.

use super::{Connected, leads_nothing, until_warning};
use rollcall_testkit::skip::not_run;
use rollcall_tests::{Client, FORMING_MAX, NodeHost, Piped, ProcessCluster, Server, eventually};
use serde_json::json;
use std::{
    fs::{self, File},
    io::{self, Read as _},
    path::PathBuf,
    process::Command,
};

/// A tmpfs, mounted until dropped.
pub(super) struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn mount() -> Option<Self> {
        Self::of_mib(64)
    }

    pub(super) fn of_mib(mib: u64) -> Option<Self> {
        let point = tempfile::tempdir().ok()?;
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "tmpfs"])
            .arg(point.path())
            .output();
        mounted.ok()?.status.success().then(|| Self(point))
    }

    pub(super) fn data(&self) -> PathBuf {
        self.0.path().join("data")
    }

    /// Takes all free space but `bytes`.
    pub(super) fn leave(&self, bytes: u64) {
        let space = rustix::fs::statvfs(self.0.path()).expect("a file system");
        let mut filler = File::options().append(true).create(true).open(self.0.path().join("filler")).expect("a file");
        io::copy(&mut io::repeat(1).take((space.f_bavail * space.f_frsize).saturating_sub(bytes)), &mut filler)
            .expect("free space");
    }

    pub(super) fn free(&self) {
        fs::remove_file(self.0.path().join("filler")).expect("a file");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        Command::new("umount").arg("--lazy").arg(self.0.path()).output().ok();
    }
}

async fn cluster_on(disks: &[SmallDisk]) -> ProcessCluster {
    let places = disks.iter().map(|disk| NodeHost { data: Some(disk.data()), ..NodeHost::here() }).collect();
    ProcessCluster::plan(disks.len()).set("presence.ping_interval_ms", 3_600_000).on(places).start().await
}

/// Creates users until the cluster rejects one for lack of space. Returns the paths of the acknowledged profiles.
async fn grow_until_rejected(service: &Client) -> Vec<String> {
    let mut stored = Vec::new();
    for path in (0..20_000).map(|n| format!("/v1/users/u{n}/profile")) {
        let reply = service.put(&path, json!({"name": path, "meta": {"text": "x".repeat(4_000)}})).await;
        if reply.status == 200 {
            stored.push(path);
        } else if reply.problem(503, "unavailable").contains("disk space") {
            return stored;
        }
    }
    panic!("nothing is rejected");
}

async fn must_have_and_grow(service: &Client, stored: &[String]) {
    eventually("growth is accepted", async || {
        (service.put("/v1/users/last/profile", json!({"name": "x"})).await.status == 200).then_some(())
    })
    .await;
    assert!(!stored.is_empty());
    for path in stored {
        assert_eq!(service.get(path).await.must(200)["name"], *path);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nearly_full_disk_is_a_warning_until_space_is_freed() {
    let Some(disk) = SmallDisk::mount() else {
        return not_run("needs root to mount a tmpfs");
    };
    let server = Server::launch().start_on(&disk.data()).unwrap();
    let gauge = r#"rollcall_warnings{code="disk_nearly_full"}"#;
    assert_eq!((server.metric(gauge).await, server.metric("rollcall_disk_size_bytes").await), (0, 64 << 20));
    disk.leave(5 << 20);
    eventually("the gauge rises", async || (server.metric(gauge).await == 1).then_some(())).await;
    let status = server.admin().get("/v1/cluster/status").await.must(200);
    let warning = &status["warnings"][0];
    assert_eq!((&warning["code"], &warning["nodes"]), (&json!("disk_nearly_full"), &json!(["n1"])), "{status}");
    assert_eq!(status["healthy"], true);
    disk.free();
    eventually("the gauge falls", async || (server.metric(gauge).await == 0).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disks_reject_growth_restart_and_lose_nothing() {
    for nodes in [1, 3] {
        let Some(disks) = (0..nodes).map(|_| SmallDisk::mount()).collect::<Option<Vec<_>>>() else {
            return not_run("needs root to mount a tmpfs");
        };
        let mut cluster = cluster_on(&disks).await;
        let mut connected = Connected::to(cluster.node(0)).await;
        disks.iter().for_each(|disk| disk.leave(4 << 20));
        let stored = grow_until_rejected(&cluster.service(0)).await;
        for (at, disk) in disks.iter().enumerate() {
            disk.leave(3 << 20);
            until_warning(cluster.node(at), "disk_full", true).await;
        }
        cluster.await_formed(FORMING_MAX).await;
        // A node warns of its own disk before its report has reached the leaders.
        let mut probes = 0;
        eventually("Alice's leader knows of the full disks", async || {
            probes += 1;
            let reply = connected.alice.put_bare(&format!("/v1/users/me/contacts/probe{probes}")).await;
            (reply.status != 204).then(|| assert!(reply.problem(503, "unavailable").contains("disk space")))
        })
        .await;
        connected.must_keep_working().await;
        connected.must_resume().await;
        connected.alice.put_bare("/v1/users/me/contacts/carol").await.problem(503, "unavailable");
        connected.alice.adds(&connected.bob).await;

        (0..nodes).for_each(|at| cluster.kill9(at));
        disks.iter().for_each(|disk| disk.leave(0));
        cluster.restart_all();
        cluster.await_formed(FORMING_MAX).await;
        until_warning(cluster.node(0), "disk_full", true).await;
        let _ = cluster.service(0).delete(&format!("/v1/users/{}", connected.bob.id)).await.must(204);
        disks.iter().for_each(SmallDisk::free);
        must_have_and_grow(&cluster.service(0), &stored).await;
        eprintln!("{nodes} full disks: all {} acknowledged writes are there", stored.len());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_full_node_stops_leading_then_replicating_and_catches_up_later() {
    let Some(disks) = (0..3).map(|_| SmallDisk::mount()).collect::<Option<Vec<_>>>() else {
        return not_run("needs root to mount a tmpfs");
    };
    let cluster = cluster_on(&disks).await;
    let (mut connected, service) = (Connected::to(cluster.node(0)).await, cluster.service(0));
    disks[0].leave(3 << 20);
    cluster.until_status(1, "n1 leads nothing", leads_nothing).await;
    eventually("n1 has used half of its reserve", async || {
        disks[0].leave(1 << 20);
        cluster.node(0).output().err().contains("stores no further writes").then_some(())
    })
    .await;
    cluster.node(0).mark_disturbed();
    // More than its disk has left.
    let stored = Vec::from_iter((0..400).map(|n| format!("/v1/users/u{n}/profile")));
    for path in &stored {
        let _ = service.put(path, json!({"name": path, "meta": {"text": "x".repeat(4_000)}})).await.must(200);
    }
    connected.must_keep_working().await;
    disks[0].free();
    cluster.await_formed(FORMING_MAX).await;
    must_have_and_grow(&service, &stored).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_free_space_is_reserved_for_resumes_and_privacy_changes() {
    let Some(disk) = SmallDisk::mount() else { return not_run("needs root to mount a tmpfs") };
    let node = Server::launch().start_on(&disk.data()).unwrap();
    let mut connected = Connected::to(&node).await;
    eventually("statuses are rejected", async || {
        disk.leave(1 << 20);
        (connected.alice.put("/v1/users/me/status", json!({"status": "away"})).await.status == 503).then_some(())
    })
    .await;
    connected.must_resume().await;
    connected.alice.set_status(json!({"status": "invisible"})).await;
    let _ = connected.alice.put_bare("/v1/users/me/blocks/mallory").await.must(204);
}

#[test]
fn without_any_space_a_command_says_how_much_to_free() {
    let serve = ["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0"];
    for (command, has_reserve) in [(&["compact"][..], true), (&["compact"], false), (&serve, false)] {
        let Some(disk) = SmallDisk::mount() else { return not_run("needs root to mount a tmpfs") };
        Server::launch().set("cluster.partitions", 32).start_on(&disk.data()).unwrap().kill9();
        if !has_reserve {
            File::create(disk.data().join("store/reserve")).unwrap();
        }
        disk.leave(0);
        let mut run = Piped::start(disk.0.path(), &[command, &["--data-dir", "data"]].concat(), &[]);
        let (code, said) = (run.finish().code(), run.output.to_string());
        assert!(code == Some(1) && said.contains("at least") && !said.contains("Os {"), "{said}");
    }
}

#[test]
fn a_failed_start_without_space_for_compaction_keeps_the_tables() {
    let Some(disk) = SmallDisk::mount() else { return not_run("needs root to mount a tmpfs") };
    Server::launch().start_on(&disk.data()).unwrap().terminate();
    for name in ["keyspaces/0/current", "keyspaces/1/current", "version", "0.jnl"] {
        let (file, aside) = (disk.data().join("store/state").join(name), disk.0.path().join("aside"));
        fs::rename(&file, &aside).unwrap();
        let printed = Server::launch().start_on(&disk.data()).unwrap_err().printed;
        assert!(disk.data().join("store/state/keyspaces/1/tables").exists(), "{name}: the tables are deleted");
        assert!(printed.contains("is missing"), "{name}: {printed}");
        fs::rename(&aside, &file).unwrap();
    }
    Server::launch().start_on(&disk.data()).unwrap().kill9();
}
