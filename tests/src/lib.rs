//! Black-box tests of the `rollcall` binary. They check what its users see against the API contract in `docs/reference/`.
//!
//! This library starts and stops real nodes, sends HTTP and WebSocket requests, and waits for conditions with deadlines. Each node is a
//! process of its own, except in tests that cut links. No process and no directory outlives a test run. The tests are in `tests/`, with a
//! file for each subject.
#![allow(clippy::expect_used, reason = "all of this crate is test code: a failed expectation is a failed test")]

mod audience;
#[cfg(feature = "tools")]
pub mod chaos;
mod client;
mod cluster;
mod cluster_status;
mod events;
pub mod history;
mod in_process;
pub mod invariants;
mod judge;
mod kills;
mod load;
mod operations;
mod output;
mod place;
mod ports;
mod processor_time;
mod program;
mod quiet_hours;
mod raw;
mod reaper;
mod receiver;
mod roll;
pub mod room_events;
mod room_judge;
mod roster_checker;
mod server;
mod signals;
mod slow_way;
mod socket;
mod stage;
pub mod stored;
mod token;
mod upgrade;
mod wait;

pub use audience::{ChangeRound, ReaderGroup, resident_kib};
pub use client::{Client, Reply, befriend};
pub use cluster::{ClusterPlan, FORMING_MAX, ProcessCluster};
pub use cluster_status::StatusAnswer;
pub use events::{Events, ServerEvent};
pub use in_process::{HttpCluster, TestPlan};
pub use kills::killed_nodes;
pub use load::{Load, LoadPlan, LoadResult};
pub use operations::{Operation, operations};
pub use output::Output;
pub use place::Place;
pub use ports::free_address;
pub use processor_time::processor_time;
pub use program::{Piped, program, use_program};
pub use quiet_hours::{MINUTE_MS, daily_schedule, this_minute};
pub use raw::exchange;
pub use reaper::Reaper;
pub use receiver::{PostedRequest, Receiver};
pub use roll::Roll;
pub use rollcall_testkit::proxy::{Cut, Links, Shape};
pub use room_judge::HeldRoom;
pub use roster_checker::HeldRoster;
pub use server::{FailedStart, Launch, Server};
pub use slow_way::{Speed, slow_way};
pub use socket::{Delivered, Ended, RefusedHandshake, Socket};
pub use stage::{Stage, StagePlan};
pub use token::{Claims, now_ms, now_s};
pub use wait::{DEADLINE, eventually, eventually_within};
