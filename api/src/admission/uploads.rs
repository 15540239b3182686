//! Limits the memory that clients' large requests and frames take at once, per caller and in total.
//!
//! A connection may always send a little. Before the node reads more, it reserves the whole size. Until then the rest stays in the
//! socket, and TCP slows the client down. Reservations are granted in order, and a caller's share limits how much of that queue is theirs.

use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use rollcall_presence::UserId;
use std::{
    collections::HashMap,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::sleep,
};

/// A body or a WebSocket message up to this size needs no reservation, bytes. It is less than a connection's own buffers.
pub(crate) const UNCOUNTED_MAX_BYTES: usize = 4 * 1_024;
/// All reservations together, bytes. It fits between the 90% at which the smallest recommended node rejects growth and its limit.
const TOTAL_BYTES: usize = 32 << 20;
/// The share of one user, bytes: four bodies of the largest size.
const USER_SHARE_BYTES: usize = 1 << 20;
/// The share of one service, of all unidentified callers together, and of all request headers, bytes. None of them can keep the others waiting alone.
const LARGE_SHARE_BYTES: usize = TOTAL_BYTES / 4;
/// How many requests may wait for their bodies while memory is short. Each keeps the buffers of its connection, about 32 KiB.
const WAITING_MAX: usize = 1_024;
/// How long an incomplete upload keeps its reservation while others wait for one.
const GIVE_WAY_AFTER: Duration = Duration::from_secs(1);

/// Whose share an upload counts against.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Uploader {
    User(UserId),
    Service(UserId),
    /// The caller has not been identified yet.
    Unknown,
    /// The headers of a request, which come before its token is read.
    Headers,
}

/// The budget of one node. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct UploadBudget(Arc<Budget>);

#[derive(Debug)]
struct Budget {
    total: Arc<Semaphore>,
    /// The shares of the callers that have a reservation or wait for one.
    shares: Mutex<HashMap<Uploader, Arc<Semaphore>>>,
    /// Has a reference from each request that waits for its body.
    waiting: Arc<()>,
}

/// Reserved bytes, which are released when it is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    // The permits come first, because the share is forgotten only if nothing else refers to it.
    permits: [Option<OwnedSemaphorePermit>; 2],
    share: Share,
}

/// A reservation for a stream, which can only poll.
pub(crate) enum PolledReservation {
    Waiting(BoxFuture<'static, Reservation>),
    Granted(Reservation, BoxFuture<'static, ()>),
}

/// Counts a request as waiting for its body.
pub(crate) struct Waiting(Arc<()>);

impl Waiting {
    pub(crate) fn is_one_of_many(&self) -> bool {
        Arc::strong_count(&self.0) > WAITING_MAX
    }
}

/// Keeps a caller's share in the budget's table.
#[derive(Debug)]
struct Share {
    budget: UploadBudget,
    uploader: Uploader,
    /// A reference that marks the table's entry as used.
    used: Option<Arc<Semaphore>>,
}

impl Default for UploadBudget {
    fn default() -> Self {
        Self(Arc::new(Budget {
            total: Arc::new(Semaphore::new(TOTAL_BYTES)),
            shares: Mutex::default(),
            waiting: Arc::default(),
        }))
    }
}

impl UploadBudget {
    pub(crate) fn begin_waiting(&self) -> Waiting {
        Waiting(self.0.waiting.clone())
    }

    /// Waits until `bytes` fit into the caller's share and into the total.
    pub(crate) async fn reserve(self, uploader: Uploader, bytes: usize) -> Reservation {
        let share_bytes = if matches!(uploader, Uploader::User(_)) { USER_SHARE_BYTES } else { LARGE_SHARE_BYTES };
        let count = u32::try_from(bytes.min(share_bytes)).unwrap_or(u32::MAX);
        let new = || Arc::new(Semaphore::new(share_bytes));
        let free = self.0.shares.lock().entry(uploader.clone()).or_insert_with(new).clone();
        let share = Share { budget: self, uploader, used: Some(free.clone()) };
        // The semaphores are never closed.
        let own = free.acquire_many_owned(count).await.ok();
        let total = share.budget.0.total.clone().acquire_many_owned(count).await.ok();
        Reservation { permits: [own, total], share }
    }
}

impl Reservation {
    /// Ready when an upload that is still incomplete must be abandoned, because others wait for its bytes.
    pub(crate) fn contended(&self) -> impl Future<Output = ()> + use<> {
        let total = self.share.budget.0.total.clone();
        // A caller's own uploads wait for each other, but strangers must not wait for a stalled one.
        let is_common = matches!(self.share.uploader, Uploader::Unknown | Uploader::Headers);
        let common = self.share.used.as_ref().filter(|_| is_common).map(Arc::downgrade).unwrap_or_default();
        async move {
            loop {
                sleep(GIVE_WAY_AFTER).await;
                // The first waiter takes whatever is left.
                if total.available_permits() == 0 || common.upgrade().is_some_and(|free| free.available_permits() == 0)
                {
                    return;
                }
            }
        }
    }
}

impl PolledReservation {
    pub(crate) fn new(budget: &UploadBudget, uploader: Uploader, bytes: usize) -> Box<Self> {
        Box::new(Self::Waiting(budget.clone().reserve(uploader, bytes).boxed()))
    }

    pub(crate) fn poll_granted(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Self::Waiting(reserving) = self {
            let reservation = ready!(reserving.poll_unpin(cx));
            let contended = reservation.contended().fuse().boxed();
            *self = Self::Granted(reservation, contended);
        }
        Poll::Ready(())
    }

    /// The polling form of [`Reservation::contended`].
    pub(crate) fn poll_contended(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match self {
            Self::Waiting(_) => Poll::Pending,
            Self::Granted(_, contended) => contended.poll_unpin(cx),
        }
    }

    /// Releases all but `bytes`, once the real size is known.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        if let Self::Granted(reservation, _) = self {
            for permit in reservation.permits.iter_mut().flatten() {
                permit.split(permit.num_permits().saturating_sub(bytes));
            }
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut shares = self.budget.0.shares.lock();
        // Released under the lock, so that the last of several that are dropped at once sees that it is the last.
        self.used.take();
        if shares.get(&self.uploader).is_some_and(|free| Arc::strong_count(free) == 1) {
            shares.remove(&self.uploader);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    fn user(number: usize) -> Uploader {
        Uploader::User(UserId::new(&format!("user{number}")).unwrap())
    }

    fn reserve_now(budget: &UploadBudget, uploader: Uploader, bytes: usize) -> Option<Reservation> {
        tokio::task::unconstrained(budget.clone().reserve(uploader, bytes)).now_or_never()
    }

    #[tokio::test]
    async fn a_caller_waits_only_for_their_own_share_and_leaves_no_trace() {
        let budget = UploadBudget::default();
        for (uploader, share) in [(user(0), USER_SHARE_BYTES), (Uploader::Unknown, LARGE_SHARE_BYTES)] {
            let all = reserve_now(&budget, uploader.clone(), share).unwrap();
            assert!(reserve_now(&budget, uploader.clone(), 1).is_none());
            assert!(reserve_now(&budget, user(1), USER_SHARE_BYTES).is_some());
            drop(all);
            assert!(reserve_now(&budget, uploader, share).is_some());
        }
        assert!(budget.0.shares.lock().is_empty());
        assert_eq!(budget.0.total.available_permits(), TOTAL_BYTES);
    }

    #[tokio::test(start_paused = true)]
    async fn only_in_a_common_share_does_a_slow_upload_give_way_to_its_own_caller() {
        for (uploader, gives_way) in [(Uploader::Unknown, true), (Uploader::Headers, true), (user(0), false)] {
            let budget = UploadBudget::default();
            let held = reserve_now(&budget, uploader.clone(), USER_SHARE_BYTES).unwrap();
            tokio::spawn(budget.reserve(uploader, usize::MAX));
            assert_eq!(timeout(2 * GIVE_WAY_AFTER, held.contended()).await.is_ok(), gives_way);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_upload_gives_way_only_while_another_waits() {
        let (budget, users) = (UploadBudget::default(), TOTAL_BYTES / USER_SHARE_BYTES);
        let mut held = Vec::from_iter((0..users).map(|n| reserve_now(&budget, user(n), USER_SHARE_BYTES - 1).unwrap()));
        assert!(timeout(60 * GIVE_WAY_AFTER, held[0].contended()).await.is_err());
        let waiting = tokio::spawn(budget.clone().reserve(user(users), USER_SHARE_BYTES));
        assert!(timeout(2 * GIVE_WAY_AFTER, held[0].contended()).await.is_ok() && !waiting.is_finished());
        held.pop();
        waiting.await.unwrap();
    }
}
