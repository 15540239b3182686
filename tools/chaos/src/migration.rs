//! Upgrades a stopped cluster of release 0.1.0, and interrupts each migration: with `kill -9`, a power cut and a full disk.
//!
//! `just chaos migration PREVIOUS_BINARY [USERS]`
//!
//! It needs root. Each user has a session and 44 contacts. Fails unless every user's presence and contacts are the same afterward.

use crate::harness::Volumes;
use futures::{StreamExt as _, stream};
use rollcall_tests::{NodeHost, ProcessCluster, eventually_within, program};
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

const WAIT_MAX: Duration = Duration::from_secs(180);

/// Each user's presence, and the checksum of its contacts.
async fn users(cluster: &ProcessCluster) -> Vec<(Value, u64)> {
    let (service, mut all, mut cursor) = (cluster.service(0), Vec::new(), String::new());
    loop {
        let page = service.get(&format!("/v1/users?limit=1000{cursor}")).await.must(200);
        let with_contacts = async |presence: &Value| {
            let reply = service.get(&format!("/v1/users/{}/contacts", presence["user"].as_str().expect("an id"))).await;
            assert_eq!(reply.status, 200);
            (
                presence.clone(),
                reply.body.bytes().fold(0, |sum: u64, byte| sum.wrapping_mul(257).wrapping_add(byte.into())),
            )
        };
        all.extend(
            stream::iter(page["presences"].as_array().expect("users"))
                .map(&with_contacts)
                .buffered(16)
                .collect::<Vec<_>>()
                .await,
        );
        let Some(next) = page["next"].as_str() else { return all };
        cursor = format!("&cursor={next}");
    }
}

fn start(cluster: &mut ProcessCluster, at: usize, program: Option<PathBuf>) {
    cluster.relaunch(at, |mut launch| {
        launch.program = program;
        launch
    });
    cluster.awake(at);
}

/// Waits until the node has printed `text`, and prints that line.
async fn printed(cluster: &ProcessCluster, at: usize, text: &str) {
    let line =
        async || cluster.node(at).output().to_string().lines().find(|line| line.contains(text)).map(str::to_owned);
    println!("{}: {}", cluster.name(at), eventually_within(WAIT_MAX, text, line).await);
}

/// Waits until the copy of the states has its second table file, so that the first is complete.
async fn partly_copied(data: &Path) {
    let tables = |dir: fs::DirEntry| fs::read_dir(dir.path().join("keyspaces/1/tables")).map_or(0, Iterator::count);
    let has_two = async || fs::read_dir(data.join("store")).ok()?.flatten().map(tables).find(|count| *count >= 2);
    eventually_within(WAIT_MAX, "a part is copied", has_two).await;
}

pub(crate) async fn run(previous: PathBuf, count: usize) {
    let volumes = Volumes::new(3, count).expect("loop devices");
    let places = (0..3).map(|at| NodeHost { data: Some(volumes.data(at)), ..NodeHost::here() }).collect();
    let plan = ProcessCluster::plan(3).on(places).set("presence.session_ttl_ms", 86_400_000);
    let mut cluster = plan.prepare().await;
    (0..3).for_each(|at| start(&mut cluster, at, Some(previous.clone())));
    cluster.get_ready();
    cluster.await_formed(WAIT_MAX).await;
    let options = format!(
        "bench --load sessions --keep --users {count} --contacts 44 --connections 256 --url http://{} --auth-key",
        cluster.node(0).address
    );
    assert!(
        Command::new(program())
            .args(options.split(' '))
            .arg(cluster.keys.join("auth.key"))
            .status()
            .expect("a process")
            .success()
    );
    let before = users(&cluster).await;
    assert_eq!(before.len(), count);

    (0..3).for_each(|at| cluster.kill9(at));
    for (at, fault) in ["a full disk", "kill -9", "a power cut"].into_iter().enumerate() {
        println!("{}: {fault} during the migration", cluster.name(at));
        start(&mut cluster, at, None);
        printed(&cluster, at, "migrating the database").await;
        partly_copied(&volumes.data(at)).await;
        match at {
            0 => {
                volumes.fill(at).expect("a full disk");
                printed(&cluster, at, "No data was changed").await;
                cluster.kill9(at);
                volumes.free(at).expect("free space");
                (0..3).for_each(|at| start(&mut cluster, at, Some(previous.clone())));
                cluster.await_formed(WAIT_MAX).await;
                println!("{}: 0.1.0 runs on it again", cluster.name(at));
                (0..3).for_each(|at| cluster.kill9(at));
            }
            2 => volumes.cut_power(at).expect("a power cut"),
            _ => {}
        }
        cluster.kill9(at);
        volumes.remount(at).expect("a remount");
        start(&mut cluster, at, None);
        if at > 0 {
            printed(&cluster, at, "resuming an interrupted copy").await;
        }
        printed(&cluster, at, "migration finished").await;
    }
    cluster.await_formed(WAIT_MAX).await;
    assert!(users(&cluster).await == before, "users have changed");
    println!("all {count} users are unchanged");
}
