//! Limits what this node has in flight to one peer: requests, and the users that subscribes name.

use super::error::PeerError;
use crate::base::limits::{PEER_REQUESTS_MAX, PEER_SUBJECTS_MAX};
use std::{
    pin::pin,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::timeout,
};

/// What is in flight to one peer.
pub(super) struct PeerLoad {
    requests: Semaphore,
    subjects: Semaphore,
    /// How many subscribes the peer has responded to.
    responses: AtomicU64,
}

/// A request in flight.
pub(super) struct Admitted<'a> {
    load: &'a PeerLoad,
    _request: SemaphorePermit<'a>,
    subjects: Option<SemaphorePermit<'a>>,
}

impl Default for PeerLoad {
    fn default() -> Self {
        Self {
            requests: Semaphore::new(PEER_REQUESTS_MAX),
            subjects: Semaphore::new(PEER_SUBJECTS_MAX),
            responses: AtomicU64::new(0),
        }
    }
}

impl PeerLoad {
    /// Admits a request that subscribes to `subjects` users. At the limit a subscribe waits for its turn. Other requests never wait.
    ///
    /// # Errors
    /// `Busy` if too many requests are in flight. `NoResponse` if the peer responded to no other subscribe for `patience`.
    pub(super) async fn admit(&self, subjects: usize, patience: Duration) -> Result<Admitted<'_>, PeerError> {
        let subjects = match u32::try_from(subjects.min(PEER_SUBJECTS_MAX)).unwrap_or(u32::MAX) {
            0 => None,
            count => Some(match self.subjects.try_acquire_many(count) {
                Ok(permit) => permit,
                // Boxed, so that every other request does not carry this future.
                Err(_) => Box::pin(self.wait_for_turn(count, patience)).await?,
            }),
        };
        let _request = self.requests.try_acquire().map_err(|_| PeerError::Busy)?;
        Ok(Admitted { load: self, _request, subjects })
    }

    async fn wait_for_turn(&self, subjects: u32, patience: Duration) -> Result<SemaphorePermit<'_>, PeerError> {
        let mut turn = pin!(self.subjects.acquire_many(subjects));
        loop {
            let responses = self.responses.load(Ordering::Relaxed);
            match timeout(patience, &mut turn).await {
                Ok(permit) => return permit.map_err(|_| PeerError::Busy),
                Err(_) if self.responses.load(Ordering::Relaxed) == responses => return Err(PeerError::NoResponse),
                Err(_) => {}
            }
        }
    }
}

impl Admitted<'_> {
    /// Notes that the peer has responded.
    pub(super) fn responded(self) {
        if self.subjects.is_some() {
            self.load.responses.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use std::task::Poll;
    use tokio::time::advance;

    const PATIENCE: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn subscribes_wait_in_order_for_as_long_as_the_peer_responds() {
        let load = PeerLoad::default();
        let large = load.admit(PEER_SUBJECTS_MAX - 1, PATIENCE).await.unwrap();
        let small = load.admit(1, PATIENCE).await.unwrap();
        let (mut first, mut second) = (pin!(load.admit(2, PATIENCE)), pin!(load.admit(1, PATIENCE)));
        assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_pending());
        assert!(load.admit(0, PATIENCE).await.is_ok(), "other requests do not wait");
        small.responded();
        advance(PATIENCE * 3 / 2).await;
        assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_pending());
        large.responded();
        assert!(first.await.is_ok() && second.await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_subscribe_stops_waiting_for_a_silent_peer() {
        let load = PeerLoad::default();
        let _all = load.admit(PEER_SUBJECTS_MAX, PATIENCE).await.unwrap();
        let mut waiting = pin!(load.admit(1, PATIENCE));
        assert!(poll!(&mut waiting).is_pending());
        advance(PATIENCE * 3 / 2).await;
        assert!(matches!(poll!(&mut waiting), Poll::Ready(Err(PeerError::NoResponse))));
    }
}
