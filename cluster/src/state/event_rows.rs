//! Stores the cluster's events in the state of the placement group: one row for each event, and one value for their summary.
//!
//! They are separate from the placement's row, so the cost of a placement change does not depend on the number of events.

use super::{read_error::ReadError, rows::Rows};
use crate::storage::key;
use rollcall_presence::{ClusterEvent, EventSummary, limits::EVENTS_MAX};

/// The summary of the events.
///
/// # Errors
/// When it cannot be read.
pub(crate) fn event_summary(rows: &Rows) -> Result<EventSummary, ReadError> {
    Ok(rows.get_long(&key::event_summary())?.unwrap_or_default())
}

/// Up to `limit` events, newest first.
///
/// # Errors
/// When they cannot be read.
pub(crate) fn newest_events(rows: &Rows, limit: usize) -> Result<Vec<ClusterEvent>, ReadError> {
    let prefix = key::event_rows();
    let end = key::after(&prefix);
    rows.scan_back(&prefix, &end).take(limit).map(|row| rows.decode(&row?.1)).collect()
}

/// Stores `summary` and the new `events`, and removes the events that exceed [`EVENTS_MAX`].
pub(super) fn store_events(rows: &mut Rows, summary: &EventSummary, events: &[ClusterEvent]) -> Result<(), ReadError> {
    for event in events {
        rows.set_new(&key::event(event.id), event);
        if event.id > EVENTS_MAX {
            rows.remove(&key::event(event.id - EVENTS_MAX))?;
        }
    }
    rows.set_long(&key::event_summary(), Some(summary))
}
