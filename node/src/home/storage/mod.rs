//! Maintenance of the stored rows: expiry, limits on growth, and backups.

pub mod backup_sections;
pub mod expiry;
pub(crate) mod growth;
pub mod guests;
