//! What a partition knows about each webhook.

pub(crate) mod store;
pub(crate) mod table;
