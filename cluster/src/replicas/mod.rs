//! The replicas that this node hosts: opening, leading, proposing, reading and dropping.

mod catch_up;
pub(crate) mod context;
mod deferred_commits;
pub(crate) mod eraser;
mod fast_failover;
pub(crate) mod forced_restart;
pub(crate) mod lag;
mod last_append;
pub(crate) mod loader;
pub(crate) mod maintenance;
pub(crate) mod on_disk;
pub(crate) mod pacing;
pub(crate) mod partition;
pub(crate) mod partition_time;
mod pipeline;
pub(crate) mod placement_group;
pub(crate) mod probation;
pub(crate) mod proposer;
mod quorum_loss;
pub(crate) mod replica;
pub(crate) mod replica_set;
pub(crate) mod retention;
pub(crate) mod role;
pub(crate) mod stats;
pub(crate) mod transfer;
pub(crate) mod vote_promise;
