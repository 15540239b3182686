//! Decides when a log must be purged because a user was deleted in it, and up to which entry.
//!
//! It relies on learning of each deletion as it is applied, and of each purge. No deletion is forgotten before the log is purged past it.
//! However many deletions there are, a log is erased at most once in each period. The caller supplies the time.

use std::time::Duration;
use tokio::time::Instant;

/// Deletions past which the log has not been purged yet.
#[derive(Debug, Default)]
pub(crate) struct Erasure {
    /// The entry up to which the log is being erased.
    begun: Option<u64>,
    /// Later deletions: when the first one was applied (`None`: before this start), and the index of the last one.
    waiting: Option<(Option<Instant>, u64)>,
}

impl Erasure {
    /// The state at startup: the log holds a deletion of unknown age at `newest`, if any.
    #[must_use]
    pub(crate) fn found(newest: Option<u64>) -> Self {
        Self { begun: None, waiting: newest.map(|index| (None, index)) }
    }

    /// The index of the last deletion that is still in the log.
    pub(crate) fn last_deletion(&self) -> Option<u64> {
        self.begun.max(self.waiting.map(|(_, index)| index))
    }

    /// Records a deletion that was applied.
    pub(crate) fn deleted(&mut self, index: u64, now: Instant) {
        let (since, newest) = self.waiting.unwrap_or((Some(now), index));
        self.waiting = Some((since, newest.max(index)));
    }

    /// The entry up to which the log must be erased now, if a deletion is older than `after`. It stays the same until the log is
    /// purged that far.
    pub(crate) fn due(&mut self, now: Instant, after: Duration) -> Option<u64> {
        let is_due = |since: Option<Instant>| since.is_none_or(|since| now.saturating_duration_since(since) >= after);
        if self.begun.is_none() {
            self.begun = self.waiting.take_if(|(since, _)| is_due(*since)).map(|(_, index)| index);
        }
        self.begun
    }

    /// Records that the log was purged up to `index`, for any reason.
    pub(crate) fn purged(&mut self, index: u64) {
        self.begun = self.begun.filter(|upto| *upto > index);
        self.waiting = self.waiting.filter(|(_, newest)| *newest > index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AFTER: Duration = Duration::from_secs(10);

    #[test]
    fn erasure_is_due_once_a_deletion_is_old_enough_and_until_it_is_purged() {
        let (start, mut erasure) = (Instant::now(), Erasure::default());
        assert_eq!(erasure.due(start, AFTER), None);
        erasure.deleted(5, start);
        erasure.deleted(7, start + AFTER / 2);
        assert_eq!(erasure.due(start + AFTER / 2, AFTER), None);
        assert_eq!(erasure.due(start + AFTER, AFTER), Some(7));
        erasure.purged(6);
        assert_eq!(erasure.due(start + AFTER, AFTER), Some(7), "not all of it went");
        erasure.purged(7);
        assert_eq!(erasure.due(start + AFTER * 9, AFTER), None);
    }

    #[test]
    fn deletions_during_an_erasure_wait_for_the_next_one() {
        let (start, mut erasure) = (Instant::now(), Erasure::default());
        erasure.deleted(5, start);
        assert_eq!(erasure.due(start + AFTER, AFTER), Some(5));
        erasure.deleted(8, start + AFTER);
        assert_eq!(erasure.due(start + AFTER, AFTER), Some(5));
        erasure.purged(5);
        assert_eq!(erasure.due(start + AFTER, AFTER), None);
        assert_eq!(erasure.due(start + AFTER * 2, AFTER), Some(8));
    }

    #[test]
    fn deletions_found_at_startup_are_due_at_once_unless_already_purged() {
        let (start, mut erasure) = (Instant::now(), Erasure::found(Some(3)));
        erasure.deleted(4, start);
        assert_eq!(erasure.due(start, AFTER), Some(4));
        let mut erasure = Erasure::found(Some(3));
        erasure.purged(3);
        assert_eq!(erasure.due(start, AFTER), None);
        assert_eq!(Erasure::found(None).due(start, AFTER), None);
    }
}
