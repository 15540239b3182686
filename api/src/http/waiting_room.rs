//! Keeps WebSocket handshakes unparsed while the service has a backlog of resumes.
//!
//! Parsing them would take CPU time from those resumes, and most would be rejected later.

use super::pacing::Pacer;
use std::{
    hash::{BuildHasher, RandomState},
    ops::Range,
    pin::pin,
    time::Duration,
};
use tokio::{sync::Notify, time::sleep};

/// How long a handshake waits, ms. With 5 s for admission, this is less than the 60 s after which common proxies give up.
const WAIT_MS: Range<u64> = 30_000..53_000;

/// What becomes of a connection that has waited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Serve,
    Reject,
    Close,
}

/// The handshakes that wait. The newest goes first, since the oldest is about to give up.
#[derive(Debug, Default)]
pub(crate) struct WaitingRoom {
    vacancy: Notify,
}

/// A handshake that has reached the service. Its end wakes one that waits.
pub(crate) struct Connecting<'a>(&'a WaitingRoom);

impl WaitingRoom {
    pub(crate) fn connecting(&self) -> Connecting<'_> {
        Connecting(self)
    }

    /// Holds a handshake that has been `queued` elsewhere. `closed` is ready when its client gives up.
    pub(super) async fn wait(
        &self,
        pacer: &Pacer,
        queued: Duration,
        has_backlog: impl Fn() -> bool,
        closed: impl Future<Output = ()>,
    ) -> Outcome {
        // Random, so that clients that arrived together do not return together.
        let total_ms = WAIT_MS.start + RandomState::new().hash_one(()) % (WAIT_MS.end - WAIT_MS.start);
        let mut expired = pin!(sleep(Duration::from_millis(total_ms).saturating_sub(queued)));
        let mut closed = pin!(closed);
        while has_backlog() {
            let outcome = tokio::select! {
                biased;
                () = &mut closed => Outcome::Close,
                () = &mut expired => Outcome::Reject,
                () = self.vacancy.notified() => Outcome::Serve,
            };
            pacer.step().await;
            if outcome != Outcome::Serve {
                return outcome;
            }
        }
        // This handshake may not be a resume, and then leaves the vacancy to the next.
        self.vacancy.notify_last();
        Outcome::Serve
    }
}

impl Drop for Connecting<'_> {
    fn drop(&mut self) {
        self.0.vacancy.notify_last();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use std::{
        cell::{Cell, RefCell},
        future::{pending, ready},
    };
    use tokio::time::{Instant, timeout};

    #[tokio::test(start_paused = true)]
    async fn a_vacancy_admits_the_newest_handshakes_up_to_the_first_resume() {
        let (room, pacer, moment) = (WaitingRoom::default(), Pacer::new(), Duration::from_secs(1));
        let (has_backlog, served) = (Cell::new(true), RefCell::new(Vec::new()));
        let handshake = async |name: &'static str| {
            assert_eq!(room.wait(&pacer, Duration::ZERO, || has_backlog.get(), pending()).await, Outcome::Serve);
            served.borrow_mut().push(name);
            has_backlog.set(name.ends_with("resume"));
        };
        let mut all = pin!(join_all(["old resume", "resume", "new session"].map(&handshake)));
        for expected in [&[][..], &["new session", "resume"]] {
            assert!(timeout(moment, &mut all).await.is_err());
            assert_eq!(*served.borrow(), expected);
            has_backlog.set(false);
            drop(room.connecting());
        }
        timeout(moment, all).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_when_its_client_closes_or_before_proxies_give_up() {
        let (room, pacer, queued) = (WaitingRoom::default(), Pacer::new(), Duration::from_secs(25));
        assert_eq!(room.wait(&pacer, queued, || true, ready(())).await, Outcome::Close);
        let began = Instant::now();
        let wait = async |_| {
            assert_eq!(room.wait(&pacer, queued, || true, pending()).await, Outcome::Reject);
            (queued + began.elapsed()).as_secs()
        };
        let mut totals = join_all((0..200).map(&wait)).await;
        totals.sort_unstable();
        assert!(matches!(totals[..], [30..35, .., 48..55]), "{totals:?}");
    }
}
