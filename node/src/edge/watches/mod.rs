//! Starts and ends the watches of connections, which are soft state of this node.

pub(crate) mod subscribe;
pub(crate) mod teardown;
