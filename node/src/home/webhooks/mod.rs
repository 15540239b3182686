//! What a partition knows about each webhook.

mod store;
pub(crate) mod table;
