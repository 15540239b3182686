//! What each connection still has to be sent, and the watched users that it is read from.
//!
//! An outbox has a slot for each subject that it watches, and a subject lists its watchers. Nothing here sends a request.

pub(crate) mod contact_changes;
pub(crate) mod group_member;
pub(crate) mod group_watches;
mod groups;
pub(crate) mod latest;
#[cfg(test)]
mod latest_tests;
pub(crate) mod outbox;
#[cfg(test)]
pub(crate) mod outbox_tests;
mod own_status;
mod own_user;
pub(crate) mod slot;
pub(crate) mod slot_table;
mod stale_flag;
pub(crate) mod subject;
mod watchers;
