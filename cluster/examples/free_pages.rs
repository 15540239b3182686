//! Measures how long erased data remains in the free pages of a store, for `docs/operations/privacy.md`.
//!
//! `cargo run --release -p rollcall-cluster --example free_pages`: a user sets a status text and is deleted. Then other users write, and the
//! copies of the text in the files are counted every [`EVERY`] iterations. The node is restarted halfway through.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a benchmark prints its results and panics on failure"
)]

#[allow(unreachable_pub, reason = "a module of its own in each test file")]
#[path = "../tests/bench/mod.rs"]
mod bench;

use bench::{TestNode, open_session, put_status, until, user};
use rollcall_cluster::Cluster;
use rollcall_presence::{Intent, ManualStatus, Meta, PartitionId, UserId};
use std::path::Path;

/// A status text that only the deleted user sets.
const MARKER: &[u8] = b"what-only-alice-said";
/// Iterations, of eight writes each.
const WRITES: u64 = 4_000;
/// Iterations between two counts.
const EVERY: u64 = 100;

async fn set_status_and_delete(bench: &TestNode, cluster: &Cluster) {
    let alice = UserId::new("alice").unwrap();
    let text = Some(str::from_utf8(MARKER).unwrap().into());
    let set_status = Intent::PutStatus { status: ManualStatus::Dnd, text, meta: Meta::empty(), expires_in_s: None };
    for intent in [open_session(1), set_status, Intent::DeleteUser] {
        bench.propose(cluster, &alice, intent).await.unwrap();
    }
}

fn is_erased(cluster: &Cluster, id: PartitionId, upto: u64) -> bool {
    cluster.partition(id).status().is_some_and(|status| status.purged >= Some(upto))
}

/// How often the marker is in the files of a data directory, free pages included.
fn count_in_files(dir: &Path) -> usize {
    let mut found = 0;
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found += count_in_files(&path);
        } else {
            found += std::fs::read(&path).unwrap().windows(MARKER.len()).filter(|window| *window == MARKER).count();
        }
    }
    found
}

fn size_of(dir: &Path) -> u64 {
    std::fs::metadata(dir.join("store").join("db")).unwrap().len()
}

#[tokio::main]
async fn main() {
    let bench = TestNode::new(1);
    let mut options = bench.options();
    options.erase_within_s = 1;
    let data_dir = options.data_dir.clone();
    let mut cluster = bench.try_start(options.clone()).await.unwrap();
    bench.wait_for_all_homes(&cluster).await;
    set_status_and_delete(&bench, &cluster).await;
    let deleted = cluster.partition(PartitionId(0)).status().unwrap().applied.unwrap();
    until("erased", || is_erased(&cluster, PartitionId(0), deleted)).await;
    println!("erased: {} copies in {} bytes", count_in_files(&data_dir), size_of(&data_dir));
    for n in 0..WRITES {
        if n % EVERY == 0 {
            println!("after {n} writes: {} copies in {} bytes", count_in_files(&data_dir), size_of(&data_dir));
        }
        let batch = (0..8).map(|lane| {
            let (bench, cluster) = (&bench, &cluster);
            async move { bench.propose(cluster, &user(lane), put_status(n * 8 + lane)).await.unwrap() }
        });
        futures::future::join_all(batch).await;
        if n == WRITES / 2 {
            cluster.stop().await;
            println!("stopped: {} copies in {} bytes", count_in_files(&data_dir), size_of(&data_dir));
            cluster = bench.try_start(options.clone()).await.unwrap();
            bench.wait_for_all_homes(&cluster).await;
        }
    }
    cluster.stop().await;
    println!("final: {} copies in {} bytes", count_in_files(&data_dir), size_of(&data_dir));
}
