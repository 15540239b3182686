//! Gives users new presence versions after replicas were lost.
//!
//! The lost replicas may have published higher versions than the remaining data has. Clients ignore versions that are lower than the one
//! they have. So every presence needs a version above all that were published. Nodes may also know lists that were lost, so the
//! revision of the lists changes too.

use super::partition_state::State;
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
    let users = state.rows.users(after, limit)?;
    let last = users.last().filter(|_| users.len() == limit).map(|(user, _)| user.clone());
    for (user, stored) in users {
        if let Some(record) = stored.record {
            let (mut record, revision) = (UserRecord::clone(&record), state.ledger.revision);
            if record.shown.version > 0 {
                (record.shown.version, record.revisions.presence) = (revision, revision);
            }
            record.revisions.lists = revision;
            state.rows.store_record(&user, &stored.pieces, &record, stored.tail.as_ref());
        }
    }
    Ok(last)
}
