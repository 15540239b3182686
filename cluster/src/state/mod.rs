//! The state of a partition: its rows in memory and on disk, and how entries are applied.

pub(crate) mod apply_placement;
mod conversion;
pub(crate) mod event_rows;
pub(crate) mod expired;
pub(crate) mod format;
mod history;
mod list_editor;
mod lists;
mod loading;
mod occupancy;
mod old_rows;
mod packed_user;
pub(crate) mod partition_state;
pub(crate) mod pieces;
mod read_ahead;
pub(crate) mod read_error;
pub(crate) mod republish;
pub(crate) mod resident;
mod restrictions;
pub(crate) mod rows;
pub(crate) mod shared_state;
pub(crate) mod step;
mod stored_record;
pub(crate) mod stream;
pub(crate) mod subject;
pub(crate) mod term_history;
#[cfg(test)]
pub(crate) mod tests;
mod user_groups;
mod user_rows;
pub(crate) mod user_scans;
pub(crate) mod view;
mod webhooks;
