//! Gateways: their leases, and the streams that they carry.

mod connect;
mod fence;
mod grant;
mod keeper;
pub(crate) mod link;
pub(crate) mod majority;
mod partitions;
mod streams;
pub(crate) mod table;

pub(crate) use connect::connect;
