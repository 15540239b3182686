//! Plain reads over HTTP on connections that stay open, beside an empty route of the same stack.

use super::{
    Plan,
    nodes::{Nodes, bench_command, figures},
    references::empty_route::EmptyRoute,
    table::{Figure, Table},
};
use serde_json::Value;
use std::{fs, process::Stdio, slice::from_ref};
use tempfile::NamedTempFile;

pub(super) async fn measure(plan: &Plan, table: &mut Table) {
    let connections = plan.connections[0].to_string();
    let duration = format!("{}s", plan.time.as_secs());
    let args = ["--load", "reads", "--connections", &connections, "--duration", &duration];
    let what = format!("read throughput, {connections} connections");
    let reads = Figure { what, unit: "/s", beside: "an empty route" };
    let node = Nodes::start(1, plan).await;
    table.ours(&reads, node.bench(&args).await.figure("/answered/per_s"));
    drop(node);
    // The empty route takes every token, so any key will do.
    let key = NamedTempFile::new().expect("a file");
    fs::write(key.path(), "0123456789abcdef".repeat(4)).expect("a file");
    let route = EmptyRoute::start().await;
    let mut running = bench_command(&plan.load, from_ref(&route.url), &args)
        .arg("--auth-key")
        .arg(key.path())
        .stderr(Stdio::null())
        .spawn()
        .expect("the program starts");
    let done = figures(&mut running).await;
    table.theirs(&reads, done.pointer("/answered/per_s").and_then(Value::as_f64).expect("a figure"));
}
