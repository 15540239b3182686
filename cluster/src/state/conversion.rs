//! Packs the users that no command changes, a few with each [`ConvertRows`](rollcall_presence::Intent::ConvertRows).
//!
//! The progress is a row of the partition, so every replica converts the same users, and a new home continues where the last one stopped.

use super::{packed_user::pack, partition_state::State, read_error::ReadError, rows::Rows};
use crate::{base::limits::CONVERSION_SCAN_USERS, storage::key};
use bincode::{Decode, Encode};
use rollcall_presence::UserId;

/// How far a partition is converted. Without this row, the conversion has not begun. The order of the variants is on disk.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub(super) enum Conversion {
    /// The users up to this one are packed, in byte order.
    UpTo(UserId),
    /// All users are packed.
    Done,
}

/// Whether all users are packed. `false` if that cannot be read: the next step of the conversion then reports the error.
pub(super) fn is_done(rows: &Rows) -> bool {
    matches!(rows.get(&key::conversion()), Ok(Some(Conversion::Done)))
}

/// Whether the conversion has begun. A home may still propose with an older protocol version then, and must not leave unpacked users behind.
pub(super) fn has_begun(rows: &Rows) -> Result<bool, ReadError> {
    Ok(rows.get::<Conversion>(&key::conversion())?.is_some())
}

/// Records that all users are packed.
pub(super) fn finish(state: &mut State) -> Result<(), ReadError> {
    state.is_converted = true;
    state.rows.set(&key::conversion(), &Conversion::Done)
}

/// Packs the next users, until `budget` rows were replaced. A user who is packed already counts as one row.
pub(super) fn step(state: &mut State, mut budget: usize) -> Result<(), ReadError> {
    let mut last = match state.rows.get(&key::conversion())? {
        Some(Conversion::Done) => return Ok(()),
        Some(Conversion::UpTo(user)) => Some(user),
        None => None,
    };
    loop {
        let users = state.rows.users(last.as_ref(), CONVERSION_SCAN_USERS)?;
        if users.is_empty() {
            return finish(state);
        }
        for (user, stored) in users {
            let replaced = match (stored.record, stored.tail) {
                (Some(record), None) => pack(&mut state.rows, &user, &stored.pieces, &record)?,
                _ => 1,
            };
            budget = budget.saturating_sub(replaced);
            if budget == 0 {
                return state.rows.set(&key::conversion(), &Conversion::UpTo(user));
            }
            last = Some(user);
        }
    }
}
