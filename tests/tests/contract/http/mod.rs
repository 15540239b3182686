//! The rules that all requests share.

mod authentication;
mod cluster_endpoints;
pub(crate) mod errors;
mod idempotency;
mod idempotent_writes;
mod pages;
mod requests;
mod sizes;

use super::{NODES, usual};
