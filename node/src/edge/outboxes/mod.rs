//! What each connection still has to be sent, and the watched users that it is read from.
//!
//! An outbox has a slot for each subject that it watches, and a subject lists its watchers. Nothing here sends a request.
//! Locks are always taken in this order: shard of subjects, watchers of a subject, outbox, view of a subject.

pub(crate) mod contact_changes;
pub(crate) mod group_lease;
mod held_view;
pub(crate) mod outbox;
#[cfg(test)]
pub(crate) mod outbox_tests;
mod own_status;
mod own_user;
pub(crate) mod partition_status;
pub(crate) mod slot;
pub(crate) mod slot_state;
pub(crate) mod slot_table;
mod stale_flag;
pub(crate) mod subject;
#[cfg(test)]
mod subject_tests;
pub(crate) mod subjects;
pub(crate) mod viewer_lists;
mod watchers;
