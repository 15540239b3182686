//! Tests of the program from outside, over HTTP, WebSocket, pipes and signals. They share one binary, with a module for each subject, since
//! each binary links the whole program.
//!
//! `.cargo/config.toml` lets more tests run at once than there are cores, because these mostly wait. The tests of the contract have binaries
//! of their own: the nodes that they share idle for as long as their process lives.

mod admission;
mod authentication;
mod backup;
mod bad_start;
mod bench;
mod certificates;
mod chaos;
mod cluster;
mod comparison;
mod compat;
mod config_check;
mod conflation;
mod contract_page;
mod cut_links;
mod ignored_claims;
mod judged;
mod last_seen;
mod limits;
mod liveness;
mod paused_connections;
mod private_files;
mod program;
mod races;
mod rate_limits;
mod raw_requests;
mod reloading;
mod replay;
mod replay_faults;
mod restart;
mod rust_client;
mod secrets;
mod several_nodes;
mod slow_clients;
mod stopping;
mod structure;
mod tls;
mod updates;
mod web_pages;
mod webhook_failures;
mod webhook_resets;
mod webhooks;
