//! What operators see and do: the cluster status, statistics, cluster settings and backups.

pub(crate) mod backups;
pub(crate) mod cluster_settings;
pub(crate) mod cluster_top;
pub(crate) mod disk_space;
pub(crate) mod node_details;
pub mod open_files;
pub mod operations;
pub(crate) mod rebalance;
pub(crate) mod recent_stats;
pub(crate) mod replica_lag;
pub mod report;
pub(crate) mod reporter;
pub(crate) mod slow_nodes;
pub mod stats_history;
pub(crate) mod stats_sources;
pub mod status;
pub(crate) mod unawaited_restore;
