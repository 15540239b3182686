//! Tests of cluster nodes without the web API. They are modules of one binary, because every binary links the whole crate.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

#[allow(unreachable_pub, reason = "its items are public for brevity")]
mod bench;

mod catching_up;
mod compaction;
mod damage;
mod disk_failure;
mod duplicates;
mod erasing;
mod failing_over;
mod forming;
mod joining;
mod leaving;
mod migration;
mod move_reports;
mod over_sockets;
mod power_cut;
mod proposing;
mod putting_time_right;
mod recovering;
mod restart;
mod scrub;
mod slow_nodes;
mod snapshots;
mod thin_links;
mod torn_rounds;
mod volume;
mod zones;
