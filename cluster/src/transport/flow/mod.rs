//! Flow control for the data that is sent to peers, so that it never builds a long queue in front of heartbeats.

pub(crate) mod budget;
pub(crate) mod window;
