//! The online members of the groups that this node's connections follow, filtered here for each connection.
//!
//! docs/decisions/0026-rosters.md explains why that is safe. Locks are taken in this order: directory, roster, outbox.

pub(crate) mod directory;
pub(crate) mod listing;
mod member;
pub(crate) mod roster;
#[cfg(test)]
mod tests;
