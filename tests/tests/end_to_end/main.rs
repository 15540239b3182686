//! Black-box tests of the `rollcall` binary, over HTTP, WebSocket, pipes and signals. They share one test binary, with a module for each
//! subject, because each test binary links the whole server. `cargo test-extended` runs it.
//!
//! `.cargo/config.toml` runs more tests at once than there are cores, because these tests mostly wait. The contract tests have their own
//! binaries, because their shared nodes keep running until the process exits.

mod admission;
mod audit_log;
mod authentication;
mod backup;
mod backup_pipes;
mod bad_start;
mod bans;
mod bench;
mod bulk_work;
mod capacity;
mod certificates;
#[cfg(feature = "tools")]
mod chaos;
mod cluster;
mod compact;
mod comparison;
mod compat;
mod config_check;
mod conflation;
mod cut_links;
mod damaged_files;
mod explain;
mod gateway_leases;
mod gateways;
mod grace_sessions;
mod group_membership;
mod guests;
mod ignored_claims;
mod import;
mod judged;
mod last_seen;
mod limits;
mod liveness;
mod monitor_scope;
mod paused_connections;
mod planted;
mod planted_rooms;
mod playground;
mod private_files;
mod program;
mod quiet_hours;
mod races;
mod rate_limits;
mod raw_requests;
mod reload_model;
mod reload_slips;
mod reloading;
mod replay;
mod replay_faults;
mod restart;
mod restore_options;
mod restore_retries;
mod retention;
mod room_webhooks;
mod runtime_settings;
mod rust_client;
mod secrets;
mod several_nodes;
mod slow_clients;
mod status_wait;
mod stopping;
mod tls;
mod updates;
mod user_commands;
mod web_pages;
mod webhook_failures;
mod webhook_resets;
mod webhooks;
