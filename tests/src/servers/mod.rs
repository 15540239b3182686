//! Nodes and clusters under test.

pub(crate) mod cluster;
pub(crate) mod cluster_status;
pub(crate) mod endpoints;
pub(crate) mod in_process;
pub(crate) mod node_host;
pub(crate) mod output;
pub(crate) mod ports;
pub(crate) mod program;
pub(crate) mod reaper;
pub(crate) mod server;
mod signals;
pub(crate) mod stage;
