//! Subscribes a viewer to users of many partitions, with one request for each node.
//!
//! A node serves those partitions of a batch that it can serve at once. Each of the others gets a request of its own, which waits for a
//! home, follows redirects, is relayed around a broken link, and falls back to a replica. So no partition holds up another.

use super::{
    batches::{self, NodeBatch},
    homes::Homes,
    peers::PeerError,
};
use crate::{
    base::limits::{HOME_ATTEMPT_MS, SUBSCRIBE_SLICE_US},
    home::watches::subscribe::subscribe_now,
    wire::{
        batch::{BatchItem, PartitionGrants, PartitionSubjects, SubjectGrant, SubscribeBatch},
        call::{self, AtRevision},
        peer::{PeerReply, PeerRequest},
        request::{Grant, HomeError},
    },
};
use futures::future::{try_join_all, try_join3};
use rollcall_cluster::Role;
use rollcall_presence::{NodeInstance, Viewer};
use std::time::Duration;
use tokio::{
    task::{consume_budget, yield_now},
    time::Instant,
};

/// Takes the response for the subjects at an index of the subscribe, and whether it is stale.
pub(crate) type StoreGrants<'a> = &'a (dyn Fn(usize, PartitionGrants, bool) + Sync);

/// The subjects of one partition, with their index in the subscribe.
struct Part(usize, PartitionSubjects);

impl BatchItem for Part {
    fn weight(&self) -> usize {
        self.1.weight()
    }
}

/// Lets other tasks run once a subscribe has read for a while. A busy worker
/// polls its sockets only every few dozen tasks, which is long enough for Raft groups to lose their leaders.
async fn pause_if_due(slice_began: &mut Instant) {
    if slice_began.elapsed() < Duration::from_micros(SUBSCRIBE_SLICE_US) {
        return consume_budget().await;
    }
    yield_now().await;
    *slice_began = Instant::now();
}

/// One subscribe in flight.
struct Subscriber<'a> {
    homes: &'a Homes,
    viewer: &'a Viewer,
    store: StoreGrants<'a>,
}

impl Homes {
    /// Subscribes this node to the `wanted` users for `viewer`. Each response is passed to `store` as soon as it arrives.
    ///
    /// # Errors
    /// The first [`HomeError`] of any partition.
    pub(crate) async fn subscribe(
        &self,
        viewer: &Viewer,
        wanted: Vec<PartitionSubjects>,
        store: StoreGrants<'_>,
    ) -> Result<(), HomeError> {
        self.flush_unsubscribes();
        let (mut local, mut remote, mut unbatched) = (Vec::new(), Vec::new(), Vec::new());
        for (index, subjects) in wanted.into_iter().enumerate() {
            match self.partition(subjects.partition).ok_or(HomeError::NoHome)?.role() {
                Role::Leader { .. } => local.push(Part(index, subjects)),
                Role::Follower { leader: Some(node) } if node != self.peers().this().node => {
                    batches::add(&mut remote, node, Part(index, subjects));
                }
                Role::Follower { .. } => unbatched.push(Part(index, subjects)),
            }
        }
        let subscriber = Subscriber { homes: self, viewer, store };
        let remote = try_join_all(remote.into_iter().map(|batch| subscriber.remote(batch)));
        // The local partitions come last, so that the other nodes work in the meantime.
        try_join3(remote, subscriber.separately(unbatched, Duration::ZERO), subscriber.local(local)).await?;
        Ok(())
    }

    /// Serves the batch of another node.
    pub(super) async fn serve_subscribe(&self, batch: SubscribeBatch) -> PeerReply {
        let (mut replies, mut slice_began) = (Vec::with_capacity(batch.partitions.len()), Instant::now());
        for wanted in &batch.partitions {
            replies.push(self.subscribe_now(&batch.instance, &batch.viewer, wanted));
            pause_if_due(&mut slice_began).await;
        }
        PeerReply::Subscribed(replies)
    }

    fn subscribe_now(
        &self,
        instance: &NodeInstance,
        viewer: &Viewer,
        wanted: &PartitionSubjects,
    ) -> Option<PartitionGrants> {
        subscribe_now(self.partition(wanted.partition)?, instance, viewer, wanted)
    }
}

impl Subscriber<'_> {
    async fn local(&self, parts: Vec<Part>) -> Result<(), HomeError> {
        let (mut unserved, mut slice_began) = (Vec::new(), Instant::now());
        for part in parts {
            match self.homes.subscribe_now(self.homes.peers().this(), self.viewer, &part.1) {
                Some(grants) => (self.store)(part.0, grants, false),
                None => unserved.push(part),
            }
            pause_if_due(&mut slice_began).await;
        }
        self.separately(unserved, Duration::ZERO).await
    }

    async fn remote(&self, batch: NodeBatch<Part>) -> Result<(), HomeError> {
        let (peers, deadline) = (self.homes.peers(), Duration::from_millis(HOME_ATTEMPT_MS));
        let (indexes, partitions): (Vec<_>, Vec<_>) = batch.items.into_iter().map(|part| (part.0, part.1)).unzip();
        let request = PeerRequest::Subscribe(SubscribeBatch {
            instance: peers.this().clone(),
            viewer: self.viewer.clone(),
            partitions,
        });
        let began = Instant::now();
        let (replies, waited) = match peers.request(&batch.node, &request, deadline).await {
            Ok(PeerReply::Subscribed(replies)) => (replies, Duration::ZERO),
            // This was the first attempt of each partition, so that a silent node takes no longer to give up on than without a batch.
            Ok(_) | Err(PeerError::NoResponse) => (Vec::new(), began.elapsed().min(deadline)),
            Err(PeerError::Unreachable) => (Vec::new(), Duration::ZERO),
            Err(PeerError::Busy) => return Err(HomeError::Busy),
        };
        let PeerRequest::Subscribe(SubscribeBatch { partitions, .. }) = request else { unreachable!("built above") };
        let (mut replies, mut unserved) = (replies.into_iter(), Vec::new());
        for (index, wanted) in indexes.into_iter().zip(partitions) {
            match replies.next().flatten() {
                Some(grants) => (self.store)(index, grants, false),
                None => unserved.push(Part(index, wanted)),
            }
        }
        self.separately(unserved, waited).await
    }

    /// Sends a request for each part. They have `waited` for their homes already.
    async fn separately(&self, parts: Vec<Part>, waited: Duration) -> Result<(), HomeError> {
        try_join_all(parts.into_iter().map(|part| self.one(part, waited))).await?;
        Ok(())
    }

    async fn one(&self, Part(index, wanted): Part, waited: Duration) -> Result<(), HomeError> {
        let subjects = wanted.subjects.into_iter().map(|subject| subject.user).collect();
        let call = call::subscribe(self.homes.peers().this().clone(), self.viewer.clone(), subjects);
        let AtRevision { value, revision, stale } = self.homes.request_after(waited, wanted.partition, call).await?;
        let grant = |Grant { allowed, presence }| SubjectGrant { allowed, presence: Some(Box::new(presence)) };
        let grants = value.into_iter().map(grant).collect();
        (self.store)(index, PartitionGrants { revision, registration: None, grants }, stale);
        Ok(())
    }
}
