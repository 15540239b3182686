//! Connects gateways, keeps their leases, and opens their streams.

mod connect;
mod grant;
mod keeper;
mod streams;

pub(crate) use connect::connect;
