//! Steady reconnects in a healthy cluster: counts the full announcements and stale marks, of which there should be none.

use super::{
    super::Plan,
    cluster::{LOG_FILTER, NODES, ScaleCluster},
    pipeline::PROGRESS_INTERVAL,
    results::{
        Results,
        Target::{self, AtLeast, AtMost},
    },
    sockets::Sockets,
    users::graph::Graph,
};
use rollcall_tests::now_ms;
use std::{sync::atomic::Ordering::Relaxed, time::Duration};
use tokio::time::{Instant, interval, sleep};

const SOCKETS: usize = 15_000;
const WATCHES_EACH: usize = 15;
/// The share of the requested reconnect rate that a valid run achieves.
const RATE_MIN: f64 = 0.95;
/// The module whose log shows announcements.
const SYNC_MODULE: &str = "rollcall_node::edge::sync";

pub(in super::super) async fn measure(plan: &Plan, results: &mut Results) {
    let options = &plan.scale.sockets;
    let (viewers, watches_each) = (options.sockets.unwrap_or(SOCKETS), options.watches.unwrap_or(WATCHES_EACH));
    let graph = Graph { viewers, watches_each, watched: viewers * watches_each, online: !options.offline, probes: 0 };
    let cluster = graph.start_cluster(plan, &format!("{LOG_FILTER},{SYNC_MODULE}=debug")).await;
    let mut sockets = Sockets::connect(&cluster, graph, viewers, false).await;
    cluster.until_settled(Instant::now(), cluster.deadline()).await.expect("the cluster did not settle");
    sleep(plan.settling).await;

    let (before, source) = announcements(&cluster).await;
    assert!(before > 0, "the {source} does not show the announcements at startup, so it cannot count later ones");
    (0..viewers).for_each(|viewer| sockets.view(viewer).mark(now_ms()));
    let shared = sockets.shared.clone();
    let counters = || [&shared.connects, &shared.failed_attempts, &shared.dropped].map(|count| count.load(Relaxed));
    let stale_marks = || (0..viewers).map(|viewer| sockets.view(viewer).stale_marks).sum::<usize>();
    let (terms, logged, at_start) = (cluster.terms().await, logged_announcements(&cluster), counters());
    let (usage, started) = (cluster.usage(), Instant::now());
    let progress = async {
        loop {
            sleep(PROGRESS_INTERVAL).await;
            eprintln!(
                "  {} s: {} reconnects, {} full announcements ({} in the log), {} stale marks, {}",
                started.elapsed().as_secs(),
                counters()[0] - at_start[0],
                announcements(&cluster).await.0 - before,
                logged_announcements(&cluster) - logged,
                stale_marks(),
                sockets.errors()
            );
        }
    };
    tokio::select! {
        () = sleep(Duration::from_secs(options.steady_seconds)) => {}
        () = reconnect(&sockets, viewers, options.reconnects_per_s) => {}
        () = progress => {}
    }
    let [connects, failed, dropped] = [0, 1, 2].map(|at| (counters()[at] - at_start[at]) as f64);
    let (rate, (cores, _)) = (connects / started.elapsed().as_secs_f64(), cluster.usage().cores_since(&usage));
    let (announced, stale_marks) = (announcements(&cluster).await.0 - before, stale_marks());
    let terms = cluster.terms().await.zip(terms).map(|(after, before)| (after - before) as f64);
    sockets.check();
    sockets.check_watches(&cluster).await;

    let name = format!("{viewers} sockets, {} s", options.steady_seconds);
    let mut add = |what: &str, value, unit, target| results.add(format!("{name}: {what}"), value, unit, target);
    add("reconnects", Some(rate), "/s", AtLeast(f64::from(options.reconnects_per_s) * RATE_MIN));
    add(&format!("full announcements, from the {source}"), Some(announced as f64), "", AtMost(0.0));
    add("stale marks that clients saw", Some(stale_marks as f64), "", AtMost(0.0));
    add("new terms, each of which justifies announcements", terms, "", AtMost(0.0));
    add("failed connection attempts", Some(failed), "", AtMost(0.0));
    add("sockets dropped by the nodes", Some(dropped), "", AtMost(0.0));
    add("CPU usage of the nodes", Some(cores), "cores", Target::None);
}

/// Moves one client after the other to the next node, forever.
async fn reconnect(sockets: &Sockets, viewers: usize, per_s: u32) {
    let mut ticks = interval(Duration::from_secs(1) / per_s);
    for turn in 0.. {
        ticks.tick().await;
        let client = turn % viewers;
        sockets.move_to(client, (client + 1 + turn / viewers) % NODES).await;
    }
}

/// The full announcements so far, and where the number comes from.
async fn announcements(cluster: &ScaleCluster<'_>) -> (usize, &'static str) {
    match cluster.metric("rollcall_resyncs_total").await {
        Some(count) => (count, "metric"),
        None => (logged_announcements(cluster), "log"),
    }
}

/// For releases without the metric: a node logs that a partition is not stale at the end of every successful announcement.
fn logged_announcements(cluster: &ScaleCluster<'_>) -> usize {
    cluster.count_log_lines(|line| line.contains(SYNC_MODULE) && line.contains("stale=false"))
}
