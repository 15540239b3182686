//! Failover with many watches: `kill -9` of a node that holds a third of the sockets, as writers and the other clients see it.

use super::{
    super::Plan,
    cluster::{LOG_FILTER, NODES, ScaleCluster, time_until},
    results::{Results, Target},
    sockets::Sockets,
    users::graph::{Graph, OBSERVERS},
};
use rollcall_tests::now_ms;
use std::{sync::atomic::Ordering::Relaxed, time::Duration};
use tokio::time::{Instant, sleep, sleep_until};

const SOCKETS: usize = 12_000;
const WATCHES_EACH: usize = 100;
/// The target is 2 s up to this many watches, and 3 s above.
const FEW_WATCHES: usize = 1_200_000;
/// Writes count as made after the kill once this much time has passed, in which the signal takes effect.
const SIGNAL_DELAY: Duration = Duration::from_millis(20);
/// The shortest observation after a kill. It covers the node being declared dead and the first backoff of its clients.
const OBSERVATION_MIN: Duration = Duration::from_secs(8);

/// A result of one kill: its name, value, unit and target.
type Outcome = (&'static str, f64, &'static str, Target);

pub(in super::super) async fn measure(plan: &Plan, results: &mut Results) {
    let options = &plan.scale.sockets;
    let graph = Graph {
        viewers: options.sockets.unwrap_or(SOCKETS),
        watches_each: options.watches.unwrap_or(WATCHES_EACH),
        watched: options.watched_users,
        online: !options.offline,
        probes: plan.scale.partitions,
    };
    let watches = graph.viewers * graph.watches_each;
    let target = Target::AtMost(if watches <= FEW_WATCHES { 2.0 } else { 3.0 });
    let mut cluster = graph.start_cluster(plan, LOG_FILTER).await;
    let mut sockets = Sockets::connect(&cluster, graph, OBSERVERS, options.stay_away).await;
    cluster.start_probe(graph.probes);
    let mut kills = Vec::new();
    for round in 0..plan.rounds {
        let victim = (NODES - 1 + round) % NODES;
        settle(&cluster, &sockets).await;
        eprintln!("kill {} of {}: {}", round + 1, plan.rounds, cluster.nodes.name(victim));
        let outcomes = kill(&mut cluster, &sockets, graph, victim, target).await;
        sockets.check();
        outcomes.iter().for_each(|(what, value, unit, _)| eprintln!("  {what}: {value:.2} {unit}"));
        kills.push(outcomes);
        if round + 1 < plan.rounds {
            cluster.restart(victim).await;
            sockets.spread(&cluster).await;
        }
    }
    for (at, (what, _, unit, target)) in kills[0].iter().enumerate() {
        let values: Vec<f64> = kills.iter().map(|outcomes| outcomes[at].1).collect();
        let name = format!("{watches} watches, {} kills: {what}", kills.len());
        results.add_median(format!("{name}, median"), &values, unit, *target);
        results.add(format!("{name}, maximum"), values.into_iter().reduce(f64::max), unit, *target);
    }
}

/// Waits until the cluster is balanced, and all observers receive changes and have nothing stale.
async fn settle(cluster: &ScaleCluster<'_>, sockets: &Sockets) {
    cluster.until_settled(Instant::now(), cluster.deadline()).await.expect("the cluster did not settle");
    let usage = cluster.usage();
    sleep(cluster.plan.settling).await;
    let (nodes, generator) = cluster.usage().cores_since(&usage);
    eprintln!("  at rest, the nodes use {nodes:.2} cores and the generator {generator:.2}");
    let observers: Vec<usize> = (0..OBSERVERS).collect();
    observers.iter().for_each(|observer| sockets.view(*observer).mark(now_ms()));
    let is_fresh = async || delivered(sockets, &observers).is_some() && !has_stale(sockets, &observers);
    time_until(Instant::now(), cluster.deadline(), is_fresh).await.expect("changes do not arrive before the kill");
    cluster.until_settled(Instant::now(), cluster.deadline()).await.expect("the cluster did not stay settled");
    sockets.check_watches(cluster).await;
}

/// When the last of these observers had a change from each of its partitions that was made after the mark.
fn delivered(sockets: &Sockets, observers: &[usize]) -> Option<Instant> {
    let firsts = observers.iter().flat_map(|observer| sockets.view(*observer).first_deliveries());
    firsts.collect::<Option<Vec<Instant>>>()?.into_iter().max()
}

fn has_stale(sockets: &Sockets, observers: &[usize]) -> bool {
    observers.iter().any(|observer| sockets.view(*observer).has_stale())
}

async fn kill(
    cluster: &mut ScaleCluster<'_>,
    sockets: &Sockets,
    graph: Graph,
    victim: usize,
    target: Target,
) -> Vec<Outcome> {
    let observers: Vec<usize> = (0..OBSERVERS).filter(|observer| observer % NODES != victim).collect();
    let (deadline, dropped) = (cluster.deadline(), sockets.shared.dropped.load(Relaxed));
    let staying_away = (0..graph.viewers).filter(|client| sockets.node_of(*client) == Some(victim)).count();
    let expected = graph.viewers - if cluster.plan.scale.sockets.stay_away { staying_away } else { 0 };
    let terms = cluster.terms().await;
    sockets.avoid(victim);
    cluster.probe.take_longest();
    let killed = cluster.kill(&[victim]);
    let mark_ms = now_ms() - killed.elapsed().as_millis() as u64 + SIGNAL_DELAY.as_millis() as u64;
    cluster.probe.mark(killed + SIGNAL_DELAY);
    observers.iter().for_each(|observer| sockets.view(*observer).mark(mark_ms));
    let usage = cluster.usage();

    let has_resumed = async || cluster.probe.resumed().is_some() && delivered(sockets, &observers).is_some();
    time_until(killed, deadline, has_resumed).await.expect("writes or deliveries did not resume");
    let (_, generator) = cluster.usage().cores_since(&usage);
    let reconnected = time_until(killed, deadline, async || sockets.connected() == expected).await;
    let reconnected = reconnected.unwrap_or_else(|| panic!("clients did not reconnect: {}", sockets.errors()));
    sleep_until(killed + OBSERVATION_MIN).await;
    time_until(killed, deadline, async || !has_stale(sockets, &observers)).await.expect("presences stay stale");

    let since_kill = |moment: Option<Instant>| moment.map_or(0.0, |moment| (moment - killed).as_secs_f64());
    let views = || observers.iter().map(|observer| sockets.view(*observer));
    let gap = views().map(|view| view.longest_gap()).max().unwrap_or_default();
    let refreshed = views().filter_map(|view| view.refreshed).max();
    let mut outcomes = vec![
        ("writes resume in every partition", since_kill(cluster.probe.resumed()), "s", target),
        (
            "other clients have a fresh change from every partition",
            since_kill(delivered(sockets, &observers)),
            "s",
            target,
        ),
        ("no sampled presence is stale (0: none was)", since_kill(refreshed), "s", Target::None),
        ("longest wait for a write", cluster.probe.take_longest().as_secs_f64(), "s", Target::None),
        ("longest gap between fresh changes", gap.as_secs_f64(), "s", Target::None),
        (
            "sockets dropped by other nodes",
            (sockets.shared.dropped.load(Relaxed) - dropped) as f64,
            "",
            Target::AtMost(0.0),
        ),
        ("CPU usage of the generator until changes arrive", generator, "cores", Target::None),
    ];
    let terms = cluster.terms().await.zip(terms).map(|(after, before)| after - before);
    outcomes.push(("new terms", terms.expect("a leader for every partition") as f64, "", Target::None));
    if expected == graph.viewers {
        outcomes.push(("all clients are connected again", reconnected.as_secs_f64(), "s", Target::None));
    }
    outcomes
}
