//! Backups and restores.

mod lost_site;
mod merging;
mod partition_count;
mod pipes;
mod restore_options;
mod restore_retries;
pub(crate) mod round_trip;
mod unawaited_restore;
