//! The settings of a node's links.

use rollcall_presence::NodeName;
use std::{fmt, io, net::SocketAddr, sync::Arc};
use thiserror::Error;

/// Returns the address to dial for a peer with this name and address. Tests put proxies in between.
pub type Dial = Arc<dyn Fn(&NodeName, &str) -> String + Send + Sync>;

/// Certificates in PEM form.
#[derive(Clone)]
pub struct TlsPem {
    /// This node's full certificate chain. It must name the host of the node's address.
    pub certificate: Vec<u8>,
    pub private_key: Vec<u8>,
    /// The certificates of the CAs that sign the nodes' certificates.
    pub ca_certificates: Vec<u8>,
}

impl fmt::Debug for TlsPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsPem")
    }
}

/// The settings of a node's links.
#[derive(Clone)]
pub struct PeersOptions {
    /// The address on which this node listens for peers. With port 0 the system chooses a free port.
    pub listen: SocketAddr,
    /// The cluster keys, at least one. A node that has one of them may be a member.
    pub keys: Vec<Vec<u8>>,
    /// Certificates that peers must have besides a cluster key. The links are encrypted without them too.
    pub tls: Option<TlsPem>,
    /// Where to dial a peer. By default that is its address.
    pub dial: Option<Dial>,
}

impl PeersOptions {
    /// Settings for links that only these keys authenticate.
    #[must_use]
    pub fn new(listen: SocketAddr, keys: Vec<Vec<u8>>) -> Self {
        Self { listen, keys, tls: None, dial: None }
    }
}

/// Why the links could not start. Nothing was started.
#[derive(Debug, Error)]
pub enum PeersError {
    /// The address is in use, or does not belong to this machine.
    #[error("cannot listen for peers on {address}: {source}")]
    Listen { address: SocketAddr, source: io::Error },
    /// The certificates do not match.
    #[error("invalid peer TLS certificates: {0}")]
    Certificates(String),
}
