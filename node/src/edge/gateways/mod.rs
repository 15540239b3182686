//! Gateways: their leases, and the streams that they carry.

mod connect;
pub(crate) mod link;
mod streams;
pub(crate) mod table;

pub(crate) use connect::connect;
