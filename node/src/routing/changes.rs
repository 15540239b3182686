//! Follows the changes of one partition's users, wherever its home is.

use super::homes::Homes;
use crate::{
    base::limits::SYNC_RETRY_MS,
    requests::change_feed::ReadChanges,
    wire::change_feed::{ChangedPresence, ChangesReply},
};
use rollcall_presence::{PartitionId, UserId};
use std::time::Duration;

/// How far a partition's changes have been delivered.
#[derive(Debug, Clone)]
enum Progress {
    /// Everything up to this revision.
    Complete(u64),
    /// The users who were deleted since a revision are listed up to `after`. The changed ones follow.
    Deletions { since: u64, after: u64 },
    /// The users who have changed since a revision are being listed.
    Listing {
        since: u64,
        /// Only users that are not offline or show a text.
        is_shown: bool,
        after: Option<UserId>,
        /// The revision when the list began. Later changes follow it.
        up_to: Option<u64>,
    },
}

/// An event of a partition's change feed.
#[derive(Debug)]
pub(crate) enum PartitionEvent {
    /// Who has changed, each with the latest state.
    Changed {
        presences: Vec<ChangedPresence>,
        /// The revision up to which everything is delivered after this event; `None` in the middle of a list.
        up_to: Option<u64>,
    },
    /// It is unknown what has changed: the follower has to start over.
    Unknown,
}

/// Follows one partition. A copy that was made before an event gets that event again, or a newer one.
#[derive(Debug, Clone)]
pub(crate) struct ChangesFollower {
    partition: PartitionId,
    progress: Progress,
}

impl ChangesFollower {
    /// Follows the changes after `revision`.
    pub(crate) fn after(partition: PartitionId, revision: u64) -> Self {
        Self { partition, progress: Progress::Complete(revision) }
    }

    /// Follows all users from the start: first all who are not offline or show a text, then the changes.
    pub(crate) fn from_start(partition: PartitionId) -> Self {
        Self { partition, progress: Progress::Listing { since: 0, is_shown: true, after: None, up_to: None } }
    }

    /// Waits for the next event.
    pub(crate) async fn next(&mut self, homes: &Homes) -> PartitionEvent {
        loop {
            let was_listing = !matches!(self.progress, Progress::Complete(_));
            match self.poll(homes).await {
                Some(PartitionEvent::Changed { presences, .. }) if presences.is_empty() && !was_listing => {}
                Some(event) => return event,
                None => {}
            }
        }
    }

    /// Makes one request to the home, which waits briefly for a change. `None` means that the call has to be repeated. Cancel safe.
    pub(crate) async fn poll(&mut self, homes: &Homes) -> Option<PartitionEvent> {
        let request = match &self.progress {
            Progress::Complete(revision) => ReadChanges::After(*revision),
            Progress::Deletions { since, after } => {
                ReadChanges::Since { revision: *since, after: None, is_shown: false, deleted_after: Some(*after) }
            }
            Progress::Listing { since, is_shown, after, .. } => {
                ReadChanges::Since { revision: *since, after: after.clone(), is_shown: *is_shown, deleted_after: None }
            }
        };
        match homes.request_partition(self.partition, request).await {
            Ok(ChangesReply::Changed { presences, up_to, next }) => {
                return Some(PartitionEvent::Changed { presences, up_to: self.advance(up_to, next) });
            }
            Ok(ChangesReply::Deleted { presences, last }) => {
                if let Progress::Deletions { after, .. } = &mut self.progress {
                    *after = last;
                }
                return Some(PartitionEvent::Changed { presences, up_to: None });
            }
            Ok(ChangesReply::Evicted) => {
                if let Progress::Complete(since) = self.progress {
                    self.progress = Progress::Deletions { since, after: since };
                }
            }
            Ok(ChangesReply::Unknown) => return Some(PartitionEvent::Unknown),
            // Without a home there is nothing new.
            Err(_) => tokio::time::sleep(Duration::from_millis(SYNC_RETRY_MS)).await,
        }
        None
    }

    /// Advances past a response. Returns the revision up to which everything is delivered.
    fn advance(&mut self, up_to: u64, next: Option<UserId>) -> Option<u64> {
        let (since, is_shown, began) = match self.progress {
            Progress::Complete(since) | Progress::Deletions { since, .. } => (since, false, up_to),
            Progress::Listing { since, is_shown, up_to: began, .. } => (since, is_shown, began.unwrap_or(up_to)),
        };
        let reached = next.is_none().then_some(began);
        self.progress =
            reached.map_or(Progress::Listing { since, is_shown, after: next, up_to: Some(began) }, Progress::Complete);
        reached
    }
}
