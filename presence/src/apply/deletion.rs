//! Stores what outlasts a user's deletion: the deletion mark, a ban, and the group mark.

use super::{Relations, Transaction};
use crate::{
    deletion::{Deletion, DeletionMark},
    outcome::{ChangedRow, CommandReply},
    protocol::PROTOCOL_WITH_DELETION_MARKS,
    restrictions::{FOREVER, RestrictionChange, Restrictions},
};

impl<R: Relations> Transaction<'_, R> {
    /// The caller removes all rows of the user, so this stores again those that stay.
    pub(super) fn delete(&mut self, deletion: Deletion) -> CommandReply {
        let (stored, revokes) = (self.relations.restrictions(), deletion == Deletion::RevokingTokens);
        let mut restrictions =
            if revokes { stored.after(RestrictionChange::REVOKE_FOR_GOOD, self.now) } else { stored.pruned(self.now) };
        if deletion != Deletion::OfGuest && self.relations.protocol_version() >= PROTOCOL_WITH_DELETION_MARKS {
            // A permanent revocation would keep the id forever, so it moves into the mark.
            let permanent = restrictions.revocation.take_if(|revocation| revocation.until == FOREVER);
            let earlier = self.relations.deletion().and_then(|mark| mark.restrictions().pruned(self.now).revocation);
            let issued_before = permanent.into_iter().chain(earlier).map(|revocation| revocation.issued_before).max();
            self.rows.push(ChangedRow::Deletion(DeletionMark { deleted_at: self.now, issued_before }));
        }
        if revokes || stored != Restrictions::default() {
            self.rows.push(ChangedRow::Restrictions { restrictions, disconnects: revokes });
        }
        self.drop_edits(true);
        self.delete_groups()
    }
}
