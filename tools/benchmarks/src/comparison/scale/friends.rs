//! The users of `storm`, `gateways` and `repartition`: each has 44 mutual contacts, scattered over all of them.
//!
//! With `--keep` they are imported once, and every run starts on a copy of those data directories.

use super::{
    super::Plan,
    cluster::{ScaleCluster, cluster_plan, reusable_places, time_until},
    memory::Baseline,
    pipeline::{Bulk, request, with_progress},
    results::{Results, Target},
    users::ids::{id, in_key_order, mix},
};
use rollcall_tests::{NodeHost, ProcessCluster};
use std::{
    cell::Cell,
    fs,
    ops::Range,
    path::{Path, PathBuf},
};
use tokio::time::{Instant, sleep};

pub(super) const CONTACTS: usize = 44;

/// Starts a cluster in which these users are resident, and have never been online.
pub(super) async fn start_cluster<'a>(
    plan: &'a Plan,
    users: usize,
    results: &mut Results,
) -> (ScaleCluster<'a>, Baseline) {
    let (nodes, partitions) = (plan.scale.friends.nodes.into(), plan.scale.partitions.into());
    for (what, count) in [("nodes", nodes), ("partitions", partitions), ("stored users", users)] {
        results.add(what, Some(count as f64), "", Target::None);
    }
    let kept = import_once(plan, users).await;
    let mut cluster = ScaleCluster::start_prepared(plan, prepare(plan, Vec::new()).await, None).await;
    let baseline = Baseline::of(&cluster, results);
    if let Some(kept) = kept {
        drop(cluster);
        cluster = start_on_copy(plan, &kept).await;
    } else {
        import(&cluster, users).await;
    }
    let loading = || format!("loading the users, {:.0} MB", cluster.total_memory_kb() / 1e3);
    with_progress(cluster.until_resident(Instant::now()), loading).await.expect("the users were not loaded");
    sleep(plan.settling).await;
    baseline.report(&cluster, "all offline", Target::None, results);
    let disk = cluster.mean_disk_kb() * nodes as f64 / 1e6;
    results.add("all offline: disk space of all nodes", Some(disk), "GB", Target::None);
    (cluster, baseline)
}

async fn prepare(plan: &Plan, places: Vec<NodeHost>) -> ProcessCluster {
    cluster_plan(plan.scale.friends.nodes.into(), plan.scale.partitions).on(places).prepare().await
}

/// The scenario `import`.
pub(in super::super) async fn import_only(plan: &Plan) {
    let kept = import_once(plan, plan.scale.users).await.expect("`import` needs --keep");
    eprintln!("the users are in {}", kept.display());
}

/// With `--keep`, returns the directory that has the data of each node. Imports the users unless an earlier run has.
async fn import_once(plan: &Plan, users: usize) -> Option<PathBuf> {
    assert!(users > 2 * CONTACTS, "--users must be more than {}", 2 * CONTACTS);
    let (all, count) = (plan.scale.keep.as_ref()?, plan.scale.friends.nodes);
    let name = format!("{users}-users-{count}-nodes-{}-partitions", plan.scale.partitions);
    let kept = std::path::absolute(all.join(name)).expect("a path");
    if reusable_places(&kept).is_some() {
        return Some(kept);
    }
    assert!(!kept.exists(), "{} holds an incomplete import: delete it", kept.display());
    fs::create_dir_all(&kept).expect("a writable directory");
    let place = |n| NodeHost { data: Some(kept.join(format!("n{n}"))), ..NodeHost::here() };
    let nodes = prepare(plan, (1..=count).map(place).collect()).await;
    let mut cluster = ScaleCluster::start_prepared(plan, nodes, Some(kept.clone())).await;
    import(&cluster, users).await;
    cluster.until_settled(Instant::now(), cluster.deadline()).await.expect("the cluster did not settle");
    cluster.kill(&cluster.nodes.running());
    cluster.mark_reusable();
    Some(kept)
}

async fn start_on_copy<'a>(plan: &'a Plan, kept: &Path) -> ScaleCluster<'a> {
    eprintln!("starting the cluster on a copy of {}", kept.display());
    let nodes = prepare(plan, reusable_places(kept).expect("a complete import")).await;
    (0..nodes.len()).for_each(|at| nodes.node(at).copy_data_from(&kept.join(nodes.name(at))));
    // Otherwise the nodes' syncs would wait behind the copy.
    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(fs::File::open(&nodes.keys).expect("a directory")).expect("a working disk");
    let cluster = ScaleCluster::start_prepared(plan, nodes, Some(kept.into())).await;
    // An earlier release may have imported the users.
    let is_finalized = async || {
        let status = cluster.nodes.status(0).await;
        status.is_some_and(|status| status.nodes().iter().all(|node| node["protocol"] == status.0["protocol"]))
    };
    time_until(Instant::now(), cluster.deadline(), is_finalized).await.expect("the upgrade was not finalized");
    cluster
}

/// A user's contacts are at the same random distances before and after it, which makes them mutual.
async fn import(cluster: &ScaleCluster<'_>, users: usize) {
    let (nodes, order, step) = (&cluster.running, in_key_order(users), (users - 1) / CONTACTS);
    let (token, ids): (_, Vec<String>) = (nodes.token("importer", "service"), (0..users).map(id).collect());
    let distances: Vec<usize> = (0..CONTACTS / 2).map(|n| 1 + n * step + mix(n as u64 + 1) as usize % step).collect();
    let add = |n: usize| {
        let contacts = distances.iter().flat_map(|distance| [*distance, users - distance]);
        let contacts: Vec<&str> = contacts.map(|distance| &*ids[(order[n] + distance) % users]).collect();
        request("POST", &format!("/v1/users/{}/contacts", ids[order[n]]), &token, &format!(r#"{{"add":{contacts:?}}}"#))
    };
    Bulk { name: "contacts", nodes, requests: users, connections: cluster.plan.scale.connections, depth: 16 }
        .run(add, |_, _| ())
        .await;
}

/// How many of the users have exactly one change in their history since a time, and to `status`.
pub(super) async fn changed_once(
    cluster: &ScaleCluster<'_>,
    users: &Range<usize>,
    since_ms: u64,
    status: &str,
) -> usize {
    let status = format!("{status:?}");
    let (nodes, count) = (&cluster.running, Cell::new(0));
    let token = nodes.token("reader", "service");
    let read =
        |n: usize| request("GET", &format!("/v1/users/{}/history?from={since_ms}", id(users.start + n)), &token, "");
    let check = |_, body: &str| {
        count.update(|count| count + usize::from(body.matches(r#""reason""#).count() == 1 && body.contains(&status)))
    };
    let connections = (users.len() / 2_000).clamp(4, 64);
    Bulk { name: "histories", nodes, requests: users.len(), connections, depth: 16 }.run(read, check).await;
    count.get()
}
