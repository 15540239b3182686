//! Gives users new presence versions after replicas were lost.
//!
//! The lost replicas may have published higher versions than the remaining data has. Clients ignore versions that are lower than the one
//! they have. So every presence needs a version above all that were published.

use super::{shared_state::State, view::parse_user_id};
use crate::store::key::{self, UserRowKind};
use rollcall_presence::{UserId, UserRecord};
use std::io;

/// Gives a new version to up to `limit` users after `after`, in byte order. The partition's revision rises to `revision`, which becomes
/// that version. Returns the last user that was scanned, or `None` when there are no more.
///
/// # Errors
/// When rows cannot be read. The state must not be used anymore then.
pub(crate) fn republish(
    state: &mut State,
    revision: u64,
    after: Option<&UserId>,
    limit: usize,
) -> io::Result<Option<UserId>> {
    state.ledger.revision = state.ledger.revision.max(revision);
    let end = key::after(&key::users());
    let mut last = after.cloned();
    for _ in 0..limit {
        let from = last.as_ref().map_or_else(key::users, |user| key::after(&key::user(user)));
        let Some(row) = state.rows.scan(&from, &end).next().transpose()? else { return Ok(None) };
        let user = parse_user_id(key::user_of(&row.0).unwrap_or_default())?;
        let record_key = key::user_row(&user, UserRowKind::Record);
        let (record, pieces) = state.rows.load_long::<UserRecord>(&record_key)?;
        if let Some(mut record) = record.filter(|record| record.shown.version > 0) {
            record.shown.version = state.ledger.revision;
            state.rows.store_record(&user, &pieces, Some(record));
        }
        last = Some(user);
    }
    Ok(last)
}
