//! Gateways and their streams.

mod failures;
mod leases;
