//! Protects and restores data: backups, the scrub, offline compaction, and the ways back from a lost quorum.

pub mod backup;
pub mod compact;
pub mod readmit;
pub mod recover;
pub mod repair;
pub(crate) mod scrub;
