//! Several nodes in one process, in all combinations: connections and homes on different nodes, links that fail, and homes that move.
#![allow(clippy::unwrap_used, reason = "tests may panic")]
#![allow(unreachable_pub, reason = "modules of one test")]

mod client;
mod clustered;
mod ending;
mod failing;
mod forwarding;
mod net;
mod operating;
#[path = "../../../cluster/tests/bench/plug.rs"]
mod plug;
mod real;
mod room_grace;
mod rooms;
mod settings;
mod stage;
#[path = "../../../cluster/tests/bench/switchboard.rs"]
mod switchboard;
mod users_by_status;
mod watching;
