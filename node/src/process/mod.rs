//! A node from start to stop: its parts, its files, its keys, and the signals it gets.

pub mod alive;
pub mod assembly;
mod clock_warnings;
pub mod cluster_links;
pub mod commands;
pub mod data_dir;
pub(crate) mod delivery;
pub mod draining;
pub mod empty_config;
mod erasure_warnings;
mod former_peers;
pub mod grace_pauses;
mod guest_expiry;
mod key_sets;
pub mod keys;
pub mod lane;
#[cfg(any(test, fuzzing))]
pub mod lane_fuzzing;
#[cfg(test)]
mod lane_tests;
pub mod last_seen_file;
mod log_escaping;
pub mod logging;
mod peer_warnings;
pub mod playground;
mod pressure_warnings;
mod readmission;
pub mod reload;
mod runtimes;
pub mod serve;
pub mod service;
mod signals;
mod storm_progress;
#[cfg(test)]
mod subscription_tests;
mod upgrade;
pub mod welcome;
