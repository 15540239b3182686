//! Forming, changing and repairing a cluster.

mod drain;
mod forming;
mod joining;
mod rebalance;
mod repair;
mod replication;
mod rolling_restart;
mod single_node;
mod two_clusters;
