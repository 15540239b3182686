//! Changes that are told to friends, on one node: the CPU time of the server for each, beside Redis. Rollcall has each change on disk
//! before it tells anybody, Redis has nothing on disk.
//!
//! Rollcall sends only the latest state to a friend who has not read the one before. What is skipped so is counted apart, and is no delivery.

use super::{
    Plan, bare_loop,
    nodes::Nodes,
    pace::drive,
    redis::Redis,
    table::{Figure, Table},
};
use tokio::time::Instant;

/// How many connections change at Redis, each with one request in flight.
const PUBLISHERS: usize = 64;

/// An offered load in changes per second; 0 saturates the server.
struct Rate {
    per_s: usize,
}

const RATES: [Rate; 3] = [Rate { per_s: 50 }, Rate { per_s: 2_000 }, Rate { per_s: 0 }];

impl Rate {
    fn figure(&self, what: &str, unit: &'static str, beside: &'static str) -> Figure {
        let rate = if self.per_s == 0 { "saturated".to_owned() } else { format!("{} changes/s", self.per_s) };
        Figure { what: format!("{what}, {rate}"), unit, beside }
    }

    fn cost(&self) -> Figure {
        self.figure("CPU time per delivery", "µs", "Redis")
    }

    fn frame(&self) -> Figure {
        self.figure("CPU time per frame", "µs", "a bare loop")
    }

    fn p99(&self) -> Figure {
        self.figure("p99 delivery latency", "ms", "Redis")
    }

    fn deliveries(&self) -> Figure {
        self.figure("delivery throughput", "/s", "Redis")
    }

    fn covered(&self) -> Figure {
        self.figure("skipped by conflation", "/s", "")
    }
}

pub(super) async fn measure(plan: &Plan, table: &mut Table) {
    let graph = plan.crowd.file.path().display().to_string();
    let duration = format!("{}s", plan.time.as_secs());
    let node = Nodes::start(1, plan).await;
    for rate in &RATES {
        let per_s = rate.per_s.to_string();
        let done = node.bench(&["--graph", &graph, "--changes-per-s", &per_s, "--duration", &duration]).await;
        let changing = done.phase("changing statuses");
        let us_each = |path| changing.used.as_secs_f64() * 1e6 / done.figure(path).max(1.0);
        table.ours(&rate.cost(), us_each("/notifications/count"));
        table.ours(&rate.frame(), us_each("/frames"));
        table.ours(&rate.p99(), done.figure("/notifications/p99_ms"));
        table.ours(&rate.deliveries(), done.figure("/notifications/per_s"));
        table.ours(&rate.covered(), done.figure("/covered") / changing.time.as_secs_f64());
    }
    drop(node);
    for rate in &RATES {
        let frame = bare_loop::time_per_frame(&plan.crowd, rate.per_s, plan.time).await;
        table.theirs(&rate.frame(), frame.as_secs_f64() * 1e6);
        if !plan.alone {
            beside_redis(plan, rate, table).await;
        }
    }
}

async fn beside_redis(plan: &Plan, rate: &Rate, table: &mut Table) {
    let Some(redis) = Redis::start().await else { return };
    let audience = redis.gather(&plan.crowd).await;
    let publishers = redis.publishers(PUBLISHERS, &plan.crowd, &audience.heard).await;
    let (begun, used, heard) = (Instant::now(), redis.used(), audience.heard.count());
    drive(publishers, rate.per_s, plan.time).await;
    let (time, used, heard) = (begun.elapsed(), redis.used() - used, audience.heard.count() - heard);
    table.theirs(&rate.cost(), used.as_secs_f64() * 1e6 / heard.max(1) as f64);
    table.theirs(&rate.p99(), audience.heard.percentile_ms(99.0));
    table.theirs(&rate.deliveries(), heard as f64 / time.as_secs_f64());
}
