//! One attempt to deliver a list of items: packs them into requests, splits failed requests, and finds the items that the receiver rejects.
//!
//! Pure, and independent of what the items are. A bad item and a broken receiver look the same, so an attempt keeps splitting
//! only while the receiver also accepts something. Without such evidence it sends a few single items as probes, and then stops.

use std::collections::VecDeque;

/// The largest request body, bytes. Common frameworks accept 100 KiB by default.
pub(super) const BODY_MAX_BYTES: usize = 64 * 1_024;
/// The part of a body that is reserved for the JSON around the items.
const ENVELOPE_BYTES: usize = 256;
/// Consecutive failures after which an attempt needs new evidence that the receiver is up. Enough to bisect a full body.
const FAILURES_MAX: u32 = 12;
/// The most probes in an attempt, and the most consecutive `Unavailable` responses in an attempt of retries.
const PROBES_MAX: u32 = 3;

/// The latest state of one key.
#[derive(Debug, Clone)]
pub(super) struct Item<K> {
    pub(super) key: K,
    /// Orders the states of all keys of a partition.
    pub(super) version: u64,
    pub(super) json: Box<str>,
}

/// The result of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Response {
    Accepted,
    TooLarge,
    /// An error that an item may well have caused.
    Rejected,
    /// An error that an item rarely causes, such as a timeout.
    Unavailable,
    /// An error that no item can cause, such as a refused connection.
    Deferred,
}

impl Response {
    /// Whether this failure is split after `failures` earlier attempts have failed.
    pub(super) fn is_split_after(self, failures: u32) -> bool {
        match self {
            Self::TooLarge => true,
            Self::Rejected => failures >= 1,
            Self::Unavailable => failures >= 3,
            Self::Accepted | Self::Deferred => false,
        }
    }
}

/// What the sender knows before an attempt.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Plan {
    /// Whether the items are known to be rejected. They are then retried together, and one by one once a probe is accepted.
    pub(super) is_retry: bool,
    /// How many attempts in a row have failed.
    pub(super) failures: u32,
    /// Whether there is evidence that the receiver is up.
    pub(super) is_up: bool,
    pub(super) may_probe: bool,
    /// How many more items may be set aside as rejected.
    pub(super) capacity: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ItemOutcome {
    Undelivered,
    Accepted,
    Rejected,
}

/// An attempt in progress. Alternate [`next_request`](Self::next_request) and [`record`](Self::record) until there is no request.
#[derive(Debug)]
pub(super) struct DeliveryAttempt<K> {
    plan: Plan,
    /// The items, oldest first, and then the canary if there is one.
    items: Vec<Item<K>>,
    /// The outcome of each item but the canary.
    outcomes: Vec<ItemOutcome>,
    /// The requests still to send, as indexes of items.
    queue: VecDeque<Vec<usize>>,
    /// The request in flight.
    current: Vec<usize>,
    /// Items that failed alone since the last accepted request.
    suspects: Vec<usize>,
    /// The items to probe with, best first.
    probes: VecDeque<usize>,
    is_probing: bool,
    failures_left: u32,
    max_bytes: usize,
    /// The failure that ended the attempt early.
    stall: Option<Response>,
}

impl<K> DeliveryAttempt<K> {
    /// `canary` is the current item of a key that was accepted before. It is sent only as a probe.
    pub(super) fn new(mut items: Vec<Item<K>>, canary: Option<Item<K>>, plan: Plan) -> Self {
        let (count, max_bytes) = (items.len(), BODY_MAX_BYTES - ENVELOPE_BYTES);
        let (mut queue, mut bytes) = (VecDeque::<Vec<usize>>::new(), 0);
        for (index, item) in items.iter().enumerate() {
            bytes += item.json.len() + 1;
            match queue.back_mut().filter(|_| bytes <= max_bytes) {
                Some(request) => request.push(index),
                None => {
                    queue.push_back(vec![index]);
                    bytes = item.json.len() + 1;
                }
            }
        }
        let mut probes = VecDeque::new();
        if plan.may_probe {
            probes.extend(canary.is_some().then_some(count));
            if count > 1 {
                // The newest item, then others that differ from attempt to attempt.
                probes.push_back(count - 1);
                probes.extend((0..2).map(|n| (plan.failures as usize % count * 2 + n) * 7_919 % (count - 1)));
            }
            probes.truncate(PROBES_MAX as usize);
        }
        items.extend(canary);
        let failures_left = if plan.is_up { FAILURES_MAX } else { 0 };
        let (outcomes, current, suspects) = (vec![ItemOutcome::Undelivered; count], Vec::new(), Vec::new());
        Self {
            plan,
            items,
            outcomes,
            queue,
            current,
            suspects,
            probes,
            is_probing: false,
            failures_left,
            max_bytes,
            stall: None,
        }
    }

    /// The items of the next request, separated by commas.
    pub(super) fn next_request(&mut self) -> Option<String> {
        if self.stall.is_some() {
            return None;
        }
        self.current = if self.is_probing { vec![self.probes.pop_front()?] } else { self.next_in_queue()? };
        Some(self.current.iter().map(|index| &*self.items[*index].json).collect::<Vec<_>>().join(","))
    }

    /// Records the response to the last request.
    pub(super) fn record(&mut self, response: Response) {
        let request = std::mem::take(&mut self.current);
        if response == Response::Accepted {
            self.accept(&request);
        } else if response == Response::Deferred {
            self.stall = Some(response);
        } else if self.is_probing {
            self.probe_or_stall(response);
        } else if self.plan.is_retry {
            self.fail_retry(&request, response);
        } else {
            self.fail(&request, response);
        }
    }

    /// Each item with its outcome, and the failure that ended the attempt early, if any.
    pub(super) fn finish(mut self) -> (Vec<(Item<K>, ItemOutcome)>, Option<Response>) {
        if self.stall.is_none() {
            self.reject_suspects();
        }
        (self.items.into_iter().zip(self.outcomes).collect(), self.stall)
    }

    fn next_in_queue(&mut self) -> Option<Vec<usize>> {
        loop {
            let mut request = self.queue.pop_front()?;
            request.retain(|index| self.outcomes[*index] == ItemOutcome::Undelivered);
            if request.len() > 1 && self.bytes(&request) > self.max_bytes {
                self.halve(&request);
            } else if !request.is_empty() {
                return Some(request);
            }
        }
    }

    fn accept(&mut self, request: &[usize]) {
        self.reject_suspects();
        for index in request {
            if let Some(outcome) = self.outcomes.get_mut(*index) {
                *outcome = ItemOutcome::Accepted;
            }
        }
        self.is_probing = false;
        self.plan.is_up = true;
        self.probes = request.last().copied().into_iter().collect();
        self.failures_left = FAILURES_MAX;
    }

    fn fail(&mut self, request: &[usize], response: Response) {
        let has_capacity = self.plan.capacity > self.suspects.len();
        let is_oversized = response == Response::TooLarge && request.len() > 1;
        if !(is_oversized || has_capacity && response.is_split_after(self.plan.failures)) {
            if !has_capacity {
                self.reject_suspects();
            }
            self.stall = Some(response);
            return;
        }
        if response == Response::TooLarge && !self.plan.is_up {
            // The receiver has looked at the request, which is evidence enough to start with.
            (self.plan.is_up, self.failures_left) = (true, FAILURES_MAX);
        }
        if is_oversized {
            self.max_bytes = self.bytes(request) * 3 / 4;
        }
        match request {
            [single] => self.suspects.push(*single),
            _ => self.halve(request),
        }
        match self.failures_left.checked_sub(1) {
            Some(left) => self.failures_left = left,
            None => self.probe_or_stall(response),
        }
    }

    fn fail_retry(&mut self, request: &[usize], response: Response) {
        if request.len() > 1 {
            self.queue.extend(request.iter().map(|index| vec![*index]));
        }
        // New changes wait for the attempt, so a few timeouts end it.
        let is_slow = response == Response::Unavailable && self.plan.is_up;
        self.failures_left = self.failures_left.saturating_sub(if is_slow { FAILURES_MAX / PROBES_MAX } else { 1 });
        match self.failures_left {
            0 if is_slow => self.stall = Some(response),
            0 => self.probe_or_stall(response),
            _ => {}
        }
    }

    fn probe_or_stall(&mut self, response: Response) {
        self.is_probing = true;
        if self.probes.is_empty() {
            self.stall = Some(response);
        }
    }

    fn reject_suspects(&mut self) {
        for index in self.suspects.drain(..) {
            self.outcomes[index] = ItemOutcome::Rejected;
            self.plan.capacity -= 1;
        }
    }

    fn halve(&mut self, request: &[usize]) {
        let (first, second) = request.split_at(request.len() / 2);
        self.queue.push_front(second.to_vec());
        self.queue.push_front(first.to_vec());
    }

    fn bytes(&self, request: &[usize]) -> usize {
        request.iter().map(|index| self.items[*index].json.len() + 1).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Plan = Plan { is_retry: false, failures: 0, is_up: false, may_probe: false, capacity: 1_000 };
    const SECOND: Plan = Plan { failures: 1, may_probe: true, ..FIRST };

    /// Items of 200 bytes. Those that `is_bad` picks consist of `x`.
    fn items(count: usize, is_bad: impl Fn(usize) -> bool) -> Vec<Item<usize>> {
        let item = |key| Item { key, version: 1, json: if is_bad(key) { "x" } else { "o" }.repeat(200).into() };
        (0..count).map(item).collect()
    }

    fn picky(body: &str) -> Response {
        if body.contains('x') { Response::Rejected } else { Response::Accepted }
    }

    #[derive(Debug, Default)]
    struct Seen {
        bodies: Vec<usize>,
        accepted: usize,
        rejected: Vec<usize>,
        is_stalled: bool,
    }

    fn run(mut attempt: DeliveryAttempt<usize>, mut respond: impl FnMut(&str) -> Response) -> Seen {
        let mut bodies = Vec::new();
        while let Some(body) = attempt.next_request() {
            bodies.push(body.len());
            attempt.record(respond(&body));
        }
        let (outcomes, stall) = attempt.finish();
        let keys = |wanted| outcomes.iter().filter(move |(_, outcome)| *outcome == wanted).map(|(item, _)| item.key);
        let (accepted, rejected) = (keys(ItemOutcome::Accepted).count(), keys(ItemOutcome::Rejected).collect());
        Seen { bodies, accepted, rejected, is_stalled: stall.is_some() }
    }

    #[test]
    fn bodies_are_filled_up_to_the_limit() {
        let seen = run(DeliveryAttempt::new(items(1_000, |_| false), None, FIRST), picky);
        assert_eq!((seen.accepted, seen.bodies.len()), (1_000, 4));
        assert!(seen.bodies.iter().all(|bytes| bytes + ENVELOPE_BYTES <= BODY_MAX_BYTES));
    }

    #[test]
    fn a_body_that_is_too_large_is_split_at_once_and_the_limit_is_remembered() {
        let small = |body: &str| if body.len() > 5_000 { Response::TooLarge } else { Response::Accepted };
        let seen = run(DeliveryAttempt::new(items(1_000, |_| false), None, Plan { capacity: 0, ..FIRST }), small);
        assert_eq!(seen.accepted, 1_000);
        assert!(seen.bodies.iter().filter(|bytes| **bytes > 5_000).count() <= 6, "{seen:?}");
        assert_eq!(run(DeliveryAttempt::new(items(1, |_| true), None, FIRST), |_| Response::TooLarge).rejected, [0]);
    }

    #[test]
    fn only_a_repeated_rejection_is_split() {
        let attempt = |plan| DeliveryAttempt::new(items(300, |key| key % 100 == 99), None, plan);
        let first = run(attempt(FIRST), picky);
        assert_eq!((first.bodies.len(), first.is_stalled), (1, true));
        let second = run(attempt(SECOND), picky);
        assert_eq!((second.accepted, second.rejected, second.is_stalled), (297, vec![99, 199, 299], false));
        assert!(second.bodies.len() < 60);
    }

    #[test]
    fn a_receiver_that_is_down_gets_a_few_requests_and_rejects_nobody() {
        for response in [Response::Rejected, Response::Unavailable, Response::Deferred] {
            for (may_probe, most) in [(false, 1), (true, 4)] {
                let plan = Plan { failures: 9, may_probe, ..FIRST };
                let seen =
                    run(DeliveryAttempt::new(items(1_000, |_| false), items(1, |_| false).pop(), plan), |_| response);
                assert!(seen.bodies.len() <= most && seen.rejected.is_empty() && seen.is_stalled, "{seen:?}");
            }
        }
    }

    #[test]
    fn a_receiver_that_goes_down_during_a_split_ends_it() {
        let mut requests = 0;
        let seen = run(DeliveryAttempt::new(items(1_000, |key| key == 0), None, SECOND), |body| {
            requests += 1;
            if requests > 2 { Response::Rejected } else { picky(body) }
        });
        assert!(seen.bodies.len() < 20 && seen.rejected.is_empty() && seen.is_stalled, "{seen:?}");
    }

    #[test]
    fn a_canary_shows_that_all_items_are_rejected_and_the_limit_holds() {
        let attempt = |capacity| {
            DeliveryAttempt::new(items(900, |_| true), items(1, |_| false).pop(), Plan { capacity, ..SECOND })
        };
        let seen = run(attempt(1_000), picky);
        assert_eq!((seen.rejected.len(), seen.is_stalled), (900, false));
        let seen = run(attempt(50), picky);
        assert_eq!((seen.rejected.len(), seen.is_stalled), (50, true));
    }

    #[test]
    fn rejected_items_are_retried_one_by_one_only_while_the_receiver_is_up() {
        let plan = Plan { is_retry: true, may_probe: true, ..FIRST };
        let attempt =
            |canaries, good| DeliveryAttempt::new(items(50, |key| key != good), items(canaries, |_| false).pop(), plan);
        let seen = run(attempt(1, 40), picky);
        assert_eq!((seen.accepted, seen.is_stalled), (1, false));
        assert_eq!(run(attempt(0, 49), picky).accepted, 1, "without a canary, the newest item is a probe");
        for canaries in [0, 1] {
            for response in [Response::Rejected, Response::Unavailable] {
                assert_eq!(run(attempt(canaries, 40), |_| response).bodies.len(), 4);
            }
        }
        // The receiver goes down after it has accepted the probe.
        for (response, expected) in [(Response::Rejected, 15), (Response::Unavailable, 5)] {
            let mut requests = 0;
            let seen = run(attempt(1, 40), |body| {
                requests += 1;
                if requests > 2 { response } else { picky(body) }
            });
            assert_eq!((seen.bodies.len(), seen.is_stalled), (expected, true));
        }
    }
}
