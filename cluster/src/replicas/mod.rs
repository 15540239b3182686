//! The replicas that this node keeps: opening, leading, proposing, reading and dropping.

pub(crate) mod forced_restart;
mod held_commits;
pub(crate) mod hosting;
pub(crate) mod leaps;
pub(crate) mod on_disk;
pub(crate) mod pacing;
pub(crate) mod partition;
pub(crate) mod partition_time;
pub(crate) mod probation;
pub(crate) mod proposer;
pub(crate) mod replica;
pub(crate) mod role;
mod succession;
pub(crate) mod vote_promise;
