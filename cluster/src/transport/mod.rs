//! The links between nodes, used by the groups and by the layer above, and the interfaces of both sides.
//!
//! A link has separate lanes for Raft, for presence traffic and for snapshots, each on its own TLS connection. Delivery is not guaranteed
//! beyond what [`interface::LinkError`] says. Messages on the presence lane arrive in order and without a gap until the link is lost, and both
//! sides learn of that loss.

mod accept;
mod connection;
mod dial;
mod failure_log;
pub(crate) mod flow;
pub(crate) mod frame;
pub(crate) mod handshake;
pub(crate) mod interface;
mod keys;
mod limits;
pub(crate) mod link_context;
mod liveness;
pub(crate) mod local_addresses;
mod options;
mod outbox;
mod pairing;
pub(crate) mod peers;
mod requests;
mod server;
mod snapshots;
mod socket;
#[cfg(test)]
pub(crate) mod tests;
mod tls;
pub(crate) mod wire;

pub use local_addresses::is_local_only;
pub use options::{Dial, PeersError, PeersOptions, TlsPem};
pub use peers::Peers;
