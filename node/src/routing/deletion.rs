//! Deletes a user, which takes writes at the homes of the user's contacts too, and restores the deletions of a backup.

use super::homes::Homes;
use crate::{
    base::limits::{RESTORE_CONCURRENCY, SEARCHED_MARKS_MAX},
    requests::{
        deletions::{FindMarkedUsers, ReadContactsToLeave, RestoreDeletions},
        writes::Write,
    },
    wire::error::HomeError,
};
use futures::{TryStreamExt as _, stream};
use rollcall_presence::{
    CommandReply, Intent, PartitionId, RequestKey, UnixMs, UserId, deletion::DeletionMark, limits::RESTORED_MARKS_MAX,
    restrictions::RestrictionChange, ring::UserDigest,
};
use std::collections::BTreeMap;

type Mark = (UserDigest, DeletionMark);

impl Homes {
    /// Executes `DeleteUser` or `DeleteAndRevoke`. The user's own list goes last, so that a repetition after a failure finds the contacts.
    pub(crate) async fn delete_user(
        &self,
        user: &UserId,
        intent: Intent,
        key: Option<RequestKey>,
    ) -> Result<CommandReply, HomeError> {
        let read_contacts = || self.request(user, ReadContactsToLeave { user: user.clone(), key: key.clone() });
        let mut contacts = read_contacts().await?;
        if !contacts.is_empty() && intent == Intent::DeleteAndRevoke {
            let intent = Intent::Restrict(RestrictionChange::REVOKE_FOR_GOOD);
            self.request(user, Write { user: user.clone(), intent, key: None }).await?;
            contacts = read_contacts().await?;
        }
        self.remove_deleted_contact(user, contacts, None).await?;
        self.request(user, Write { user: user.clone(), intent, key }).await
    }

    /// Removes the user `deleted` from the contacts of each of `others`. A restore passes the time of its backup.
    pub(crate) async fn remove_deleted_contact(
        &self,
        deleted: &UserId,
        others: Vec<UserId>,
        backed_up_at: Option<UnixMs>,
    ) -> Result<(), HomeError> {
        let remove = |user: UserId| async move {
            let intent = Intent::RemoveDeletedContact { contact: deleted.clone(), backed_up_at };
            self.request(&user, Write { user: user.clone(), intent, key: None }).await.map(drop)
        };
        stream::iter(others.into_iter().map(Ok)).try_for_each_concurrent(RESTORE_CONCURRENCY, remove).await
    }

    /// Stores the deletion marks of a backup, and applies them to the users that this cluster has.
    pub(crate) async fn restore_deletions(&self, marks: Vec<Mark>) -> Result<(), HomeError> {
        let (partitions, mut by_partition) = (self.partitions().len() as u16, BTreeMap::<_, Vec<_>>::new());
        for (user, mark) in marks {
            by_partition.entry(user.partition(partitions)).or_default().push((user, mark));
        }
        let restore = |(id, marks): (PartitionId, Vec<Mark>)| async move {
            // Stored marks are not searched for again, so they are applied first.
            for some in marks.chunks(SEARCHED_MARKS_MAX) {
                self.apply_marks(id, some).await?;
            }
            for some in marks.chunks(RESTORED_MARKS_MAX) {
                self.request_partition(id, RestoreDeletions { marks: some.to_vec() }).await?;
            }
            Ok(())
        };
        stream::iter(by_partition.into_iter().map(Ok)).try_for_each_concurrent(RESTORE_CONCURRENCY, restore).await
    }

    async fn apply_marks(&self, id: PartitionId, marks: &[Mark]) -> Result<(), HomeError> {
        let mut after = None;
        loop {
            let found = self.request_partition(id, FindMarkedUsers { marks: marks.to_vec(), after }).await?;
            for user in found.outdated {
                self.delete_user(&user, Intent::DeleteUser, None).await?;
            }
            for (user, mark) in found.connected {
                let intent = Intent::Restrict(RestrictionChange::Restore(mark.restrictions()));
                self.request(&user, Write { user: user.clone(), intent, key: None }).await?;
            }
            after = found.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }
}
