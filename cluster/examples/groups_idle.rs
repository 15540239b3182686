//! Measures the CPU and memory use of an idle node with N groups.
//!
//! `cargo run --release -p rollcall-cluster --example groups_idle -- 32 30` starts 32 groups, lets them settle, and measures for 30
//! seconds.
#![allow(clippy::print_stdout, reason = "a benchmark prints its results")]

mod processor;

use processor::cpu_seconds;
use rollcall_cluster::{Cluster, NoObserver, Options, Role};
use rollcall_presence::{NodeName, PartitionId};
use std::{error::Error, sync::Arc, time::Duration};

/// Elections and bootstrap are over by then.
const SETTLE: Duration = Duration::from_secs(5);

fn resident_mib() -> Result<f64, Box<dyn Error>> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).ok_or("no VmRSS in /proc/self/status")?;
    let kib: f64 = line.split_whitespace().nth(1).ok_or("no value after VmRSS")?.parse()?;
    Ok(kib / 1_024.0)
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let partitions: u16 = arguments.next().map_or(Ok(32), |text| text.parse())?;
    let seconds: u64 = arguments.next().map_or(Ok(30), |text| text.parse())?;
    let directory = tempfile::tempdir()?;
    let mut options = Options::new(directory.path().join("data"), NodeName::new("idle")?);
    options.partitions = partitions;
    let bare_mib = resident_mib()?;
    let began = std::time::Instant::now();
    let cluster = Cluster::start(options, Arc::new(NoObserver)).await?;
    let started = began.elapsed();
    for id in (0..partitions).map(PartitionId) {
        cluster.partition(id).role().wait_for(|role| matches!(role, Role::Leader { .. })).await?;
    }
    println!("{partitions} groups: started in {started:.1?}, all had a leader after {:.1?}", began.elapsed());
    tokio::time::sleep(SETTLE).await;
    let (before, rounds) = (cpu_seconds()?, cluster.batches_written());
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let percent = (cpu_seconds()? - before) / seconds as f64 * 100.0;
    println!(
        "{partitions} groups idle for {seconds} s: {percent:.2} % of a core, {:.1} MiB resident ({bare_mib:.1} \
         before), {} batches written",
        resident_mib()?,
        cluster.batches_written() - rounds
    );
    cluster.stop().await;
    Ok(())
}
