//! The disk: how many writes it syncs, what a change takes on it, and what is left after the users are deleted.

use super::{
    Plan,
    nodes::Nodes,
    table::{Figure, Table},
};
use std::{
    fs,
    io::Write as _,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// How much a change takes in the log, more or less.
const WRITTEN_BYTES: usize = 256;
const NODES: usize = 3;
/// Changes go on for this many measuring times before their disk is measured, so that the logs have their full length. From then on they give
/// back what they take.
const FILLING: u32 = 8;

/// How often this disk appends a few bytes durably, one after the other.
pub(super) fn syncs_per_s(time: Duration) -> f64 {
    let mut file = tempfile::tempfile().expect("a file");
    let (begun, mut count) = (Instant::now(), 0);
    while begun.elapsed() < time {
        file.write_all(&[1; WRITTEN_BYTES]).and_then(|()| file.sync_data()).expect("a disk");
        count += 1;
    }
    f64::from(count) / begun.elapsed().as_secs_f64()
}

/// What the files below a folder take on the disk.
pub(super) fn taken_kib(folder: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(folder) else { return 0 };
    let of = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => taken_kib(&entry.path()),
        Ok(metadata) => metadata.blocks() / 2,
        // Files come and go while a node runs.
        Err(_) => 0,
    };
    entries.flatten().map(of).sum()
}

/// What these folders take together now, and when that was.
fn taken(folders: &[PathBuf]) -> (u64, Instant) {
    (folders.iter().map(|folder| taken_kib(folder)).sum(), Instant::now())
}

pub(super) async fn measure(plan: &Plan, table: &mut Table) {
    let each = Figure { what: "disk space per write and node".into(), unit: "KB", beside: "" };
    let left = Figure { what: "disk space left after deleting all users and restarting".into(), unit: "%", beside: "" };
    let mut nodes = Nodes::start(NODES, plan).await;
    let folders: Vec<_> = (0..NODES).map(|at| nodes.cluster.node(at).data.clone()).collect();
    let (mut filling, mut full) = (None, taken(&folders));
    let connections = plan.connections.last().expect("a number").to_string();
    let fills = plan.time * FILLING;
    let duration = format!("{}s", (fills + plan.time).as_secs());
    let args = ["--load", "writes", "--connections", &connections, "--duration", &duration];
    let done = nodes
        .bench_with(&args, |phase| match phase {
            "changing statuses" => {
                let folders = folders.clone();
                filling = Some(tokio::spawn(async move {
                    sleep(fills).await;
                    taken(&folders)
                }));
            }
            "deleting users" => full = taken(&folders),
            _ => {}
        })
        .await;
    let (before, since) = filling.expect("changes").await.expect("a size");
    let (full, until) = full;
    let grown = full.saturating_sub(before) as f64 * 1.024 / NODES as f64;
    let changes = done.figure("/answered/per_s") * until.saturating_duration_since(since).as_secs_f64();
    table.ours(&each, grown / changes.max(1.0));
    nodes.cluster.restart_all();
    table.ours(&left, 100.0 * taken(&folders).0 as f64 / full.max(1) as f64);
}
