//! How the cost of a user, a delivery and a change grows with the number of users, friends and nodes.

use super::{
    Plan,
    nodes::Nodes,
    table::{Figure, Table},
};

/// Friends of each person where the number of nodes grows.
const FRIENDS: usize = 20;

/// The sizes that are measured, smallest first.
#[derive(Debug, Clone)]
pub(crate) struct Sizes {
    /// People with sockets on one node, and how many friends each has.
    pub(crate) rings: Vec<(usize, usize)>,
    pub(crate) nodes: Vec<usize>,
}

impl Default for Sizes {
    /// Most users: what a node takes where a process may open 20,000 files.
    fn default() -> Self {
        Self { rings: vec![(1_000, 44), (5_000, 44), (15_000, 44), (1_000, 440)], nodes: vec![1, 3, 5] }
    }
}

fn figure(what: &str, of: &str, unit: &'static str) -> Figure {
    Figure { what: format!("{what}, {of}"), unit, beside: "" }
}

pub(super) async fn measure(plan: &Plan, table: &mut Table) {
    let (rate, duration) = (plan.changes_per_s.to_string(), format!("{}s", plan.time.as_secs()));
    for (people, friends) in &plan.sizes.rings {
        let of = format!("{people} users with {friends} friends");
        let [people_arg, friends_arg] = [people, friends].map(ToString::to_string);
        let args =
            ["--users", &people_arg, "--friends", &friends_arg, "--changes-per-s", &rate, "--duration", &duration];
        let node = Nodes::start(1, plan).await;
        let done = node.bench(&args).await;
        let (users, told) = (*people as f64, done.figure("/notifications/count").max(1.0));
        let taken = done.memory_kib("changing statuses").saturating_sub(done.memory_kib("connecting"));
        let us = |phase| done.phase(phase).used.as_secs_f64() * 1e6;
        table.ours(&figure("memory per connected user", &of, "KiB"), taken as f64 / users);
        table.ours(&figure("CPU time per connection", &of, "µs"), us("connecting") / users);
        table.ours(&figure("CPU time per delivery", &of, "µs"), us("changing statuses") / told);
    }
    let [people, friends] = [plan.people, FRIENDS].map(|n| n.to_string());
    let args = ["--users", &people, "--friends", &friends, "--changes-per-s", &rate, "--duration", &duration];
    for count in &plan.sizes.nodes {
        let nodes = Nodes::start(*count, plan).await;
        let done = nodes.bench(&args).await;
        let used = done.phase("changing statuses").used.as_secs_f64() * 1_000.0;
        let what = format!("cluster CPU time per write, {rate}/s, {FRIENDS} friends each");
        table.ours(&figure(&what, &format!("{count} nodes"), "ms"), used / done.figure("/acknowledged/count").max(1.0));
    }
}
