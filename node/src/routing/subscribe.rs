//! Takes a viewer's questions to many partitions, with one request for each node. Under load, viewers share these requests.
//!
//! A node serves those partitions of a batch that it can serve at once. Each of the others gets a request of its own, which waits for a
//! home, follows redirects, is relayed around a broken link, and falls back to a replica. So no partition holds up another.

use super::{
    batches::{self, NodeBatch},
    homes::Homes,
    peers::PeerError,
    subscribe_rounds::{NodeAnswers, Share},
    watch_requests::SubscribeMany,
};
use crate::{
    base::limits::HOME_ATTEMPT_MS,
    home::subscriptions::subscribe::serve_subscribes,
    requests::watches::Subscribe,
    wire::{
        batch::{BatchItem, PartitionQuestions, SubscribeBatch},
        error::HomeError,
        subscription::Answers,
    },
};
use futures::future::{join_all, try_join, try_join_all};
use rollcall_cluster::{Role, spawn_boxed};
use rollcall_presence::{NodeName, UserId};
use std::{sync::Arc, time::Duration};
use tokio::{sync::oneshot, time::Instant};

const ATTEMPT: Duration = Duration::from_millis(HOME_ATTEMPT_MS);

/// Takes the answers of one partition, with the index of their questions in the subscribe.
pub(crate) type TakeAnswers<'a> = &'a (dyn Fn(usize, Answers) + Sync);

/// The questions for one partition, with their index in the subscribe.
struct Part(usize, PartitionQuestions);

impl BatchItem for Part {
    fn weight(&self) -> usize {
        self.1.weight()
    }
}

/// How a viewer's request reaches a node.
enum Route {
    Direct(NodeName, SubscribeBatch),
    InRound(oneshot::Receiver<(SubscribeBatch, NodeAnswers)>),
}

/// One subscribe in flight.
struct Subscriber<'a> {
    homes: &'a Homes,
    viewer: Option<&'a UserId>,
    take: TakeAnswers<'a>,
}

impl Homes {
    /// Asks the `wanted` questions for `viewer`. Each response is passed to `take` as soon as it arrives.
    ///
    /// # Errors
    /// The first [`HomeError`] of any partition.
    pub(crate) async fn subscribe(
        self: &Arc<Self>,
        viewer: Option<&UserId>,
        wanted: Vec<PartitionQuestions>,
        take: TakeAnswers<'_>,
    ) -> Result<(), HomeError> {
        self.flush_unsubscribes();
        let (_in_flight, this) = (self.subscribe_rounds.enter(), &self.peers().this().node);
        let (mut local, mut by_node, mut unbatched) = (Vec::new(), Vec::new(), Vec::new());
        for (index, questions) in wanted.into_iter().enumerate() {
            match self.partition(questions.partition).ok_or(HomeError::NoHome)?.role() {
                Role::Leader { .. } => local.push(Part(index, questions)),
                Role::Follower { leader: Some(node) } if node != *this => {
                    batches::add(&mut by_node, node, Part(index, questions));
                }
                Role::Follower { .. } => unbatched.push(Part(index, questions)),
            }
        }
        // The local partitions come last, so that the other nodes work in the meantime. They need no message, and so have no size limit.
        by_node.extend((!local.is_empty()).then(|| NodeBatch::new(this.clone(), local)));
        let subscriber = Subscriber { homes: self, viewer, take };
        let routes = self.route(viewer, by_node);
        let batched = try_join_all(routes.into_iter().map(|(indexes, route)| subscriber.batched(indexes, route)));
        try_join(subscriber.separately(unbatched, Duration::ZERO), batched).await?;
        Ok(())
    }

    /// Adds a viewer's requests to a round, if the node is busy. Returns the indexes of each request's parts, and its route.
    fn route(self: &Arc<Self>, viewer: Option<&UserId>, by_node: Vec<NodeBatch<Part>>) -> Vec<(Vec<usize>, Route)> {
        let is_shared = self.subscribe_rounds.should_join(by_node.iter().map(|batch| batch.weight).sum());
        let (mut routes, mut shares) = (Vec::new(), Vec::new());
        for NodeBatch { node, items, .. } in by_node {
            let (indexes, partitions): (Vec<_>, Vec<_>) = items.into_iter().map(|part| (part.0, part.1)).unzip();
            let request = SubscribeBatch { instance: self.peers().this().clone(), viewer: viewer.cloned(), partitions };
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
        let mut answers = self.request_answers(&node, &shared).await.map(Vec::into_iter);
        for (request, reply) in shared.batches.into_iter().zip(replies) {
            let own = answers.as_mut().map(|all| all.take(request.partitions.len()).collect()).map_err(|error| *error);
            let _ = reply.send((request, own));
        }
    }

    async fn request_answers(&self, node: &NodeName, request: &SubscribeMany) -> NodeAnswers {
        if *node == self.peers().this().node {
            return Ok(serve_subscribes(self.partitions(), &request.batches).await);
        }
        self.peers().request(node, request, ATTEMPT).await
    }
}

impl Subscriber<'_> {
    async fn batched(&self, indexes: Vec<usize>, route: Route) -> Result<(), HomeError> {
        let began = Instant::now();
        let (request, answers) = match route {
            Route::InRound(response) => response.await.map_err(|_| HomeError::NoHome)?,
            Route::Direct(node, request) => {
                let mut request = SubscribeMany { batches: vec![request] };
                let answers = self.homes.request_answers(&node, &request).await;
                (request.batches.remove(0), answers)
            }
        };
        let (answers, waited) = match answers {
            Ok(answers) => (answers, Duration::ZERO),
            // This was the first attempt of each partition, so that a silent node takes no longer to give up on than without a batch.
            Err(PeerError::NoResponse) => (Vec::new(), began.elapsed().min(ATTEMPT)),
            Err(PeerError::Unreachable) => (Vec::new(), Duration::ZERO),
            Err(PeerError::Busy) => return Err(HomeError::Busy),
        };
        let (mut answers, mut unserved) = (answers.into_iter(), Vec::new());
        for (index, wanted) in indexes.into_iter().zip(request.partitions) {
            match answers.next().flatten() {
                Some(answers) => (self.take)(index, answers),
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
        let (instance, viewer) = (self.homes.peers().this().clone(), self.viewer.cloned());
        let request = Subscribe { instance, viewer, questions: wanted.questions };
        (self.take)(index, self.homes.request_after(waited, wanted.partition, request).await?);
        Ok(())
    }
}
