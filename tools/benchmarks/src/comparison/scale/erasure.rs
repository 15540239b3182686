//! Deletes users under a steady load, and measures how the nodes erase them from their files.

use super::{
    super::Plan,
    cluster::{NODES, ScaleCluster, number},
    results::{
        Results,
        Target::{self, AtLeast, AtMost},
    },
    sync_probe::SyncProbe,
};
use serde_json::json;
use std::{fs, process::Command, time::Duration};
use tokio::time::{Instant, sleep};

const DELETED_USERS: usize = 1_000;
const CHANGES_PER_S: u32 = 300;
/// The latency is reported for windows of this length.
const WINDOW_S: u64 = 10;
/// A node begins after a quarter to a half of this, so all deletions fall into one erasure.
const ERASE_WITHIN_S: &str = "120";
/// Part of every text of the deleted users.
const SECRET: &str = "to-be-erased";

/// What was observed during the load.
#[derive(Default)]
struct Observed {
    /// The p99 latency of each window, and the longest sync of the disk probe in it, ms.
    windows: Vec<(f64, f64)>,
    peak_disk_kb: f64,
}

pub(super) async fn measure(plan: &Plan, results: &mut Results) {
    let settings = [("cluster.erase_within_s", ERASE_WITHIN_S)];
    let cluster = ScaleCluster::start_unprobed(plan, "erasure", plan.scale.partitions, &settings).await;
    write_secrets(&cluster).await;
    assert!(!cluster.populate(plan.scale.users, plan.scale.contacts, 0).await.is_null(), "the users were not created");
    results.add("files with the texts before", Some(files_with_secret(&cluster)), "", AtLeast(NODES as f64));
    results.add("disk per node before", Some(cluster.mean_disk_kb() / 1e3), "MB", Target::None);

    let (phase, written, began) = (cluster.start_phase().await, written_mb(&cluster), Instant::now());
    let (mut observed, probe) = (Observed::default(), SyncProbe::start());
    tokio::join!(delete_users(&cluster), load(&cluster, &probe, &mut observed));
    let deadline = began + 2 * cluster.deadline();
    while !is_erased(&cluster).await && Instant::now() < deadline {
        load(&cluster, &probe, &mut observed).await;
    }
    let took = is_erased(&cluster).await.then(|| began.elapsed());
    results.add_time("from the first deletion until all nodes have erased", took, Target::None);
    results.add_median("an erasure on one node", &erasure_seconds(&cluster), "s", Target::None);
    results.add("written per node meanwhile", Some(written_mb(&cluster) - written), "MB", Target::None);
    results.add("peak disk of a node", Some(observed.peak_disk_kb / 1e3), "MB", Target::None);
    results.add("disk per node after", Some(cluster.mean_disk_kb() / 1e3), "MB", Target::None);
    results.add("files with the texts after", Some(files_with_secret(&cluster)), "", AtMost(0.0));
    cluster.add_elections(phase, "erasure", AtMost(0.0), results).await;
    for (number, (p99_ms, sync_ms)) in observed.windows.into_iter().enumerate() {
        let name = format!("window {number}, with a longest probe sync of {sync_ms:.0} ms: p99 of a change");
        results.add(name, Some(p99_ms), "ms", AtMost(50.0));
    }
}

fn user_path(number: usize) -> String {
    format!("/v1/users/deleted-{number}")
}

async fn write_secrets(cluster: &ScaleCluster<'_>) {
    let service = cluster.nodes.service(0);
    for number in 0..DELETED_USERS {
        let (path, text) = (user_path(number), format!("{SECRET}-{number}"));
        let _ = service.put(&format!("{path}/profile"), json!({"name": text})).await.must(200);
        let _ = service.put(&format!("{path}/status"), json!({"status": "dnd", "text": text})).await.must(200);
        let _ = service.put_bare(&format!("{path}/blocks/{text}")).await.must(204);
    }
}

async fn delete_users(cluster: &ScaleCluster<'_>) {
    let service = cluster.nodes.service(0);
    for number in 0..DELETED_USERS {
        let _ = service.delete(&user_path(number)).await.must(204);
    }
}

/// Runs the load for one window.
async fn load(cluster: &ScaleCluster<'_>, probe: &SyncProbe, observed: &mut Observed) {
    let users = cluster.plan.scale.users;
    let options =
        format!("--load writes --reuse --users {users} --changes-per-s {CHANGES_PER_S} --duration {WINDOW_S}s");
    let sample_disks = async {
        loop {
            observed.peak_disk_kb = (0..NODES).map(|at| cluster.disk_kb(at)).fold(observed.peak_disk_kb, f64::max);
            sleep(Duration::from_millis(250)).await;
        }
    };
    let output = tokio::select! {
        output = cluster.bench(&options, WINDOW_S) => output,
        never = sample_disks => never,
    };
    let p99_ms = number(&output, "/answered/p99_ms").expect("the load did not run");
    observed.windows.push((p99_ms, probe.take_longest().as_secs_f64() * 1e3));
}

async fn is_erased(cluster: &ScaleCluster<'_>) -> bool {
    cluster.metric("rollcall_unerased_age_seconds").await == Some(0)
}

/// The duration of the latest erasure that each node has logged. An earlier one follows the forming of the cluster.
fn erasure_seconds(cluster: &ScaleCluster<'_>) -> Vec<f64> {
    let of = |at| {
        let log = cluster.nodes.node(at).output().to_string();
        let (_, rest) = log.rsplit_once("erased deleted data")?.1.split_once("took_ms")?;
        rest.split(|c: char| !c.is_ascii_digit()).find_map(|word| word.parse::<f64>().ok())
    };
    (0..NODES).filter_map(of).map(|ms| ms / 1e3).collect()
}

fn files_with_secret(cluster: &ScaleCluster<'_>) -> f64 {
    let directories = (0..NODES).map(|at| &cluster.nodes.node(at).data);
    let found = Command::new("grep").args(["-rlsF", SECRET]).args(directories).output().expect("grep").stdout;
    String::from_utf8_lossy(&found).lines().count() as f64
}

/// The mean of what the nodes have written to their disks.
fn written_mb(cluster: &ScaleCluster<'_>) -> f64 {
    let of = |process| {
        let counters = fs::read_to_string(format!("/proc/{process}/io")).ok()?;
        counters.lines().find_map(|line| line.strip_prefix("write_bytes: "))?.parse::<f64>().ok()
    };
    cluster.processes().map(|process| of(process).expect("the counters of a node")).sum::<f64>() / NODES as f64 / 1e6
}
