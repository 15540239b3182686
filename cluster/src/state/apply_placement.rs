//! Applies placement commands to the placement, which is a row in the placement group's state.
//!
//! `presence::apply_placement` decides what a command does. Every replica stores the same row, and a rejected command writes nothing.

use super::{partition_state::State, read_error::ReadError, rows::Rows};
use crate::store::key;
use rollcall_presence::{Applied, Placement, PlacementCommand, PlacementRejection, apply_placement};
use std::sync::Arc;

/// The result of a placement command, and the new placement if it changed.
pub(crate) type PlacementOutcome = (Result<Applied, PlacementRejection>, Option<Arc<Placement>>);

/// Applies `command`.
///
/// # Errors
/// When the placement cannot be read. The state must not be used anymore then.
pub(crate) fn apply_placement_command(
    state: &mut State,
    command: &PlacementCommand,
) -> Result<PlacementOutcome, ReadError> {
    let key = key::placement();
    let (before, pieces) = state.rows.load_long::<Placement>(&key)?;
    let mut placement = before.unwrap_or_default();
    let done = apply_placement(&mut placement, command);
    if done != Ok(Applied::Changed) {
        return Ok((done, None));
    }
    state.rows.store_long(&key, &pieces, Some(&placement));
    Ok((done, Some(Arc::new(placement))))
}

/// The current placement.
///
/// # Errors
/// When it cannot be read.
pub(crate) fn placement(rows: &Rows) -> Result<Placement, ReadError> {
    Ok(rows.get_long(&key::placement())?.unwrap_or_default())
}
