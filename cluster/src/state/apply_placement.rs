//! Applies placement commands to the placement, which is a row in the placement group's state.
//!
//! `presence::apply_placement` decides what a command does. Every replica stores the same row, and a rejected command writes nothing.

use super::{
    event_rows::{event_summary, store_events},
    partition_state::State,
    read_error::ReadError,
    rows::Rows,
};
use crate::storage::key;
use rollcall_presence::{
    Applied, EventSummary, Placement, PlacementCommand, PlacementRejection, TimedEntry, apply_placement, apply_timed,
};
use std::sync::Arc;

/// What an entry of the placement group did.
pub(crate) struct PlacementOutcome {
    /// The result for its proposer.
    pub result: Result<Applied, PlacementRejection>,
    /// The new placement, if it changed.
    pub placement: Option<Arc<Placement>>,
    /// The new summary of the events, if it changed.
    pub summary: Option<EventSummary>,
}

/// Applies a command without a time, which records no event.
///
/// # Errors
/// When the placement cannot be read. The state must not be used anymore then.
pub(crate) fn apply_placement_command(
    state: &mut State,
    command: &PlacementCommand,
) -> Result<PlacementOutcome, ReadError> {
    change_placement(&mut state.rows, |placement| apply_placement(placement, command))
}

/// Applies an entry with a time, and stores the events that it causes.
///
/// # Errors
/// When a row cannot be read. The state must not be used anymore then.
pub(crate) fn apply_timed_entry(state: &mut State, entry: &TimedEntry) -> Result<PlacementOutcome, ReadError> {
    let mut summary = event_summary(&state.rows)?;
    let (revision, mut events) = (summary.revision, Vec::new());
    let outcome = change_placement(&mut state.rows, |placement| {
        let applied;
        (applied, events) = apply_timed(placement, &mut summary, entry)?;
        Ok(applied)
    })?;
    if summary.revision == revision {
        return Ok(outcome);
    }
    store_events(&mut state.rows, &summary, &events)?;
    Ok(PlacementOutcome { summary: Some(summary), ..outcome })
}

fn change_placement(
    rows: &mut Rows,
    change: impl FnOnce(&mut Placement) -> Result<Applied, PlacementRejection>,
) -> Result<PlacementOutcome, ReadError> {
    let key = key::placement();
    let (before, pieces) = rows.load_long::<Placement>(&key)?;
    let mut placement = before.unwrap_or_default();
    let result = change(&mut placement);
    if result != Ok(Applied::Changed) {
        return Ok(PlacementOutcome { result, placement: None, summary: None });
    }
    rows.store_long(&key, &pieces, Some(&placement));
    Ok(PlacementOutcome { result, placement: Some(Arc::new(placement)), summary: None })
}

/// The current placement.
///
/// # Errors
/// When it cannot be read.
pub(crate) fn placement(rows: &Rows) -> Result<Placement, ReadError> {
    Ok(rows.get_long(&key::placement())?.unwrap_or_default())
}
