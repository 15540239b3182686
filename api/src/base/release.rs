//! The identity of the running binary.
//!
//! The binary's own crate passes the commit in at startup, so that a new commit recompiles no other crate.

use rollcall_presence::{PROTOCOL_VERSION, Release};
use std::sync::OnceLock;

static COMMIT: OnceLock<&'static str> = OnceLock::new();

/// Records the commit that the binary was built from. Only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// The version, commit and protocol version of this binary.
#[must_use]
pub fn current() -> Release<'static> {
    Release { version: env!("CARGO_PKG_VERSION"), commit: COMMIT.get().copied(), protocol: PROTOCOL_VERSION }
}
