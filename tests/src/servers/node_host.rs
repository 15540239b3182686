//! The host of a node: its addresses, its data directory, and the environment of its process.

use super::ports::free_address;
use std::path::PathBuf;

/// A part of every key.
const KEY: &str = "0123456789abcdef";

/// The host of one node. It stays the same across restarts.
#[derive(Debug, Clone)]
pub struct NodeHost {
    /// The `host:port` for clients.
    pub http: String,
    /// The `host:port` for other nodes.
    pub peer: String,
    /// The command that starts the program, if it is not started directly. It must replace itself with the program, as `nsenter` does.
    pub within: Vec<String>,
    /// The data directory, if it is not beside the node's other files.
    pub data: Option<PathBuf>,
    /// Environment variables with their full names.
    pub env: Vec<(String, String)>,
}

impl NodeHost {
    /// Two free ports on this machine.
    #[must_use]
    pub fn here() -> Self {
        let (http, peer) = (free_address(), free_address());
        Self { http, peer, within: Vec::new(), data: None, env: Vec::new() }
    }
}

/// A key with 64 characters.
pub(crate) fn secret(number: usize) -> String {
    KEY.repeat(4).chars().cycle().skip(number).take(64).collect()
}
