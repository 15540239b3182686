//! Latency against load: changes that are delivered to friends or to the members of a room, beside Centrifugo and Redis.
//!
//! Rollcall syncs each status change to disk first. The references store nothing on disk, and neither do Rollcall's rooms.

pub(super) mod generator;
mod rollcall;
pub(super) mod socket;
pub(super) mod workload;

use super::{
    Plan,
    nodes::Nodes,
    references::{centrifugo::Centrifugo, redis::Redis},
    table::{Metric, Table},
};
use generator::Generator;
use rollcall_tests::{Endpoints, cpu_time, resident_kib};
use std::time::Duration;
use tokio::time::sleep;
use workload::Workload;

/// One workload on one number of nodes.
struct Case<'a> {
    plan: &'a Plan,
    workload: Workload<'a>,
    nodes: usize,
    rates: &'a [u32],
}

/// The scenario `deliveries`.
pub(super) async fn friends(plan: &Plan, table: &mut Table) {
    for nodes in plan.delivery_nodes.iter().copied() {
        Case { plan, workload: Workload::Friends(&plan.crowd), nodes, rates: &plan.delivery_rates }.run(table).await;
    }
}

/// The scenario `room-updates`.
pub(super) async fn rooms(plan: &Plan, table: &mut Table) {
    for nodes in plan.delivery_nodes.iter().copied() {
        Case { plan, workload: Workload::Rooms(plan.crowd.people()), nodes, rates: &plan.room_rates }.run(table).await;
    }
}

/// The scenario `saturation`. Its load is closed-loop, so it has no meaningful latency.
pub(super) async fn saturation(plan: &Plan, table: &mut Table) {
    let (graph, duration) = (plan.crowd.file.path().display().to_string(), format!("{}s", plan.time.as_secs()));
    let throughput = Metric { what: "delivery throughput, saturated".into(), unit: "/s", beside: "" };
    for build in plan.builds() {
        let node = Nodes::start_with(build, 1, plan, &[]).await;
        let done = node.bench(&["--graph", &graph, "--changes-per-s", "0", "--duration", &duration]).await;
        table.add(build, &throughput, done.figure("/notifications/per_s"));
    }
}

impl Case<'_> {
    async fn run(&self, table: &mut Table) {
        for build in self.plan.builds() {
            let nodes = Nodes::start_with(build, self.nodes, self.plan, &[]).await;
            let generator = Generator::new(rollcall::connect(&Endpoints::of(&nodes.cluster), self.workload).await);
            self.measure(generator, &nodes.processes(), |metric, value| table.add(build, metric, value)).await;
        }
        if self.plan.alone {
            return;
        }
        if let Some(centrifugo) = Centrifugo::start(self.nodes, self.workload).await {
            let generator = Generator::new(centrifugo.connect(self.workload).await);
            self.measure(generator, &centrifugo.processes(), |metric, value| table.theirs(metric, value)).await;
        }
        if self.nodes == 1
            && matches!(self.workload, Workload::Friends(_))
            && let Some(redis) = Redis::start().await
        {
            let generator = Generator::new(redis.subscribe_all(self.workload).await);
            let add = |metric: &Metric, value| table.theirs_as(metric, "Redis", value);
            self.measure(generator, &[redis.server.process()], add).await;
        }
    }

    /// Measures the servers in `processes` at each rate.
    async fn measure(&self, generator: Generator, processes: &[u32], mut add: impl FnMut(&Metric, f64)) {
        let kind = if matches!(self.workload, Workload::Rooms(_)) { "rooms" } else { "friends" };
        let nodes = if self.nodes == 1 { "1 node".to_owned() } else { format!("{} nodes", self.nodes) };
        let used = || processes.iter().copied().map(cpu_time).sum::<Duration>();
        sleep(self.plan.settling).await;
        for per_s in self.rates {
            generator.run(self.workload, *per_s, self.plan.warm_up).await;
            let before = used();
            let (latencies, expected) = generator.run(self.workload, *per_s, self.plan.time).await;
            let memory_kib: u64 = processes.iter().copied().map(resident_kib).sum();
            for (what, unit, value) in [
                ("p50 latency", "ms", latencies.percentile_ms(50.0)),
                ("p99 latency", "ms", latencies.percentile_ms(99.0)),
                ("deliveries", "/s", latencies.count() / self.plan.time.as_secs_f64()),
                ("CPU time per delivery", "µs", (used() - before).as_secs_f64() * 1e6 / latencies.count().max(1.0)),
                ("memory of the servers", "MiB", memory_kib as f64 / 1_024.0),
                ("missing deliveries", "%", 100.0 * (1.0 - latencies.count() / expected)),
                ("failed connections", "", generator.failures() as f64),
            ] {
                let what = format!("{what}, {kind}, {nodes}, {per_s} changes/s");
                add(&Metric { what, unit, beside: "Centrifugo" }, value);
            }
        }
    }
}
