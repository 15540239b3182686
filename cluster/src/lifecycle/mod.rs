//! Assembles the layers into a running node: its options, its startup, and the handle that other crates use.

pub(crate) mod cluster;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
#[cfg(test)]
pub(crate) mod groups_tests;
pub(crate) mod options;
pub(crate) mod peer_handler;
pub(crate) mod startup;
