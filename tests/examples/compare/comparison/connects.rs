//! Everybody connects at once: how fast, and what memory a connected user takes.
//!
//! At Rollcall a connection is authenticated, opens a session on disk, and watches all friends. At Redis it subscribes to their channels, and
//! the user has a second one for commands.

use super::{
    Plan,
    nodes::Nodes,
    redis::Redis,
    table::{Figure, Table},
};

pub(super) async fn measure(plan: &Plan, table: &mut Table) {
    let rate = Figure { what: "connection rate, each watching all friends".into(), unit: "/s", beside: "Redis" };
    let cost = Figure { what: "CPU time per connection".into(), unit: "µs", beside: "Redis" };
    let memory = Figure { what: "memory per connected user".into(), unit: "KiB", beside: "Redis" };
    let people = plan.crowd.people() as f64;
    let node = Nodes::start(1, plan).await;
    let graph = plan.crowd.file.path().display().to_string();
    let done = node.bench(&["--load", "connects", "--graph", &graph]).await;
    drop(node);
    table.ours(&rate, done.figure("/connected_per_s"));
    table.ours(&cost, done.phase("connecting").used.as_secs_f64() * 1e6 / people);
    let taken = done.memory_kib("disconnecting").saturating_sub(done.memory_kib("connecting"));
    table.ours(&memory, taken as f64 / people);
    if plan.alone {
        return;
    }
    let Some(redis) = Redis::start().await else { return };
    let (used, before) = (redis.used(), redis.memory_kib());
    let audience = redis.gather(&plan.crowd).await;
    table.theirs(&rate, audience.connected_per_s);
    table.theirs(&cost, (redis.used() - used).as_secs_f64() * 1e6 / people);
    let mut commands = Vec::new();
    for _ in 0..plan.crowd.people() {
        commands.push(redis.connect().await.expect("a connection"));
    }
    // The server has taken all connections once it has answered on the last.
    let _ = redis.publishers(1, &plan.crowd, &audience.heard).await;
    table.theirs(&memory, redis.memory_kib().saturating_sub(before) as f64 / people);
}
