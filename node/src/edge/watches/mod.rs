//! Starts and ends the watches of connections.
//!
//! Watches are soft state of this node. The homes decide which viewers may see a user; this node only stores their decisions.

pub(crate) mod subscribe;
pub(crate) mod teardown;
