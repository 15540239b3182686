//! A Rollcall node: the actors of its users, its connections, the messages between nodes, the presence service made of them, and the
//! commands that need these parts.

pub mod admin;
mod backups;
pub mod clock;
mod cluster_settings;
pub mod commands;
mod disk_space;
pub mod grace_clock;
pub mod home;
mod home_sync;
mod http_client;
pub mod injected_bugs;
mod key_sets;
pub mod lane;
pub mod lifecycle;
pub mod limits;
pub mod messages;
mod node;
mod node_details;
pub mod peers;
mod recent_stats;
mod replica_lag;
mod report;
mod routing;
pub mod service;
mod stats_history;
mod stats_sources;
pub mod status;
mod subscriptions;
mod token;
pub mod trust_store;
pub mod webhooks;
