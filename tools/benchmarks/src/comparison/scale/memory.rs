//! The memory of a cluster's nodes, against that of an empty cluster of the same size.

use super::{
    cluster::ScaleCluster,
    results::{Results, Target},
};
use std::fs;

/// The mean anonymous memory of a node without users.
#[derive(Clone, Copy)]
pub(super) struct Baseline {
    mib: f64,
}

/// A field of `/proc/PID/status` in MiB, for each running node.
fn read_mib(cluster: &ScaleCluster<'_>, field: &str) -> Vec<f64> {
    let read = |process| {
        let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
        status.lines().find_map(|line| line.strip_prefix(field)?.strip_suffix("kB")?.trim().parse::<f64>().ok())
    };
    cluster.processes().map(|process| read(process).expect("a node has exited") / 1_024.0).collect()
}

impl Baseline {
    pub(super) fn of(empty: &ScaleCluster<'_>, results: &mut Results) -> Self {
        let mib = read_mib(empty, "RssAnon:").iter().sum::<f64>() / empty.nodes.len() as f64;
        results.add("empty cluster: anonymous memory per node", Some(mib), "MiB", Target::None);
        Self { mib }
    }

    /// Reports the anonymous memory above this baseline, and the whole RSS against `target`.
    pub(super) fn report(self, cluster: &ScaleCluster<'_>, name: &str, target: Target, results: &mut Results) {
        let added: Vec<f64> = read_mib(cluster, "RssAnon:").iter().map(|mib| mib - self.mib).collect();
        eprintln!("  added memory of each node: {added:.0?} MiB");
        let largest = |all: &[f64]| all.iter().copied().reduce(f64::max);
        for (what, mib) in [
            ("added memory of the largest node", largest(&added)),
            ("added memory of all nodes", Some(added.iter().sum())),
            ("highest RSS of a node so far", largest(&read_mib(cluster, "VmHWM:"))),
        ] {
            results.add(format!("{name}: {what}"), mib, "MiB", Target::None);
        }
        results.add(format!("{name}: RSS of all nodes"), Some(cluster.total_memory_kb() / 1e6), "GB", target);
    }
}
