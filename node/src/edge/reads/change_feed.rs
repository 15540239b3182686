//! Serves the change feed of all partitions to one client.
//!
//! Each partition's home is polled for what is newer than the client knows. While the client does not read, the homes are not polled, and
//! the latest state of each user stands for all changes since.

use crate::{
    base::limits::CHANGES_AHEAD,
    requests::change_feed::ReadRevision,
    routing::{
        changes::{ChangesFollower, PartitionEvent},
        homes::Homes,
    },
    time::clock::Clock,
};
use futures::{
    FutureExt as _,
    future::try_join_all,
    stream::{BoxStream, StreamExt as _, poll_fn},
};
use rollcall_api::{
    change_feed::{FeedPosition, FeedStart, FeedUpdate},
    service::ServiceError,
    wire::EncodedPresence,
};
use rollcall_cluster::spawn_boxed;
use rollcall_presence::PartitionId;
use std::sync::Arc;
use tokio::{sync::mpsc, task::JoinSet};

/// What has changed in a partition, for the client's task.
struct PartitionUpdate {
    partition: PartitionId,
    event: PartitionEvent,
}

/// Follows one partition until the client is gone, or has to start over.
async fn follow(
    feed: ChangeFeed,
    partition: PartitionId,
    mut follower: ChangesFollower,
    updates: mpsc::Sender<PartitionUpdate>,
) {
    loop {
        let event = follower.next(&feed.homes).await;
        let is_end = matches!(event, PartitionEvent::Unknown);
        if updates.send(PartitionUpdate { partition, event }).await.is_err() || is_end {
            return;
        }
    }
}

/// Forwards the changes of all partitions to one client. If a partition no longer knows what has changed, the client gets a reset and a new
/// list.
async fn serve(feed: ChangeFeed, mut position: FeedPosition, mut is_reset: bool, client: mpsc::Sender<FeedUpdate>) {
    loop {
        let begins = FeedUpdate { is_reset, presences: Vec::new(), position: Arc::new(position.clone()) };
        if client.send(begins).await.is_err() {
            return;
        }
        let (sender, mut updates) = mpsc::channel(CHANGES_AHEAD);
        let mut followers = JoinSet::new();
        for (home, revision) in feed.homes.partitions().iter().zip(&position.revisions) {
            let id = home.id();
            let follower =
                if is_reset { ChangesFollower::from_start(id) } else { ChangesFollower::after(id, *revision) };
            followers.spawn(follow(feed.clone(), id, follower, sender.clone()).boxed());
        }
        loop {
            let update = tokio::select! {
                () = client.closed() => return,
                update = updates.recv() => update,
            };
            let Some(PartitionUpdate { partition, event: PartitionEvent::Changed { presences, up_to } }) = update
            else {
                break;
            };
            if let (Some(revision), Some(up_to)) = (position.revisions.get_mut(usize::from(partition.0)), up_to) {
                *revision = up_to;
            }
            position.at = feed.clock.unix_ms();
            let presences =
                presences.iter().map(|changed| Arc::new(EncodedPresence::new(&changed.presence, false))).collect();
            let event = FeedUpdate { is_reset: false, presences, position: Arc::new(position.clone()) };
            if client.send(event).await.is_err() {
                return;
            }
        }
        is_reset = true;
        position.revisions.fill(0);
    }
}

/// The change feed of all partitions.
#[derive(Clone)]
pub(crate) struct ChangeFeed {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) homes: Arc<Homes>,
}

impl ChangeFeed {
    /// The change feed from this position on. The first event is empty, and only gives the position.
    pub(crate) async fn follow(
        self,
        from: FeedStart,
        cluster: u64,
    ) -> Result<BoxStream<'static, FeedUpdate>, ServiceError> {
        let (now, partitions) = (self.clock.unix_ms(), self.homes.partitions().len());
        let (revisions, is_reset) = match from {
            FeedStart::Now => (self.revisions().await?, false),
            FeedStart::Position(position) if position.is_resumable(now, cluster, partitions) => {
                (position.revisions, false)
            }
            // Until all are listed, this place stands for the beginning.
            FeedStart::Position(_) | FeedStart::Start => (vec![0; partitions], true),
        };
        let (sender, mut receiver) = mpsc::channel(CHANGES_AHEAD);
        spawn_boxed(serve(self, FeedPosition { at: now, cluster, revisions }, is_reset, sender));
        Ok(poll_fn(move |cx| receiver.poll_recv(cx)).boxed())
    }

    /// The present revision of each partition.
    async fn revisions(&self) -> Result<Vec<u64>, ServiceError> {
        let requests = self.homes.partitions().iter().map(|home| self.homes.request_partition(home.id(), ReadRevision));
        Ok(try_join_all(requests).await?)
    }
}
