//! The requests that prepare a user's deletion, and that restore the marks of deletions.

use super::request::{HomeRequest, StoreRead};
use crate::{base::limits::MARKED_USERS_SCAN_MAX, home::partition::HomePartition, wire::error::HomeError};
use rollcall_presence::{Intent, RequestKey, UserId, deletion::DeletionMark, message_codec, ring::UserDigest};
use std::{collections::BTreeMap, sync::Arc};

/// The contacts of a user who is about to be deleted.
#[derive(Debug, Clone)]
pub struct ReadContactsToLeave {
    pub user: UserId,
    /// The deletion's idempotency key. If it was used before, the deletion has no effect, and the reply is empty.
    pub key: Option<RequestKey>,
}
message_codec!(ReadContactsToLeave { user, key });

impl StoreRead for ReadContactsToLeave {
    type Reply = Vec<UserId>;

    fn read(&self, home: &HomePartition, _: bool) -> Result<Vec<UserId>, HomeError> {
        home.group().read(|view| match &self.key {
            Some(key) if !view.is_new_key(&self.user, key, home.clock.unix_ms())? => Ok(Vec::new()),
            _ => Ok(view.contacts(&self.user, usize::MAX)?),
        })?
    }
}

/// Searches a page of the partition's users for those whom a backup's deletion marks concern. Marks that are stored already are ignored.
#[derive(Debug, Clone)]
pub struct FindMarkedUsers {
    pub marks: Vec<(UserDigest, DeletionMark)>,
    pub after: Option<UserId>,
}
message_codec!(FindMarkedUsers { marks, after });

#[derive(Debug, Default)]
pub struct MarkedUsers {
    /// Users who were restored from a backup that is older than their deletion.
    pub outdated: Vec<UserId>,
    /// Users who may be connected with a token that their deletion has revoked.
    pub connected: Vec<(UserId, DeletionMark)>,
    /// Where the search goes on.
    pub next: Option<UserId>,
}
message_codec!(MarkedUsers { outdated, connected, next });

impl StoreRead for FindMarkedUsers {
    type Reply = MarkedUsers;

    fn read(&self, home: &HomePartition, _: bool) -> Result<MarkedUsers, HomeError> {
        home.group().read(|view| {
            let (mut new_marks, mut found) = (BTreeMap::new(), MarkedUsers::default());
            for &(digest, mark) in &self.marks {
                if view.deletion_mark(digest)?.is_none_or(|stored| stored.merged(mark) != stored) {
                    new_marks.insert(digest, mark);
                }
            }
            if new_marks.is_empty() {
                return Ok(found);
            }
            let users = view.users(self.after.as_ref(), MARKED_USERS_SCAN_MAX)?;
            found.next = users.get(MARKED_USERS_SCAN_MAX - 1).cloned();
            for user in users {
                let Some(&mark) = new_marks.get(&UserDigest::of(&user)) else { continue };
                let Some(record) = view.record(&user)? else { continue };
                if record.origin.is_some_and(|origin| origin.was_restored_as_of(mark.deleted_at)) {
                    found.outdated.push(user);
                } else if !record.sessions.is_empty() && mark.issued_before.is_some() {
                    found.connected.push((user, mark));
                }
            }
            Ok(found)
        })?
    }
}

/// Stores deletion marks from a backup, all of this partition.
#[derive(Debug, Clone)]
pub struct RestoreDeletions {
    pub marks: Vec<(UserDigest, DeletionMark)>,
}
message_codec!(RestoreDeletions { marks });

impl HomeRequest for RestoreDeletions {
    type Reply = ();

    async fn serve(self, home: &Arc<HomePartition>) -> Result<(), HomeError> {
        home.confirm_lease().await?;
        let is_stored = home.webhooks.propose_for_partition(Intent::RestoreDeletions(self.marks)).await;
        if is_stored { Ok(()) } else { Err(HomeError::OutcomeUnknown) }
    }
}
