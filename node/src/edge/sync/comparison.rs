//! Decides from a series of digests whether a node and a home agree, although connections come and go while the digests are taken.
//!
//! A request in flight makes one bucket differ for a moment. A lost message makes the same bucket differ in the same way, until it is
//! repaired. A comparison therefore ends when each bucket has been equal once, or when one has kept its difference.

use crate::{
    base::limits::{COMPARE_RETRY_MS, HOME_DEADLINE_MS},
    wire::digest::{BucketDigest, DIGEST_BUCKETS},
};

/// How many digests in a row must have the same difference. No request is in flight for that long.
pub(super) const SAME_DIFFERENCES_MAX: u64 = HOME_DEADLINE_MS / COMPARE_RETRY_MS + 2;
/// How many digests may arrive before a batch that the home had sent earlier. Both use the same link.
pub(super) const OVERTAKING_DIGESTS_MAX: u64 = 3;

/// The result of a comparison so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Agreed,
    /// More digests are needed.
    Undecided,
    /// A message was lost.
    Diverged,
}

/// A bucket that has differed in every digest.
#[derive(Debug)]
struct OpenBucket {
    index: usize,
    difference: u64,
    /// How many digests in a row had that difference.
    repeats: u64,
}

/// One comparison with one leader term.
#[derive(Debug)]
pub(super) struct Comparison {
    /// The last batch that the home had sent at the first digest.
    number: u64,
    digests: u64,
    open: Vec<OpenBucket>,
}

impl Comparison {
    /// Begins with a digest for which the home reported this batch `number`.
    pub(crate) fn new(number: u64) -> Self {
        let open = (0..DIGEST_BUCKETS).map(|index| OpenBucket { index, difference: 0, repeats: 0 }).collect();
        Self { number, digests: 0, open }
    }

    /// Takes the `difference` of the next digests. `received` is the number of the last batch that has arrived.
    pub(super) fn add(&mut self, difference: &BucketDigest, received: u64) -> Verdict {
        self.digests += 1;
        self.open.retain_mut(|bucket| {
            let now = difference.0[bucket.index];
            bucket.repeats = if now == bucket.difference { bucket.repeats + 1 } else { 1 };
            bucket.difference = now;
            now != 0
        });
        let lacks_batch = received < self.number;
        if (lacks_batch && self.digests >= OVERTAKING_DIGESTS_MAX)
            || self.open.iter().any(|bucket| bucket.repeats >= SAME_DIFFERENCES_MAX)
        {
            Verdict::Diverged
        } else if lacks_batch || !self.open.is_empty() {
            Verdict::Undecided
        } else {
            Verdict::Agreed
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The difference that these connections make.
    fn connections(numbers: impl IntoIterator<Item = u64>) -> BucketDigest {
        let mut digest = BucketDigest::default();
        numbers.into_iter().for_each(|number| digest.connection(number, None));
        digest
    }

    /// The verdict on a home that lacks the connections `lost`, while 40 other connections are in flight at each digest.
    fn verdict_under_churn(lost: Option<u64>) -> Verdict {
        let mut comparison = Comparison::new(0);
        let differences = (1..200).map(|round| connections((round * 40..(round + 1) * 40).chain(lost)));
        let mut verdicts = differences.map(|difference| comparison.add(&difference, 0));
        verdicts.find(|verdict| *verdict != Verdict::Undecided).unwrap()
    }

    #[test]
    fn connections_in_flight_are_no_difference_even_if_no_two_digests_are_ever_equal() {
        assert_eq!(verdict_under_churn(None), Verdict::Agreed);
    }

    #[test]
    fn a_lost_connection_is_found_among_connections_in_flight() {
        assert_eq!(verdict_under_churn(Some(7)), Verdict::Diverged);
    }

    #[test]
    fn batches_sent_after_the_first_digest_are_not_awaited() {
        let (mut comparison, equal) = (Comparison::new(5), BucketDigest::default());
        assert_eq!(comparison.add(&equal, 4), Verdict::Undecided);
        assert_eq!(comparison.add(&equal, 5), Verdict::Agreed);
    }
}
