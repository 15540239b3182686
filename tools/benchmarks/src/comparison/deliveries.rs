//! Changes that are delivered to friends, on one node: the server's CPU time for each, beside Redis and Centrifugo. Rollcall syncs each
//! change to disk first, and they store nothing on disk.
//!
//! Rollcall sends only the latest state to a friend who has not read the one before. What is skipped so is counted apart, and is no delivery.

use super::{
    Plan,
    nodes::Nodes,
    pace::{Changer, drive},
    references::{bare_loop, centrifugo::Centrifugo, redis::Redis, reference::Reference, subscribers::Audience},
    table::{Metric, Table},
};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How many connections publish to a reference, each with one request in flight.
const PUBLISHERS: usize = 64;
/// A reference has no backlog after this long without a delivery.
const QUIET: Duration = Duration::from_millis(200);

/// An offered load in changes per second; 0 saturates the server.
struct Rate {
    per_s: usize,
}

fn rates(plan: &Plan) -> impl Iterator<Item = Rate> {
    plan.delivery_rates.iter().map(|per_s| Rate { per_s: *per_s })
}

impl Rate {
    fn figure(&self, what: &str, unit: &'static str, beside: &'static str) -> Metric {
        let rate = if self.per_s == 0 { "saturated".to_owned() } else { format!("{} changes/s", self.per_s) };
        Metric { what: format!("{what}, {rate}"), unit, beside }
    }

    fn cost(&self) -> Metric {
        self.figure("CPU time per delivery", "µs", "Redis")
    }

    fn frame(&self) -> Metric {
        self.figure("CPU time per frame", "µs", "a bare loop")
    }

    fn p99(&self) -> Metric {
        self.figure("p99 delivery latency", "ms", "Redis")
    }

    fn deliveries(&self) -> Metric {
        self.figure("delivery throughput", "/s", "Redis")
    }

    fn memory(&self) -> Metric {
        self.figure("memory of the server", "MiB", "Redis")
    }

    fn covered(&self) -> Metric {
        self.figure("skipped by conflation", "/s", "")
    }
}

pub(super) async fn measure(plan: &Plan, table: &mut Table) {
    let graph = plan.crowd.file.path().display().to_string();
    let duration = format!("{}s", plan.time.as_secs());
    let node = Nodes::start(1, plan).await;
    for rate in rates(plan) {
        let per_s = rate.per_s.to_string();
        let done = node.bench(&["--graph", &graph, "--changes-per-s", &per_s, "--duration", &duration]).await;
        let changing = done.phase("changing statuses");
        let us_each = |path| changing.used.as_secs_f64() * 1e6 / done.figure(path).max(1.0);
        table.ours(&rate.cost(), us_each("/notifications/count"));
        table.ours(&rate.frame(), us_each("/frames"));
        table.ours(&rate.p99(), done.figure("/notifications/p99_ms"));
        table.ours(&rate.deliveries(), done.figure("/notifications/per_s"));
        table.ours(&rate.memory(), done.memory_kib("disconnecting") as f64 / 1_024.0);
        table.ours(&rate.covered(), done.figure("/covered") / changing.time.as_secs_f64());
    }
    drop(node);
    for rate in rates(plan).filter(|_| plan.bare_loop) {
        let frame = bare_loop::time_per_frame(&plan.crowd, rate.per_s, plan.time).await;
        table.theirs(&rate.frame(), frame.as_secs_f64() * 1e6);
    }
    if plan.alone {
        return;
    }
    if let Some(redis) = Redis::start().await {
        let audience = redis.gather(&plan.crowd).await;
        let publishers = async |audience: &Audience| redis.publishers(PUBLISHERS, &plan.crowd, &audience.heard).await;
        measure_reference(plan, "Redis", &redis.server, audience, publishers, table).await;
    }
    if let Some(centrifugo) = Centrifugo::start().await {
        let audience = centrifugo.gather(&plan.crowd).await;
        let publishers =
            async |audience: &Audience| centrifugo.publishers(PUBLISHERS, &plan.crowd, &audience.heard).await;
        measure_reference(plan, "Centrifugo", &centrifugo.server, audience, publishers, table).await;
    }
}

async fn measure_reference<C: Changer>(
    plan: &Plan,
    name: &'static str,
    server: &Reference,
    mut audience: Audience,
    publishers: impl AsyncFn(&Audience) -> Vec<C>,
    table: &mut Table,
) {
    for rate in rates(plan) {
        let publishers = publishers(&audience).await;
        // A backlog of the previous rate must not count toward this one.
        while audience.heard.take().count() > 0.0 {
            sleep(QUIET).await;
        }
        let (begun, used) = (Instant::now(), server.used());
        drive(publishers, rate.per_s, plan.time).await;
        let (time, used, heard) = (begun.elapsed(), server.used() - used, audience.heard.take());
        table.theirs_as(&rate.cost(), name, used.as_secs_f64() * 1e6 / heard.count().max(1.0));
        table.theirs_as(&rate.p99(), name, heard.percentile_ms(99.0));
        table.theirs_as(&rate.deliveries(), name, heard.count() / time.as_secs_f64());
        table.theirs_as(&rate.memory(), name, server.memory_kib() as f64 / 1_024.0);
        if let count @ 1.. = audience.take_disconnected() {
            eprintln!("  {name} has DISCONNECTED {count} subscribers");
        }
    }
}
