//! Tokens, scopes, bans, TLS and secrets.

mod audit_log;
mod authentication;
mod bans;
pub(crate) mod certificates;
mod deletions;
mod ignored_claims;
mod monitor_scope;
mod pictures;
mod private_files;
mod secrets;
mod tls;
