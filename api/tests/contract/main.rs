//! Tests of the API over real sockets, with a presence service in memory that errs, is slow, or answers what no node can be brought to
//! answer. All else that the contract promises is tested against real nodes.
#![allow(clippy::unwrap_used, clippy::expect_used, unreachable_pub, reason = "helpers of tests may fail a test")]

mod fake;
mod stage;

mod connections;
mod errors;
mod metrics;
mod older_nodes;
mod repeated_frames;
mod starting;
