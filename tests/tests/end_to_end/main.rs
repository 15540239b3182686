//! Black-box tests of the `rollcall` binary, over HTTP, WebSocket, pipes and signals. They share one test binary, with a module for each
//! feature, because each test binary links the whole server. `cargo test-extended` runs it.
//!
//! `.cargo/config.toml` runs more tests at once than there are cores, because these tests mostly wait. The contract tests have their own
//! binaries, because their shared nodes keep running until the process exits.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

mod backups;
mod capacity;
mod commands;
mod compat;
mod connections;
mod cut_links;
mod gateways;
mod groups;
mod invariants;
mod membership;
mod monitoring;
mod pages;
mod presence;
mod rooms;
mod security;
mod settings;
mod storage;
mod webhooks;
