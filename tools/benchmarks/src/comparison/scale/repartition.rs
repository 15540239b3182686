//! The downtime of `docs/operations/change-the-partition-count.md`: its steps 3 to 7, without pauses between them.

use super::{
    super::Plan,
    cluster::{ScaleCluster, time_until},
    friends::start_cluster,
    pipeline::with_progress,
    results::{Results, Target},
};
use std::{fs, process::Stdio};
use tokio::time::{Instant, timeout};

/// A command gets this many deadlines.
const COMMAND_DEADLINES: u32 = 10;

pub(in super::super) async fn measure(plan: &Plan, results: &mut Results) {
    let (users, partitions) = (plan.scale.users, plan.scale.friends.new_partitions);
    let (mut cluster, _) = start_cluster(plan, users, results).await;
    let (all, started) = (cluster.nodes.running(), Instant::now());
    let mut step_started = started;
    let mut end_step = |name: &str| {
        results.add_time(name, Some(step_started.elapsed()), Target::None);
        step_started = Instant::now();
    };
    run(&cluster, "backup", "users.backup", &format!("{users} users")).await;
    end_step("taking the backup");
    run(&cluster, "restore", "--check users.backup", &format!("{users} users")).await;
    end_step("verifying it");
    all.iter().for_each(|at| cluster.nodes.node(*at).ask_to_stop());
    let have_stopped = async || all.iter().all(|at| cluster.nodes.node(*at).output().is_closed());
    time_until(Instant::now(), cluster.deadline(), have_stopped).await.expect("the nodes did not stop");
    end_step("stopping all nodes");
    for at in all.iter().copied() {
        cluster.nodes.kill9(at); // only reaps the process
        let data = &cluster.nodes.node(at).data;
        fs::rename(data, data.with_extension("old")).expect("a data directory");
        cluster.nodes.relaunch(at, |launch| launch.set("cluster.partitions", partitions));
        cluster.nodes.awake(at);
    }
    let options = format!("--wait {}s --expect-nodes {}", cluster.deadline().as_secs(), all.len());
    run(&cluster, "status", &options, &format!("{partitions} partitions")).await;
    end_step(&format!("starting them with {partitions} partitions"));
    run(&cluster, "restore", "users.backup", &format!("{users} users restored and 0 skipped")).await;
    end_step("restoring the backup");
    results.add_time("downtime", Some(started.elapsed()), Target::None);
    let size = fs::metadata(cluster.nodes.keys.join("users.backup")).ok().map(|file| file.len() as f64 / 1e6);
    results.add("size of the backup", size, "MB", Target::None);
}

/// Runs a client command, which must succeed and print `expected`.
async fn run(cluster: &ScaleCluster<'_>, name: &str, options: &str, expected: &str) {
    let mut command = cluster.client_command(name, 0);
    command.args(options.split(' ')).current_dir(&cluster.nodes.keys).stdout(Stdio::piped());
    let running = with_progress(command.output(), || format!("rollcall {name} {options}"));
    let output = timeout(cluster.deadline() * COMMAND_DEADLINES, running).await.expect("the command did not end");
    let output = output.expect("failed to start the binary");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).replace(',', "");
    assert!(output.status.success() && printed.contains(expected), "rollcall {name} {options}: {printed}");
}
