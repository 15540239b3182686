//! Bans a user, and revokes tokens.

use super::{Relations, Transaction};
use crate::{
    command::EndCause,
    history::Cause,
    outcome::{ChangedRow, CommandReply, Rejection},
    restrictions::RestrictionChange,
};

impl<R: Relations> Transaction<'_, R> {
    pub(super) fn restrict(&mut self, change: RestrictionChange) -> Result<CommandReply, Rejection> {
        let stored = self.relations.restrictions();
        let restrictions = stored.after(change, self.now);
        let disconnects = match change {
            RestrictionChange::Ban(_) | RestrictionChange::Revoke { .. } => true,
            RestrictionChange::Unban => false,
            RestrictionChange::Restore(_) => restrictions != stored.pruned(self.now),
        };
        while disconnects && let Some(id) = self.record.sessions.first().map(|session| session.id.clone()) {
            self.end(&id, None, EndCause::Closed, Some(Cause::Revoked), self.now)?;
        }
        if disconnects || restrictions != stored {
            self.rows.push(ChangedRow::Restrictions { restrictions, disconnects });
        }
        Ok(CommandReply::Restrictions(restrictions))
    }

    /// Drops what has expired.
    pub(super) fn prune_restrictions(&mut self) {
        let stored = self.relations.restrictions();
        let restrictions = stored.pruned(self.now);
        if restrictions != stored {
            self.rows.push(ChangedRow::Restrictions { restrictions, disconnects: false });
        }
    }
}
