//! Black-box tests of the `rollcall` binary. They check what its users see against the API contract in `docs/reference/`.
//!
//! This library starts and stops real nodes, sends HTTP and WebSocket requests, and waits for conditions with deadlines. Each node is a
//! process of its own, except in tests that cut links. No process and no directory outlives a test run. The tests are in `tests/`, with a
//! folder for each feature.
#![allow(clippy::expect_used, reason = "all of this crate is test code: a failed expectation is a failed test")]

mod clients;
mod cpu_time;
mod fast_readers;
mod frames;
pub mod history;
pub mod invariants;
mod kills;
mod load;
mod operations;
mod quiet_hours;
pub mod room_events;
mod servers;
pub mod stored;
mod wait;

pub use clients::{
    client::{Client, Reply, befriend},
    events::{Events, ServerEvent},
    poller::Poller,
    raw::exchange,
    receiver::{PostedRequest, Receiver},
    requests::{idle, request},
    socket::{Delivered, Ended, RefusedHandshake, Socket},
    throttled_proxy::{Speed, throttled_proxy},
    token::{Claims, now_ms, now_s},
};
pub use cpu_time::cpu_time;
pub use fast_readers::{ChangeRound, ReaderGroup, anonymous_kib, resident_kib};
pub use frames::{room_checker::HeldRoom, roster_checker::HeldRoster};
pub use kills::killed_nodes;
pub use load::{Load, LoadPlan, LoadResult};
pub use operations::{Operation, operations};
pub use quiet_hours::{MINUTE_MS, daily_schedule, this_minute};
pub use rollcall_testkit::proxy::{Cut, Links, Shape};
pub use servers::{
    cluster::{ClusterPlan, FORMING_MAX, PARTITIONS, ProcessCluster},
    cluster_status::StatusAnswer,
    endpoints::Endpoints,
    in_process::{HttpCluster, TestPlan},
    node_host::NodeHost,
    output::Output,
    ports::free_address,
    program::{Piped, program, program_beside_tool, use_program},
    reaper::Reaper,
    server::{FailedStart, Launch, Server},
    stage::{Stage, StagePlan},
};
pub use wait::{DEADLINE, eventually, eventually_within, looked_for, poll};
