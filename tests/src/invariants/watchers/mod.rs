//! What watchers receive.

pub(crate) mod convergence;
pub(crate) mod gapless_snapshots;
pub(crate) mod lasting_revocation;
pub(crate) mod monotonic_versions;
