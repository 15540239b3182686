//! The users of `storm` and `gateways`: each has 44 mutual contacts, scattered over all of them.

use super::{
    super::Plan,
    cluster::{ScaleCluster, time_until},
    ids::{id, in_key_order, mix},
    pipeline::{Bulk, request},
};
use std::{cell::Cell, ops::Range};
use tokio::time::{Instant, sleep};

pub(super) const CONTACTS: usize = 44;

/// Starts a cluster in which these users are resident and offline.
pub(super) async fn start_cluster(plan: &Plan, users: usize) -> ScaleCluster<'_> {
    let partitions = plan.scale.partitions;
    let cluster = ScaleCluster::start_unprobed(plan, &format!("storm-{users}-{partitions}"), partitions, &[]).await;
    if !cluster.is_reused {
        import(&cluster, users).await;
        cluster.mark_reusable();
    }
    cluster.until_resident(Instant::now()).await.expect("the users were not loaded");
    let is_empty = async || cluster.metric("rollcall_sessions").await == Some(0);
    time_until(Instant::now(), cluster.deadline(), is_empty).await.expect("sessions of an earlier run remain");
    sleep(plan.settling).await;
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

/// How many of the users have exactly one change in their history since a time, and to `offline`.
pub(super) async fn offline_once(cluster: &ScaleCluster<'_>, users: &Range<usize>, since_ms: u64) -> usize {
    let (nodes, count) = (&cluster.running, Cell::new(0));
    let token = nodes.token("reader", "service");
    let read =
        |n: usize| request("GET", &format!("/v1/users/{}/history?from={since_ms}", id(users.start + n)), &token, "");
    let check = |_, body: &str| {
        count.update(|count| {
            count + usize::from(body.matches(r#""reason""#).count() == 1 && body.contains(r#""offline""#))
        })
    };
    Bulk { name: "histories", nodes, requests: users.len(), connections: 4, depth: 16 }.run(read, check).await;
    count.get()
}
