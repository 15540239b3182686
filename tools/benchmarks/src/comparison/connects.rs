//! Every user connects at once: how fast, and what memory a connected user takes.
//!
//! At Rollcall a connection is authenticated, opens a session on disk, and watches all friends. At Redis it subscribes to their channels.

use super::{
    Build, Plan,
    deliveries::workload::Workload,
    nodes::Nodes,
    references::redis::Redis,
    table::{Metric, Table},
};
use std::time::Instant;

/// The highest rate of changes before memory is measured again. Two cores deliver it on the friend graph.
const CHANGES_PER_S_MAX: usize = 2_000;

/// Memory as an application sees it: the growth of the node from before the first connection until changes have flowed for a while.
async fn memory_in_use(plan: &Plan, table: &mut Table) {
    let (graph, people) = (plan.crowd.file.path().display().to_string(), plan.crowd.people());
    let (rate, duration) = ((people / 2).min(CHANGES_PER_S_MAX).to_string(), format!("{}s", plan.time.as_secs()));
    let args = ["--graph", &graph, "--changes-per-s", &rate, "--duration", &duration];
    for (watches, visibility, flags) in
        [("contacts", "contacts", &[][..]), ("explicit watches", "everyone", &["--explicit-watches"])]
    {
        let node = Nodes::start_with(Build::Measured, 1, plan, &[("presence.visibility", visibility)]).await;
        let done = node.bench(&[&args, flags].concat()).await;
        for (when, phase) in [("before changes", "changing statuses"), ("after changes", "disconnecting")] {
            let what = format!("memory per connected user, {watches}, {when} at {rate}/s");
            let taken = done.memory_kib(phase).saturating_sub(done.memory_kib("connecting"));
            table.ours(&Metric { what, unit: "KiB", beside: "" }, taken as f64 / people as f64);
        }
    }
}

pub(super) async fn measure(plan: &Plan, table: &mut Table) {
    let rate = Metric { what: "connection rate, each watching all friends".into(), unit: "/s", beside: "Redis" };
    let cost = Metric { what: "CPU time per connection".into(), unit: "µs", beside: "Redis" };
    let memory = Metric { what: "memory per connected user".into(), unit: "KiB", beside: "Redis" };
    let people = plan.crowd.people() as f64;
    let node = Nodes::start(plan.connect_nodes, plan).await;
    let graph = plan.crowd.file.path().display().to_string();
    let done = node.bench(&["--load", "connects", "--graph", &graph]).await;
    drop(node);
    table.ours(&rate, done.figure("/connected_per_s"));
    table.ours(&cost, done.phase("connecting").used.as_secs_f64() * 1e6 / people);
    let taken = done.memory_kib("disconnecting").saturating_sub(done.memory_kib("connecting"));
    table.ours(&memory, taken as f64 / people);
    // The other measurements are of a single server.
    if plan.connect_nodes > 1 {
        return;
    }
    memory_in_use(plan, table).await;
    if plan.alone {
        return;
    }
    let Some(redis) = Redis::start().await else { return };
    let (begun, used, before) = (Instant::now(), redis.server.used(), redis.server.memory_kib());
    let _subscribers = redis.subscribe_all(Workload::Friends(&plan.crowd)).await;
    table.theirs(&rate, people / begun.elapsed().as_secs_f64());
    table.theirs(&cost, (redis.server.used() - used).as_secs_f64() * 1e6 / people);
    table.theirs(&memory, redis.server.memory_kib().saturating_sub(before) as f64 / people);
}
