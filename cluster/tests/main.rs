//! Tests of cluster nodes without the web API. They are modules of one binary, because every binary links the whole crate.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

#[allow(unreachable_pub, reason = "its items are public for brevity")]
mod support;

mod catch_up;
mod failover;
mod membership;
mod over_sockets;
mod proposals;
mod slow_nodes;
mod snapshots;
mod storage;
mod thin_links;
mod time_correction;
mod volume;
