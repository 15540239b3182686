//! The requests about a partition's revision, and about the users who have changed since an earlier one.

use super::request::{HomeRequest, StoreRead, in_task};
use crate::{
    home::partition::HomePartition,
    wire::{change_feed::ChangesReply, error::HomeError},
};
use rollcall_presence::{UserId, message_codec};
use std::sync::Arc;

/// The present revision.
#[derive(Debug, Clone)]
pub struct ReadRevision;
message_codec!(ReadRevision {});

impl StoreRead for ReadRevision {
    type Reply = u64;

    fn read(&self, home: &HomePartition, _: bool) -> Result<u64, HomeError> {
        home.change_feed.revision()
    }
}

/// Raises the revision to the floor.
#[derive(Debug, Clone)]
pub struct RaiseRevision {
    /// Whether a revision that has jumped before stays as it is.
    pub only_once: bool,
}
message_codec!(RaiseRevision { only_once });

impl HomeRequest for RaiseRevision {
    type Reply = ();

    async fn serve(self, home: &Arc<HomePartition>) -> Result<(), HomeError> {
        home.confirm_lease().await?;
        if self.only_once && home.change_feed.is_raised() { Ok(()) } else { home.change_feed.raise_revision().await }
    }
}

#[derive(Debug, Clone)]
pub enum ReadChanges {
    /// The changes after this revision. The home waits a while for one.
    After(u64),
    /// A page of the users who have changed since a revision.
    Since {
        /// The revision; 0 for all users.
        revision: u64,
        /// Only users after this one.
        after: Option<UserId>,
        /// Only users who are not offline or show a text.
        is_shown: bool,
        /// The users who were deleted after this revision come first, and may fill the page.
        deleted_after: Option<u64>,
    },
}
message_codec!(enum ReadChanges {
    0 => After(revision),
    1 => Since { revision, after, is_shown, deleted_after },
});

impl HomeRequest for ReadChanges {
    type Reply = ChangesReply;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<ChangesReply, HomeError> {
        let home = home.clone();
        let reading = in_task(async move {
            home.confirm_lease().await?;
            match self {
                Self::After(revision) => home.change_feed.changes_after(revision).await,
                Self::Since { revision, after, is_shown, deleted_after } => {
                    home.change_feed.changed_since(revision, after, is_shown, deleted_after).await
                }
            }
        });
        reading.await
    }
}
