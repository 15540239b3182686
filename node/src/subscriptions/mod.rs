//! What each connection of this node watches, and what it still has to be sent.
//!
//! Watches are soft state of this node. The homes decide which viewers may see a user; this node only stores their decisions, and
//! compares the groups that they report.

pub(crate) mod admission;
pub(crate) mod announcements;
pub(crate) mod contact_changes;
pub(crate) mod gate;
pub(crate) mod groups;
pub(crate) mod home_updates;
pub(crate) mod latest;
pub(crate) mod outbox;
mod own_status;
pub(crate) mod own_user;
pub(crate) mod registry;
mod retry_schedule;
pub(crate) mod rooms;
pub(crate) mod slot;
pub(crate) mod subject;
pub(crate) mod teardown;
pub(crate) mod tracked_users;

#[cfg(test)]
mod latest_tests;
#[cfg(test)]
mod outbox_tests;
