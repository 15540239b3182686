//! The latency of a long run in windows of ten seconds, beside the merges and purges of the stores, and the stalls of the disk.

use super::{
    super::sync_probe::{INTERVAL, SyncProbe},
    super::{
        cluster::ScaleCluster,
        results::{Results, Target},
    },
};
use hdrhistogram::Histogram;
use std::{collections::BTreeSet, fmt::Write as _, fs, time::Duration};

pub(super) const WINDOW: Duration = Duration::from_secs(10);
/// A window with a higher p99 latency needs an explanation.
const SLOW_P99_MS: f64 = 30.0;

/// Whether openraft begins a purge with this log line. It also logs those that have nothing to remove.
fn is_purge(line: &str) -> bool {
    let index =
        |log_id: &str| log_id.rsplit_once('.')?.1.split(|c: char| !c.is_ascii_digit()).next()?.parse::<u64>().ok();
    let ends = line.split_once("purge log, last_purged: ").and_then(|(_, ends)| ends.split_once(", purge_upto: "));
    ends.is_some_and(|(purged, upto)| index(upto.split(' ').next().unwrap_or(upto)) > index(purged))
}

/// The housekeeping of one node.
#[derive(Default)]
struct Housekeeping {
    /// The state store's table files. Only a merge deletes one.
    tables: BTreeSet<String>,
    logged_purges: usize,
    /// The windows in which a merge ended.
    merges: usize,
    purges: usize,
}

impl Housekeeping {
    /// Returns whether a merge has ended since the previous call, and how many logs were purged.
    fn update(&mut self, cluster: &ScaleCluster<'_>, at: usize) -> (bool, usize) {
        let node = cluster.nodes.node(at);
        let files = fs::read_dir(node.data.join("store/state/keyspaces/1/tables")).expect("a directory").flatten();
        let tables = files.map(|file| file.file_name().to_string_lossy().into_owned()).collect();
        let logged_purges = node.output().to_string().lines().filter(|line| is_purge(line)).count();
        let (has_merged, purges) = (!self.tables.is_subset(&tables), logged_purges - self.logged_purges);
        *self =
            Self { tables, logged_purges, merges: self.merges + usize::from(has_merged), purges: self.purges + purges };
        (has_merged, purges)
    }
}

pub(super) struct Timeline {
    nodes: Vec<Housekeeping>,
    probe: SyncProbe,
    p99s_ms: Vec<f64>,
    longest_syncs_ms: Vec<f64>,
    /// A line for each window, with tabs between its values.
    pub(super) table: String,
}

/// A percentile of latencies in µs, in ms.
pub(super) fn percentile_ms(latencies: &Histogram<u64>, percent: f64) -> f64 {
    latencies.value_at_percentile(percent) as f64 / 1e3
}

impl Timeline {
    pub(super) fn start(cluster: &ScaleCluster<'_>) -> Self {
        let start = |at| {
            let mut node = Housekeeping::default();
            node.update(cluster, at);
            Housekeeping { purges: 0, ..node }
        };
        let table = "seconds\tp50_ms\tp99_ms\tmax_ms\tnodes_that_merged\tpurged_logs\tprobe_max_ms\n".into();
        let nodes = (0..cluster.nodes.len()).map(start).collect();
        Self { nodes, probe: SyncProbe::start(), p99s_ms: Vec::new(), longest_syncs_ms: Vec::new(), table }
    }

    /// Adds the window that ends `seconds` after the start.
    pub(super) fn add(&mut self, cluster: &ScaleCluster<'_>, seconds: u64, latencies: &Histogram<u64>) {
        let sync = self.probe.take_longest().as_secs_f64() * 1e3;
        let updates = self.nodes.iter_mut().enumerate().map(|(at, node)| node.update(cluster, at));
        let (merges, purges) = updates.fold((0, 0), |sum, node| (sum.0 + usize::from(node.0), sum.1 + node.1));
        let [p50, p99, max] = [50.0, 99.0, 100.0].map(|percent| percentile_ms(latencies, percent));
        eprintln!(
            "  {seconds} s: p50 {p50:.1} ms, p99 {p99:.1} ms, max {max:.1} ms, {merges} merges, {purges} purges, probe {sync:.1} ms"
        );
        writeln!(self.table, "{seconds}\t{p50:.1}\t{p99:.1}\t{max:.1}\t{merges}\t{purges}\t{sync:.1}")
            .expect("a string");
        self.p99s_ms.push(p99);
        self.longest_syncs_ms.push(sync);
    }

    pub(super) fn report(&self, name: &str, results: &mut Results) {
        results.add_median(format!("{name}: p99 latency of a 10 s window"), &self.p99s_ms, "ms", Target::None);
        let what = format!("{name}: longest sync of the probe in a window");
        results.add_median(what, &self.longest_syncs_ms, "ms", Target::None);
        let slow = self.p99s_ms.iter().zip(&self.longest_syncs_ms).filter(|(p99, _)| **p99 > SLOW_P99_MS);
        let what = format!("{name}: windows with a p99 latency over {SLOW_P99_MS} ms");
        results.add(&what, Some(slow.clone().count() as f64), "", Target::None);
        let unexplained = slow.filter(|(p99, sync)| **sync + INTERVAL.as_secs_f64() * 1e3 < **p99).count();
        results.add(
            format!("{what}, and no such stall of the probe"),
            Some(unexplained as f64),
            "",
            Target::AtMost(0.0),
        );
        let fewest = |count: fn(&Housekeeping) -> usize| self.nodes.iter().map(count).min().map(|count| count as f64);
        results.add(format!("{name}: fewest merges of a node"), fewest(|node| node.merges), "", Target::None);
        results.add(format!("{name}: fewest purges of a node"), fewest(|node| node.purges), "", Target::None);
    }
}
