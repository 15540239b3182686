//! Measures grace periods. Time in which clients cannot reconnect does not count.
//!
//! Each node records when grace periods were paused, and every timer subtracts that. A node that returns from an absence cannot tell
//! whether the cluster served clients without it, so it stays paused until its peers have responded. It is pure: the time is passed in, in
//! ms of the monotonic clock.

use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{
            GRACE_PAUSE_PERIODS, GRACE_PAUSES_KEPT, MAJORITY_NOTICE_MS, OUTAGE_EXTENSION_MAX_PERIODS, OUTAGE_MIN_MS,
            OVERLOAD_EXTENSION_MAX_MS, PAST_PAUSES_MS, STORM_EXTENSION_MAX_MS, STORM_PROGRESS_MS, TICK_MS,
        },
    },
    wire::grace::{PastPause, PauseReport, Pauses},
};
use parking_lot::{Mutex, MutexGuard};
use rollcall_presence::{NodeInstance, NodeName, limits::TICK_LATE_MAX_MS};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
};

/// The process that held a lost connection. The pause at a cluster start covers only processes from before it.
#[derive(Debug, Clone, Copy)]
pub enum Holder<'a> {
    /// One that has run since the start.
    Current,
    /// This one.
    Node(&'a NodeInstance),
    /// Possibly one from before the start.
    Unknown,
}

/// Returns how much has passed of a grace period, given its start and its holder.
pub(crate) type Elapsed<'a> = &'a dyn Fn(u64, Holder<'_>) -> u64;

/// Why grace periods are paused.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Causes {
    start: bool,
    outage: bool,
    overload: bool,
    /// Whether resumes shrink the backlog of that overload.
    has_progress: bool,
    /// Whether the start or the outage itself lasts, and not only the pause after it.
    is_down: bool,
}

#[derive(Debug, Default)]
struct State {
    now: u64,
    /// Past pauses, oldest first.
    history: VecDeque<(Range<u64>, Causes)>,
    /// The pauses from before this node started, with their ages at `started_at`.
    inherited: Vec<PastPause>,
    started_at: u64,
    /// When each kind of pause ends.
    until: Pauses,
    progress_until: u64,
    /// Whether this node has started, or was absent, and does not know yet whether the whole cluster was.
    is_starting: bool,
    was_absent: bool,
    is_first_start: bool,
    are_clients_stalled: bool,
    without_majority_since: Option<u64>,
    /// The first generation of each node since the cluster started.
    generations: BTreeMap<NodeName, u64>,
}

impl State {
    fn causes(&self) -> Causes {
        let lasts =
            |until: u64| self.now < until || (until > 0 && injected_bugs::is_active(InjectedBug::GraceNeverContinues));
        Causes {
            start: self.is_starting || lasts(self.until.start),
            outage: self.was_absent || self.without_majority_since.is_some() || lasts(self.until.outage),
            overload: lasts(self.until.overload),
            has_progress: self.now < self.progress_until.min(self.until.overload),
            is_down: self.is_starting || self.without_majority_since.is_some(),
        }
    }

    fn advance(&mut self, now: u64) {
        let passed = now.saturating_sub(self.now);
        let mut causes = self.causes();
        // A stalled process accepts no connections either.
        if passed > TICK_MS + TICK_LATE_MAX_MS || self.are_clients_stalled {
            (causes.outage, causes.is_down) = (true, true);
        }
        self.was_absent |= passed > OUTAGE_MIN_MS && !self.is_starting;
        match self.history.back_mut() {
            _ if passed == 0 || causes == Causes::default() => {}
            Some((last, same)) if last.end == self.now && *same == causes => last.end = now,
            _ => self.history.push_back((self.now..now, causes)),
        }
        if self.history.len() > GRACE_PAUSES_KEPT {
            self.history.pop_front();
        }
        self.now += passed;
    }

    fn add_generation(&mut self, node: NodeName, generation: u64) {
        let first = self.generations.entry(node).or_insert(generation);
        *first = generation.min(*first);
    }

    /// What is left of each pause, if a possible outage lasts `hold_ms` longer.
    fn remaining(&self, hold_ms: u64) -> Pauses {
        let left = |until: u64, is_open: bool| if is_open { hold_ms } else { until.saturating_sub(self.now) };
        Pauses {
            start: left(self.until.start, self.is_starting && !self.is_first_start),
            outage: left(self.until.outage, self.was_absent),
            overload: left(self.until.overload, false),
        }
    }

    fn extend(&mut self, by: Pauses) {
        let Pauses { start, outage, overload } = &mut self.until;
        for (until, ms) in [(start, by.start), (outage, by.outage), (overload, by.overload)] {
            if ms > 0 {
                *until = self.now.saturating_add(ms).max(*until);
            }
        }
    }
}

/// The pauses of grace periods, as one node knows them.
#[derive(Debug)]
pub struct GraceClock {
    /// How long a pause outlasts its cause.
    hold_ms: u64,
    /// How much the pauses after outages add to one grace period at most.
    holds_max_ms: u64,
    state: Mutex<State>,
}

impl GraceClock {
    /// The clock of the node `this`, which starts `now`.
    #[must_use]
    pub fn new(this: &NodeInstance, grace_ms: u64, now: u64) -> Self {
        let generations = [(this.node.clone(), this.generation)].into();
        let state = State { now, started_at: now, is_starting: true, generations, ..State::default() };
        Self {
            hold_ms: grace_ms * GRACE_PAUSE_PERIODS,
            holds_max_ms: grace_ms * OUTAGE_EXTENSION_MAX_PERIODS,
            state: Mutex::new(state),
        }
    }

    fn at(&self, now: u64) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        state.advance(now);
        state
    }

    /// Notes that this node is new. If all nodes are, there are no earlier sessions to wait for.
    pub(crate) fn set_first_start(&self) {
        self.state.lock().is_first_start = true;
    }

    /// Notes whether resumes wait unread, from `now` on.
    pub(crate) fn set_clients_stalled(&self, is: bool, now: u64) {
        self.at(now).are_clients_stalled = is;
    }

    /// Notes that the sessions that wait for a resume have reached a new low, on any node. That prolongs the pause even if no node is
    /// overloaded anymore: the rest of the storm may be queued where no node sees it, as in a proxy.
    pub(crate) fn record_progress(&self, now: u64) {
        let mut state = self.at(now);
        state.progress_until = now + STORM_PROGRESS_MS;
        state.extend(Pauses { overload: self.hold_ms, ..Pauses::default() });
    }

    /// Call it every [`TICK_MS`].
    pub(crate) fn tick(&self, has_majority: bool, now: u64) {
        let mut state = self.at(now);
        if has_majority {
            state.without_majority_since = None;
        } else if !state.is_starting {
            let since = *state.without_majority_since.get_or_insert(now);
            state.was_absent |= now.saturating_sub(since) + MAJORITY_NOTICE_MS > OUTAGE_MIN_MS;
        }
    }

    /// How much has passed of a grace period that began at `since`.
    pub(crate) fn elapsed(&self, since: u64, holder: Holder<'_>, now: u64) -> u64 {
        self.elapsed_after_silence(0, since, holder, now)
    }

    /// The same if the pauses after outages, and overload in total, count toward their limits throughout the last `silent_ms` too.
    ///
    /// The result is the time since `since`, minus `outage_ms` and `overload_ms`: what pauses of each kind add to this grace period. An
    /// outage or a start adds all of its own duration. Everything else draws on a budget, oldest pause first, so that dead clients go
    /// offline in the end:
    ///
    /// | budget | limits | drawn on |
    /// |---|---|---|
    /// | `holds_left_ms` | the pauses that follow outages and starts | also during the silence before `since` |
    /// | `storm_left_ms` | all overload | also during the silence before `since` |
    /// | `stalled_left_ms` | overload while resumes make no progress | from `since` on |
    ///
    /// A pause before `since` only uses up budgets. A moment with both causes counts once: as an outage while that budget lasts, and then
    /// as overload.
    pub(crate) fn elapsed_after_silence(&self, silent_ms: u64, since: u64, holder: Holder<'_>, now: u64) -> u64 {
        let state = self.at(now);
        let predates_start = match holder {
            Holder::Current => false,
            Holder::Node(holder) => state.generations.get(&holder.node).is_none_or(|first| holder.generation < *first),
            Holder::Unknown => true,
        };
        let (mut outage_ms, mut overload_ms, mut holds_left_ms) = (0, 0, self.holds_max_ms);
        let (mut stalled_left_ms, mut storm_left_ms) = (OVERLOAD_EXTENSION_MAX_MS, STORM_EXTENSION_MAX_MS);
        // The part of the silence that predates this process has only the pauses that peers have reported.
        let silent_at_start_ms = silent_ms.saturating_sub(now.saturating_sub(state.started_at));
        for pause in state.inherited.iter().rev().take_while(|pause| pause.ended_ago_ms < silent_at_start_ms) {
            let left_ms = if pause.is_overload { &mut storm_left_ms } else { &mut holds_left_ms };
            let paused_ms = pause.began_ago_ms.min(silent_at_start_ms).saturating_sub(pause.ended_ago_ms);
            *left_ms = left_ms.saturating_sub(paused_ms);
        }
        let from = now.saturating_sub(silent_ms).min(since);
        for (pause, causes) in state.history.range(state.history.partition_point(|(pause, _)| pause.end <= from)..) {
            let (start, end) = (pause.start.max(from), pause.end.min(now));
            // How much of this pause, from its start, counts as an outage. The rest can count as overload.
            let mut paused_ms = 0;
            if causes.outage || (causes.start && predates_start) {
                paused_ms = end.saturating_sub(start);
                if !causes.is_down {
                    paused_ms = paused_ms.min(holds_left_ms);
                    holds_left_ms -= paused_ms;
                }
            }
            outage_ms += (start + paused_ms).saturating_sub(start.max(since));
            if causes.overload && !injected_bugs::is_active(InjectedBug::GraceDoesNotPause) {
                // First the part before `since`, then the part that extends the grace period.
                storm_left_ms = storm_left_ms.saturating_sub(end.min(since).saturating_sub(start + paused_ms));
                let mut added_ms = end.saturating_sub((start + paused_ms).max(since)).min(storm_left_ms);
                if !causes.has_progress {
                    added_ms = added_ms.min(stalled_left_ms);
                    stalled_left_ms -= added_ms;
                }
                storm_left_ms -= added_ms;
                overload_ms += added_ms;
            }
        }
        now.saturating_sub(since + outage_ms + overload_ms)
    }

    /// Notes that `node` is running, and whether it is overloaded. Returns what this node knows.
    pub(crate) fn exchange(&self, node: &NodeInstance, is_overloaded: bool, now: u64) -> PauseReport {
        let mut state = self.at(now);
        state.add_generation(node.node.clone(), node.generation);
        if is_overloaded {
            state.extend(Pauses { overload: self.hold_ms, ..Pauses::default() });
        }
        PauseReport {
            is_settled: !state.is_starting && !state.was_absent,
            remaining: state.remaining(self.hold_ms),
            generations: state.generations.clone(),
        }
    }

    /// What is left of each pause.
    pub(crate) fn remaining(&self, now: u64) -> Pauses {
        self.at(now).remaining(self.hold_ms)
    }

    /// The recent pauses that count toward the limits of a disconnection, oldest first.
    pub(crate) fn past_pauses(&self, now: u64) -> Vec<PastPause> {
        let state = self.at(now);
        let uptime_ms = now.saturating_sub(state.started_at);
        let inherited = state.inherited.iter().map(|pause| PastPause {
            began_ago_ms: pause.began_ago_ms.saturating_add(uptime_ms),
            ended_ago_ms: pause.ended_ago_ms.saturating_add(uptime_ms),
            ..*pause
        });
        let limited =
            state.history.iter().filter(|(_, causes)| if causes.outage { !causes.is_down } else { causes.overload });
        let own = limited.map(|(pause, causes)| PastPause {
            began_ago_ms: now.saturating_sub(pause.start),
            ended_ago_ms: now.saturating_sub(pause.end),
            is_overload: !causes.outage,
        });
        let recent = Vec::from_iter(inherited.chain(own).filter(|pause| pause.ended_ago_ms < PAST_PAUSES_MS));
        recent[recent.len().saturating_sub(GRACE_PAUSES_KEPT)..].to_vec()
    }

    /// Takes the part of a peer's `past_pauses` that predates this node, so that a restart does not renew the limits.
    pub(crate) fn inherit(&self, pauses: &[PastPause], now: u64) {
        let mut state = self.at(now);
        let uptime_ms = now.saturating_sub(state.started_at);
        let earlier = pauses.iter().filter(|pause| pause.began_ago_ms > uptime_ms).map(|pause| PastPause {
            began_ago_ms: pause.began_ago_ms - uptime_ms,
            ended_ago_ms: pause.ended_ago_ms.saturating_sub(uptime_ms),
            ..*pause
        });
        state.inherited = earlier.collect();
    }

    /// Ends this node's absence. If a peer is settled, it knows whether the cluster was absent too. Otherwise the cluster was.
    pub(crate) fn settle(&self, mut peers: Vec<PauseReport>, now: u64) {
        let mut state = self.at(now);
        if peers.iter().any(|peer| peer.is_settled) {
            peers.retain(|peer| peer.is_settled);
        } else {
            let own = state.remaining(self.hold_ms);
            state.extend(own);
        }
        for peer in peers {
            state.extend(peer.remaining);
            peer.generations.into_iter().for_each(|(node, generation)| state.add_generation(node, generation));
        }
        (state.is_starting, state.was_absent) = (false, false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRACE_MS: u64 = 15_000;

    fn node(name: &str, generation: u64) -> NodeInstance {
        NodeInstance { node: NodeName::new(name).unwrap(), generation }
    }

    fn started(generation: u64) -> GraceClock {
        let clock = GraceClock::new(&node("n1", generation), GRACE_MS, 0);
        if generation == 1 {
            clock.set_first_start();
        }
        clock.settle(Vec::new(), 0);
        clock
    }

    fn ticks(times: Range<u64>) -> impl Iterator<Item = u64> {
        times.step_by(TICK_MS as usize)
    }

    /// When a grace period ends that began at 0, if nothing happens after `from`.
    fn end(clock: &GraceClock, holder: Holder<'_>, from: u64) -> u64 {
        ticks(from..1_000_000)
            .find(|now| {
                clock.tick(true, *now);
                clock.elapsed(0, holder, *now) >= GRACE_MS
            })
            .unwrap()
    }

    #[test]
    fn a_cluster_start_pauses_only_the_sessions_from_before_it() {
        assert_eq!(end(&started(2), Holder::Node(&node("n1", 1)), 0), 5 * GRACE_MS);
        assert_eq!(end(&started(2), Holder::Node(&node("n2", 7)), 0), 5 * GRACE_MS);
        assert_eq!(end(&started(2), Holder::Node(&node("n1", 2)), 0), GRACE_MS);
        assert_eq!(end(&started(1), Holder::Unknown, 0), GRACE_MS, "a new cluster");
    }

    #[test]
    fn a_node_that_restarts_alone_takes_the_pauses_of_its_peers() {
        let peer = started(2);
        peer.exchange(&node("n2", 2), false, 0);
        ticks(0..GRACE_MS).for_each(|now| peer.tick(true, now));
        for (generation, expected) in [(1, 4 * GRACE_MS), (2, GRACE_MS)] {
            let clock = GraceClock::new(&node("n2", 3), GRACE_MS, 0);
            clock.settle(vec![peer.exchange(&node("n2", 3), false, GRACE_MS)], 0);
            assert_eq!(end(&clock, Holder::Node(&node("n2", generation)), 0), expected);
        }
    }

    #[test]
    fn only_a_long_quorum_loss_or_a_long_stall_extends_the_pause_beyond_its_end() {
        for (lost_ms, periods) in [(2_000, 1), (6_000, 5)] {
            for is_stalled in [false, true] {
                let clock = started(1);
                ticks(0..lost_ms).filter(|_| !is_stalled).for_each(|now| clock.tick(false, now));
                clock.settle(Vec::new(), lost_ms);
                assert_eq!(end(&clock, Holder::Current, lost_ms), lost_ms + periods * GRACE_MS);
            }
        }
    }

    #[test]
    fn repeated_stalls_add_at_most_twenty_grace_periods_beyond_themselves() {
        let clock = started(1);
        for stalled_at in (0..400_000).step_by(40_000) {
            clock.settle(Vec::new(), stalled_at + 7_000);
            ticks(stalled_at + 7_000..stalled_at + 40_001).for_each(|now| clock.tick(true, now));
        }
        let elapsed = |silent_since: u64, since| {
            clock.elapsed_after_silence(400_000 - silent_since, since, Holder::Current, 400_000)
        };
        assert_eq!(elapsed(0, 0), 10 * 33_000 - 20 * GRACE_MS);
        assert_eq!(elapsed(0, 200_000), elapsed(0, 0), "a new home does not renew the limit");
        assert_eq!(elapsed(200_000, 200_000), 0, "another disconnection has its own");
    }

    #[test]
    fn overload_pauses_for_four_grace_periods_and_adds_at_most_five_minutes() {
        let clock = started(1);
        clock.exchange(&node("n2", 1), true, 0);
        assert_eq!(end(&clock, Holder::Current, 0), 5 * GRACE_MS);
        let clock = started(1);
        let has_ended = |now: &u64| {
            clock.exchange(&node("n2", 1), true, *now);
            clock.elapsed(0, Holder::Current, *now) >= GRACE_MS
        };
        assert_eq!(ticks(0..1_000_000).find(has_ended), Some(300_000 + GRACE_MS));
    }

    #[test]
    fn progress_suspends_the_five_minutes_and_overload_adds_at_most_twenty() {
        let end = |last_progress, since| {
            let clock = started(1);
            ticks(0..2_000_000).find(|now| {
                clock.exchange(&node("n2", 1), true, *now);
                if *now <= last_progress {
                    clock.record_progress(*now);
                }
                clock.elapsed_after_silence(*now, since, Holder::Current, *now) >= GRACE_MS
            })
        };
        assert_eq!(end(400_000, 0), Some(400_000 + STORM_PROGRESS_MS + 300_000 + GRACE_MS));
        assert_eq!(end(u64::MAX, 0), Some(1_200_000 + GRACE_MS));
        assert_eq!(end(u64::MAX, 600_000), Some(1_200_000 + GRACE_MS), "a new home does not renew the limit");
    }

    #[test]
    fn progress_prolongs_the_pause_without_overload() {
        let clock = started(1);
        clock.exchange(&node("n2", 1), true, 0);
        ticks(0..400_001).for_each(|now| clock.record_progress(now));
        assert_eq!(end(&clock, Holder::Current, 400_000), 400_000 + 5 * GRACE_MS);
    }

    #[test]
    fn a_restarted_home_does_not_renew_the_twenty_minutes() {
        const RESTARTED_AFTER_MS: u64 = 400_000;
        let overloaded = |clock: &GraceClock, now: u64| {
            clock.exchange(&node("n2", 1), true, now);
            clock.record_progress(now);
        };
        let mut clock = started(1);
        for generation in [2, 3] {
            ticks(0..RESTARTED_AFTER_MS).for_each(|now| overloaded(&clock, now));
            let pauses = clock.past_pauses(RESTARTED_AFTER_MS);
            clock = started(generation);
            clock.inherit(&pauses, 0);
        }
        ticks(0..600_000).for_each(|now| overloaded(&clock, now));
        let elapsed = |silent_ms| clock.elapsed_after_silence(silent_ms, 0, Holder::Current, 600_000);
        assert_eq!(elapsed(2 * RESTARTED_AFTER_MS + 600_000), 200_000);
        assert_eq!(elapsed(RESTARTED_AFTER_MS + 600_000), 0, "a later disconnection has time left");
    }
}
