//! Measures how long three empty nodes take to replicate every partition three times, and their idle CPU use.
//!
//! `cargo run --release -p rollcall-cluster --example groups_forming -- 32 30`: 32 partitions on three nodes in one process, connected over
//! loopback with default timers, then 30 idle seconds.
#![allow(clippy::print_stdout, reason = "a benchmark prints its results")]

mod processor;

use processor::cpu_seconds;
use rollcall_cluster::{Cluster, NoObserver, Options, Role};
use rollcall_presence::{NodeName, PartitionId};
use std::{
    error::Error,
    sync::Arc,
    time::{Duration, Instant},
};

/// Elections and leadership transfers are over by then.
const SETTLE: Duration = Duration::from_secs(5);
/// The longest time that the nodes may take to form.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Partitions led by each node, once all have three voters and the leader that they should have.
fn spread(nodes: &[Arc<Cluster>]) -> Option<Vec<usize>> {
    let placement = nodes[0].placement().borrow().clone();
    let leads =
        |node: &Arc<Cluster>, id: PartitionId| matches!(*node.partition(id).role().borrow(), Role::Leader { .. });
    let mut led = vec![0; nodes.len()];
    for (id, at) in placement.assignments() {
        let home = nodes.iter().position(|node| leads(node, id))?;
        let is_whole = at.target.is_none() && at.voters.len() == nodes.len();
        if !is_whole || at.leader.as_ref() != Some(&nodes[home].identity().node) {
            return None;
        }
        led[home] += 1;
    }
    let even = led.iter().max()? - led.iter().min()? <= 1;
    even.then_some(led)
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let partitions: u16 = arguments.next().map_or(Ok(32), |text| text.parse())?;
    let seconds: u64 = arguments.next().map_or(Ok(30), |text| text.parse())?;
    let directory = tempfile::tempdir()?;
    let begun = Instant::now();
    let mut nodes: Vec<Arc<Cluster>> = Vec::new();
    for n in 1..=3 {
        let mut options = Options::new(directory.path().join(format!("n{n}")), NodeName::new(&format!("n{n}"))?);
        options.partitions = partitions;
        options.join = nodes.first().map(|first| first.peer_addr().to_string()).into_iter().collect();
        nodes.push(Cluster::start(options, Arc::new(NoObserver)).await?);
    }
    let led = loop {
        if let Some(led) = spread(&nodes) {
            break led;
        }
        if begun.elapsed() > TIMEOUT {
            return Err("timed out waiting for the cluster to form".into());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    println!("{partitions} partitions on three nodes, leaders per node {led:?}: formed in {:.1?}", begun.elapsed());
    tokio::time::sleep(SETTLE).await;
    let before = cpu_seconds()?;
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let percent = (cpu_seconds()? - before) / seconds as f64 * 100.0;
    println!("idle for {seconds} s: {:.2} % of a core per node", percent / 3.0);
    for node in nodes {
        node.stop().await;
    }
    Ok(())
}
