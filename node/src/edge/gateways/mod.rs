//! Gateways: their leases, and the streams that they carry.

mod connect;
mod grant;
mod keeper;
mod streams;

pub(crate) use connect::connect;
