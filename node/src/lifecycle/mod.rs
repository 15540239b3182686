//! A node from start to stop: its parts, its files, its keys, and the signals it gets.

pub mod alive;
pub mod assembly;
mod auth_warnings;
pub(crate) mod certificate_validity;
pub(crate) mod certificates;
pub mod cluster_key;
pub mod data_dir;
pub mod draining;
mod grace_pauses;
pub mod key_file;
pub mod last_seen_file;
mod log_escaping;
pub mod logging;
mod memory_limit;
pub mod open_files;
mod pressure_warnings;
pub mod reload;
mod restart_required;
pub(crate) mod secret_files;
pub mod serve;
pub(crate) mod signals;
mod upgrade;
pub mod welcome;
