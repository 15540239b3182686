//! The disk space of contacts and of history. Each size is that of a whole data directory, logs included.

use super::{
    super::Plan,
    Part, ScalePlan, catch_up,
    cluster::{NODES, ScaleCluster, command, number},
    results::{
        Results,
        Target::{self, AtLeast, AtMost},
    },
};
use tokio::time::{Instant, timeout};

/// The mean number of friends in the Facebook graph of snap.stanford.edu.
const CONTACTS: usize = 44;
/// The target for importing contacts, per second.
const IMPORT_RATE: f64 = 108_000.0;

/// One partition as it is in a cluster of a million users with 32 partitions.
pub(super) async fn contacts(plan: &Plan, results: &mut Results) {
    let users = plan.scale.partition_users;
    let mut cluster = ScaleCluster::start(plan, "contacts", 1).await;
    let name = format!("{users} users with {CONTACTS} contacts, one partition");
    let start = cluster.start_phase().await;
    let rate = number(&cluster.populate(users, CONTACTS, 0).await, "/contacts/items_per_s");
    results.add(format!("{name}: contacts imported"), rate, "/s", AtLeast(IMPORT_RATE));
    cluster.end_phase(start, &name, [Target::None; 2], results).await;
    if rate.is_none() {
        return;
    }
    if plan.scale.has(Part::Contacts) {
        disk(&mut cluster, &name, users, [AtMost(6.0), AtMost(3.0)], results).await;
        cluster.nodes.awake(NODES - 1);
    }
    if plan.scale.has(Part::CatchUp) {
        for rate in &plan.scale.away_rates {
            catch_up::measure(&mut cluster, *rate, results).await;
        }
    }
}

pub(super) async fn history(plan: &Plan, results: &mut Results) {
    let ScalePlan { history_users: users, history, partitions, .. } = plan.scale;
    let mut cluster = ScaleCluster::start(plan, "history", partitions).await;
    let name = format!("{users} users with {history} history entries");
    let rate = number(&cluster.populate(users, 0, history).await, "/history/items_per_s");
    results.add(format!("{name}: entries written"), rate, "/s", Target::None);
    if rate.is_some() {
        disk(&mut cluster, &name, users, [AtMost(15.0), Target::None], results).await;
    }
}

/// Reports the disk space before and after compaction. The last node is stopped for it, and is left stopped.
async fn disk(cluster: &mut ScaleCluster<'_>, name: &str, users: usize, targets: [Target; 2], results: &mut Results) {
    let ([before, after], users, node) = (targets, users as f64, NODES - 1);
    let settled = cluster.until_settled(Instant::now(), cluster.deadline()).await;
    let size = settled.map(|_| cluster.mean_disk_kb() / users);
    results.add(format!("{name}: disk per user and replica"), size, "KB", before);
    cluster.kill(&[node]);
    let mut compact = command("compact");
    compact.arg("--data-dir").arg(&cluster.nodes.node(node).data);
    let compacted = matches!(timeout(cluster.deadline(), compact.status()).await, Ok(Ok(status)) if status.success());
    let size = compacted.then(|| cluster.disk_kb(node) / users);
    results.add(format!("{name}: disk per user after `rollcall compact`"), size, "KB", after);
}
