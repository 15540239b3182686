//! Gathers the subscribes of connections that open at the same time into rounds, so that they share their requests.
//!
//! A viewer has only one or two contacts in each partition, so a request, a lease check and a view cost more than the reads themselves.
//! A round never waits for another one, or for a home.

use super::{
    batches::{self, NodeBatch},
    peers::PeerError,
};
use crate::{
    base::limits::SUBJECTS_PER_REQUEST,
    wire::{
        batch::{BatchItem, SubscribeBatch},
        subscription::Answers,
    },
};
use parking_lot::Mutex;
use rollcall_presence::NodeName;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

/// With fewer subscribes in flight, a new one is sent at once: it would probably wait alone.
const IN_FLIGHT_MIN: usize = 4;
/// How long a round gathers for each subscribe in flight: about their CPU time, so the node is busy meanwhile.
const WAIT_PER_SUBSCRIBE: Duration = Duration::from_micros(250);
/// The longest wait. Subscribes for an unavailable partition stay in flight without keeping the node busy.
const WAIT_MAX: Duration = Duration::from_millis(5);
/// A round with this many subscribes starts at once. With 44 contacts each, they fill the requests to three nodes.
const ROUND_SUBSCRIBES: usize = 32;
/// How long a round predicts the next one. The gate admits subscribes in batches, whose first members find none in flight.
const PREDICTS_FOR: Duration = Duration::from_secs(1);
/// A subscribe to more users fills its own requests.
const SHARED_SUBJECTS_MAX: usize = SUBJECTS_PER_REQUEST / 2;

/// The answers for each partition of a request; `None` for one that the node cannot serve at once.
pub(super) type NodeAnswers = Result<Vec<Option<Answers>>, PeerError>;

/// What one viewer needs from one node. It gets its request back, for the partitions that were not served.
pub(super) struct Share {
    pub(super) request: SubscribeBatch,
    pub(super) reply: oneshot::Sender<(SubscribeBatch, NodeAnswers)>,
}

impl BatchItem for Share {
    fn weight(&self) -> usize {
        self.request.weight()
    }
}

struct Round {
    batches: Vec<NodeBatch<Share>>,
    subscribes: usize,
    /// Dropping it ends the wait.
    waiting: Option<oneshot::Sender<()>>,
}

/// The round that subscribes can join.
#[derive(Default)]
pub(super) struct SubscribeRounds {
    next: Arc<Mutex<Option<Round>>>,
    /// When the last round started, and its subscribes.
    last: Arc<Mutex<Option<(Instant, usize)>>>,
    /// Each subscribe in flight holds a clone.
    in_flight: Arc<()>,
}

impl SubscribeRounds {
    /// Counts a subscribe until the result is dropped.
    pub(super) fn enter(&self) -> Arc<()> {
        self.in_flight.clone()
    }

    /// The subscribes in flight, or those of a recent round.
    fn load(&self) -> usize {
        let recent = self.last.lock().filter(|(at, _)| at.elapsed() < PREDICTS_FOR);
        recent.map_or(0, |(_, subscribes)| subscribes).max(Arc::strong_count(&self.in_flight) - 1)
    }

    /// Whether a subscribe to this many users should join a round.
    pub(super) fn should_join(&self, subjects: usize) -> bool {
        (1..=SHARED_SUBJECTS_MAX).contains(&subjects) && (self.load() >= IN_FLIGHT_MIN || self.next.lock().is_some())
    }

    /// Adds a subscribe to the next round. The first one gets a future of the round's requests, which must run to its end.
    pub(super) fn join(
        &self,
        shares: Vec<(NodeName, Share)>,
    ) -> Option<impl Future<Output = Vec<NodeBatch<Share>>> + use<>> {
        let (mut next, mut filled) = (self.next.lock(), None);
        let round = next.get_or_insert_with(|| {
            let (waiting, ended) = oneshot::channel();
            filled = Some(ended);
            Round { batches: Vec::new(), subscribes: 0, waiting: Some(waiting) }
        });
        shares.into_iter().for_each(|(node, share)| batches::add(&mut round.batches, node, share));
        round.subscribes += 1;
        if round.subscribes == ROUND_SUBSCRIBES {
            drop(round.waiting.take());
        }
        drop(next);
        let (filled, next, last) = (filled?, self.next.clone(), self.last.clone());
        let wait = WAIT_MAX.min(WAIT_PER_SUBSCRIBE * self.load() as u32);
        Some(async move {
            let _ = timeout(wait, filled).await;
            let Some(round) = next.lock().take() else { return Vec::new() };
            *last.lock() = Some((Instant::now(), round.subscribes));
            round.batches
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use std::pin::pin;

    #[tokio::test(start_paused = true)]
    async fn a_round_starts_when_it_is_full_or_has_waited() {
        let rounds = SubscribeRounds::default();
        let _stuck = Vec::from_iter((0..1_000).map(|_| rounds.enter()));
        let mut full = pin!(rounds.join(Vec::new()).unwrap());
        for _ in 1..ROUND_SUBSCRIBES {
            assert!(poll!(&mut full).is_pending() && rounds.join(Vec::new()).is_none());
        }
        assert!(poll!(&mut full).is_ready());
        assert!(timeout(2 * WAIT_MAX, rounds.join(Vec::new()).unwrap()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_subscribe_after_a_shared_round_waits_for_others() {
        let rounds = SubscribeRounds::default();
        Vec::from_iter((0..IN_FLIGHT_MIN).filter_map(|_| rounds.join(Vec::new()))).remove(0).await;
        assert!(rounds.should_join(1));
        tokio::time::advance(PREDICTS_FOR).await;
        assert!(!rounds.should_join(1));
    }
}
