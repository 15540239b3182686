//! What connections see through groups: rosters, and watches that only a shared group permits.
//!
//! Both are filtered here, from the states that the member feed delivers. docs/decisions/0026-rosters.md explains why
//! that is safe. Locks are taken in this order: directory, roster, outbox.

pub(crate) mod cursor_checks;
pub(crate) mod directory;
mod feed;
pub(crate) mod following;
pub(crate) mod polling;
mod roster;
#[cfg(test)]
mod tests;
mod tracked;
