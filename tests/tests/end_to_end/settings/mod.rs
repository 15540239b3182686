//! Configuration checks and reloads.

mod config_check;
mod differing_settings;
mod empty_file;
mod key_reloads;
mod omitted_settings;
pub(crate) mod reload_mistakes;
mod reload_model;
mod runtime_settings;
