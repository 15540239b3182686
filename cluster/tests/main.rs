//! Tests of cluster nodes without the web API. They are modules of one binary, because every binary links the whole crate.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

#[allow(unreachable_pub, reason = "its items are public for brevity")]
mod support;

mod catching_up;
mod failing_over;
mod membership;
mod over_sockets;
mod proposing;
mod slow_nodes;
mod snapshots;
mod storage;
mod thin_links;
mod time_correction;
mod volume;
