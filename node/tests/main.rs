//! Tests of a node's components, and of several nodes in one process. They share one binary, with a module for each subject, since each binary
//! links the whole server.
//!
//! `update_path.rs` is a binary of its own, because it reads the log of its process.

#![allow(clippy::unwrap_used, reason = "tests may panic")]

#[allow(unreachable_pub, reason = "shared by the modules below")]
mod single_home;

mod guests;
mod history_retention;
mod idle_actors;
mod multi_node;
mod partition_liveness;
mod pauses;
#[allow(unreachable_pub, reason = "shared by the modules here")]
mod standalone;
mod unknown_outcomes;
mod virtual_actors;
