//! Converts a large data directory of an earlier release to packed rows, with `kill -9` and power cuts during the conversion.
//!
//! `just chaos conversion PREVIOUS_PROGRAM [USERS]`
//!
//! The earlier binary stores the users. Afterward, every response about them must be the same as before. It needs root and a loop device.

#[allow(unused, clippy::unwrap_used, reason = "shared with the cluster's tests, which use all of it")]
#[path = "../../../cluster/tests/volume.rs"]
mod volume;

use futures::{StreamExt, stream};
use rollcall_tests::{Client, Server, eventually_within};
use serde_json::json;
use std::{
    fs,
    hash::{DefaultHasher, Hash, Hasher},
    path::PathBuf,
    time::{Duration, Instant},
};
use volume::Volume;

pub(crate) const USERS: usize = 100_000;
const PARTITIONS: usize = 8;
/// Each interruption comes after one more partition is converted.
const POWER_CUTS: [bool; 4] = [false, true, false, true];
const IN_FLIGHT: usize = 64;
/// The file is sparse.
const VOLUME_BYTES: u64 = 8 << 30;
const CONVERSION_MAX: Duration = Duration::from_secs(3_600);

fn id(n: usize) -> String {
    format!("user-{n:020}")
}

/// Gives the user contacts and a history. One in a thousand gets several chunks of both.
async fn populate(service: &Client, n: usize) {
    let (contacts, changes) = if n.is_multiple_of(1_000) { (300, 100) } else { (4, 2) };
    let add: Vec<String> = (1..=contacts).map(|other| id(n + 7 * other)).collect();
    let _ = service.post(&format!("/v1/users/{}/contacts", id(n)), json!({"add": add})).await.must(200);
    for change in 0..changes {
        let status = json!({"status": "dnd", "text": format!("change {change}")});
        let _ = service.put(&format!("/v1/users/{}/status", id(n)), status).await.must(200);
    }
}

/// A hash of the responses about each user, including their versions.
async fn fingerprints(server: &Server, users: usize) -> Vec<u64> {
    let service = &server.service();
    let fingerprint = |n| async move {
        let mut hasher = DefaultHasher::new();
        for part in ["status", "contacts?limit=1000", "history?limit=1000"] {
            service.get(&format!("/v1/users/{}/{part}", id(n))).await.must(200).to_string().hash(&mut hasher);
        }
        hasher.finish()
    };
    stream::iter(0..users).map(fingerprint).buffered(IN_FLIGHT).collect().await
}

/// The partitions that the running process has finished.
fn converted(server: &Server) -> usize {
    server.output().to_string().matches("converted the partition").count()
}

pub(crate) async fn run(previous: PathBuf, users: usize) {
    let volume = Volume::with_bytes(VOLUME_BYTES).expect("a volume");
    let mut launch = Server::launch().set("cluster.partitions", PARTITIONS).set("limits.compaction_s", 0);
    launch.program = Some(previous);
    let mut server = launch.start_on(&volume.point.join("data")).expect("the earlier binary starts");
    let service = server.service();
    stream::iter(0..users).for_each_concurrent(IN_FLIGHT, |n| populate(&service, n)).await;
    let before = fingerprints(&server, users).await;
    println!("the earlier binary stored {users} users");

    server.relaunch(|mut launch| {
        launch.program = None;
        launch
    });
    server.restart();
    let (began, mut done) = (Instant::now(), 0);
    for cuts_power in POWER_CUTS {
        let started = Instant::now();
        eventually_within(CONVERSION_MAX, "a partition is converted", async || (converted(&server) > 0).then_some(()))
            .await;
        tokio::time::sleep(started.elapsed() / 4).await; // into the next partition
        done += converted(&server);
        assert!(done < PARTITIONS, "the conversion ended before the interruption; use more users");
        if cuts_power {
            volume.cut_power();
            server.kill9();
            volume.remount().expect("the volume mounts again");
        }
        println!("{} after {done} of {PARTITIONS} partitions", if cuts_power { "power cut" } else { "kill -9" });
        server.restart();
    }
    let is_done = async || (done + converted(&server) >= PARTITIONS).then_some(());
    eventually_within(CONVERSION_MAX, "all partitions are converted", is_done).await;
    println!("converted in {:.0?}, including the restarts", began.elapsed());
    server.restart();
    let after = fingerprints(&server, users).await;
    assert_eq!((0..users).find(|n| before[*n] != after[*n]).map(id), None, "this user has changed");
    assert_eq!(converted(&server), 0, "a finished conversion started again");
    assert_eq!(fs::read_dir(server.data.join("store/blobs")).into_iter().flatten().count(), 0, "sled wrote blobs");
    println!("all {users} users are unchanged");
}
