//! Subscribes a viewer to users of many partitions, with one request for each node. Under load, viewers share these requests.
//!
//! A node serves those partitions of a batch that it can serve at once. Each of the others gets a request of its own, which waits for a
//! home, follows redirects, is relayed around a broken link, and falls back to a replica. So no partition holds up another.

use super::{
    batches::{self, NodeBatch},
    homes::Homes,
    peers::PeerError,
    subscribe_rounds::{NodeGrants, Share},
    watch_requests::SubscribeMany,
};
use crate::{
    base::limits::HOME_ATTEMPT_MS,
    home::watches::subscribe::serve_subscribes,
    requests::watches::{AtRevision, Grant, Subscribe},
    wire::{
        batch::{BatchItem, PartitionGrants, PartitionSubjects, SubjectGrant, SubscribeBatch},
        error::HomeError,
    },
};
use futures::future::{join_all, try_join, try_join_all};
use rollcall_cluster::{Role, spawn_boxed};
use rollcall_presence::{NodeName, Viewer};
use std::{sync::Arc, time::Duration};
use tokio::{sync::oneshot, time::Instant};

const ATTEMPT: Duration = Duration::from_millis(HOME_ATTEMPT_MS);

/// Takes the grants of one response, each with the index of its subjects in the subscribe, and whether they are stale.
pub(crate) type StoreGrants<'a> = &'a (dyn Fn(Vec<(usize, PartitionGrants)>, bool) + Sync);

/// The subjects of one partition, with their index in the subscribe.
struct Part(usize, PartitionSubjects);

impl BatchItem for Part {
    fn weight(&self) -> usize {
        self.1.weight()
    }
}

/// How a viewer's request reaches a node.
enum Route {
    Direct(NodeName, SubscribeBatch),
    InRound(oneshot::Receiver<(SubscribeBatch, NodeGrants)>),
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
        self: &Arc<Self>,
        viewer: &Viewer,
        wanted: Vec<PartitionSubjects>,
        store: StoreGrants<'_>,
    ) -> Result<(), HomeError> {
        self.flush_unsubscribes();
        let (_in_flight, this) = (self.subscribe_rounds.enter(), &self.peers().this().node);
        let (mut local, mut by_node, mut unbatched) = (Vec::new(), Vec::new(), Vec::new());
        for (index, subjects) in wanted.into_iter().enumerate() {
            match self.partition(subjects.partition).ok_or(HomeError::NoHome)?.role() {
                Role::Leader { .. } => local.push(Part(index, subjects)),
                Role::Follower { leader: Some(node) } if node != *this => {
                    batches::add(&mut by_node, node, Part(index, subjects));
                }
                Role::Follower { .. } => unbatched.push(Part(index, subjects)),
            }
        }
        // The local partitions come last, so that the other nodes work in the meantime. They need no message, and so have no size limit.
        by_node.extend((!local.is_empty()).then(|| NodeBatch::new(this.clone(), local)));
        let subscriber = Subscriber { homes: self, viewer, store };
        let routes = self.route(viewer, by_node);
        let batched = try_join_all(routes.into_iter().map(|(indexes, route)| subscriber.batched(indexes, route)));
        try_join(subscriber.separately(unbatched, Duration::ZERO), batched).await?;
        Ok(())
    }

    /// Adds a viewer's requests to a round, if the node is busy. Returns the indexes of each request's parts, and its route.
    fn route(self: &Arc<Self>, viewer: &Viewer, by_node: Vec<NodeBatch<Part>>) -> Vec<(Vec<usize>, Route)> {
        let is_shared = self.subscribe_rounds.should_join(by_node.iter().map(|batch| batch.weight).sum());
        let (mut routes, mut shares) = (Vec::new(), Vec::new());
        for NodeBatch { node, items, .. } in by_node {
            let (indexes, partitions): (Vec<_>, Vec<_>) = items.into_iter().map(|part| (part.0, part.1)).unzip();
            let request = SubscribeBatch { instance: self.peers().this().clone(), viewer: viewer.clone(), partitions };
            if is_shared {
                let (reply, response) = oneshot::channel();
                shares.push((node, Share { request, reply }));
                routes.push((indexes, Route::InRound(response)));
            } else {
                routes.push((indexes, Route::Direct(node, request)));
            }
        }
        if is_shared && let Some(round) = self.subscribe_rounds.join(shares) {
            let homes = self.clone();
            // In a task of its own, because any of its connections may end or stall.
            spawn_boxed(async move {
                let batches = round.await;
                join_all(batches.into_iter().map(|batch| homes.send_shares(batch))).await;
            });
        }
        routes
    }

    async fn send_shares(&self, NodeBatch { node, mut items, .. }: NodeBatch<Share>) {
        // A connection that has ended has sent its unsubscribes already.
        items.retain(|share| !share.reply.is_closed());
        if items.is_empty() {
            return;
        }
        let (requests, replies): (Vec<_>, Vec<_>) = items.into_iter().map(|share| (share.request, share.reply)).unzip();
        let shared = SubscribeMany { batches: requests };
        let mut grants = self.request_grants(&node, &shared).await.map(Vec::into_iter);
        for (request, reply) in shared.batches.into_iter().zip(replies) {
            let own = grants.as_mut().map(|all| all.take(request.partitions.len()).collect()).map_err(|error| *error);
            let _ = reply.send((request, own));
        }
    }

    async fn request_grants(&self, node: &NodeName, request: &SubscribeMany) -> NodeGrants {
        if *node == self.peers().this().node {
            return Ok(serve_subscribes(self.partitions(), &request.batches).await);
        }
        self.peers().request(node, request, ATTEMPT).await
    }
}

impl Subscriber<'_> {
    async fn batched(&self, indexes: Vec<usize>, route: Route) -> Result<(), HomeError> {
        let began = Instant::now();
        let (request, grants) = match route {
            Route::InRound(response) => response.await.map_err(|_| HomeError::NoHome)?,
            Route::Direct(node, request) => {
                let mut request = SubscribeMany { batches: vec![request] };
                let grants = self.homes.request_grants(&node, &request).await;
                (request.batches.remove(0), grants)
            }
        };
        let (grants, waited) = match grants {
            Ok(grants) => (grants, Duration::ZERO),
            // This was the first attempt of each partition, so that a silent node takes no longer to give up on than without a batch.
            Err(PeerError::NoResponse) => (Vec::new(), began.elapsed().min(ATTEMPT)),
            Err(PeerError::Unreachable) => (Vec::new(), Duration::ZERO),
            Err(PeerError::Busy) => return Err(HomeError::Busy),
        };
        let (mut grants, mut unserved) = (grants.into_iter(), Vec::new());
        let mut served = Vec::with_capacity(indexes.len());
        for (index, wanted) in indexes.into_iter().zip(&request.partitions) {
            match grants.next().flatten() {
                Some(grants) => served.push((index, grants)),
                None => unserved.push(Part(index, wanted.clone())),
            }
        }
        (self.store)(served, false);
        self.separately(unserved, waited).await
    }

    /// Sends a request for each part. They have `waited` for their homes already.
    async fn separately(&self, parts: Vec<Part>, waited: Duration) -> Result<(), HomeError> {
        try_join_all(parts.into_iter().map(|part| self.one(part, waited))).await?;
        Ok(())
    }

    async fn one(&self, Part(index, wanted): Part, waited: Duration) -> Result<(), HomeError> {
        let subjects = wanted.subjects.into_iter().map(|subject| subject.user).collect();
        let request = Subscribe { instance: self.homes.peers().this().clone(), viewer: self.viewer.clone(), subjects };
        let AtRevision { value, revision, stale } = self.homes.request_after(waited, wanted.partition, request).await?;
        let grant = |Grant { allowed, presence }| SubjectGrant { allowed, presence: Some(Box::new(presence)) };
        let grants = value.into_iter().map(grant).collect();
        (self.store)(vec![(index, PartitionGrants { revision, registration: None, grants })], stale);
        Ok(())
    }
}
