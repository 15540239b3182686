//! Limits the writes that an import has in flight, by additive increase and multiplicative decrease.

use std::time::Duration;
use tokio::time::Instant;

/// The first limit: small, because the cluster may already be busy.
const INITIAL: usize = 16;
/// A slower response means that the import delays the writes of users, too.
const SLOW: Duration = Duration::from_secs(1);
/// How much the limit grows per round trip.
const INCREASE: f64 = 8.0;

#[derive(Debug)]
pub(super) struct Window {
    limit: f64,
    max: f64,
    reduced_at: Option<Instant>,
}

impl Window {
    pub(super) fn new(max: usize) -> Self {
        Self { limit: INITIAL.min(max) as f64, max: max as f64, reduced_at: None }
    }

    pub(super) fn limit(&self) -> usize {
        self.limit as usize
    }

    /// Records the end of a request. Requests that were in flight together reduce the limit once.
    pub(super) fn observe(&mut self, sent_at: Instant, cost: usize, is_overloaded: bool) {
        if !is_overloaded && sent_at.elapsed() < SLOW {
            self.limit = self.max.min(self.limit + INCREASE * (cost as f64 / self.limit.max(INCREASE)).min(1.0));
        } else if self.reduced_at.is_none_or(|reduced_at| sent_at > reduced_at) {
            self.limit = (self.limit / 2.0).max(1.0);
            self.reduced_at = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn errors_and_slow_responses_halve_the_limit_once_per_round_trip() {
        let (mut window, start) = (Window::new(64), Instant::now());
        (0..1_000).for_each(|_| window.observe(start, 1, false));
        assert_eq!(window.limit(), 64);
        (0..64).for_each(|_| window.observe(start, 1, true));
        assert_eq!(window.limit(), 32);
        tokio::time::advance(2 * SLOW).await;
        window.observe(start + SLOW, 1, false);
        assert_eq!(window.limit(), 16);
    }
}
