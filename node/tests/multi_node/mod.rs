//! Several nodes in one process, in all combinations: connections and homes on different nodes, links that fail, and homes that move.
#![allow(clippy::unwrap_used, reason = "tests may panic")]
#![allow(unreachable_pub, reason = "modules of one test")]

mod batching;
mod change_feed;
mod client;
mod cluster_costs;
mod connections;
mod failover;
mod forwarding;
mod group_members;
mod links;
mod operations;
mod panics;
mod rooms;
mod settings;
mod stage;
mod upgrade;
mod users_by_status;
mod webhooks;
mod whole_nodes;
