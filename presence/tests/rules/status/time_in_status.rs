//! Time in status matches a reference that watches the record, and not the history.

use super::{
    dnd::opening,
    scheduled::{content, put},
};
use crate::{
    restoring::parts,
    step::any_history,
    world::{Done, Stored, World},
};
use proptest::{collection::vec, prelude::*};
use rollcall_presence::{
    ChangedRow, Intent, TrueStatus, UnixMs,
    public::true_status,
    scheduled::ScheduledStatusKind::Dnd,
    time_in_status::{StatusTally, TimeInStatus},
};
use std::ops::Range;

const USER: usize = 0;

/// What happens between the ordinary steps.
#[derive(Debug, Clone, Copy)]
enum Event {
    Nothing,
    BackUp,
    Restore,
    /// The cluster is lost with its sessions.
    RestoreElsewhere,
    ClockJumps,
    ClockIsCorrected,
    Meeting,
    Sweep,
}

fn event() -> impl Strategy<Value = Event> {
    use Event::*;
    let rare = vec![BackUp, BackUp, Restore, RestoreElsewhere, ClockJumps, ClockIsCorrected, Meeting, Sweep];
    prop_oneof![Just(Nothing), proptest::sample::select(rare)]
}

/// Each change of the true status. `None` begins a span that nobody knows.
#[derive(Debug, Clone, Default)]
struct Timeline(Vec<(UnixMs, Option<TrueStatus>)>);

impl Timeline {
    fn observe(&mut self, done: &Done) {
        let now = done.outcome.at;
        if done.user != USER {
            return;
        }
        if done.outcome.deleted {
            return self.0.clear();
        }
        if done.outcome.rows.iter().any(|row| matches!(row, ChangedRow::HistoryTimeCorrected(_))) {
            self.0.iter_mut().for_each(|(at, _)| *at = now.min(*at));
        }
        let status = Some(true_status(&done.after.known()));
        if self.0.last().map_or(Some(TrueStatus::Offline), |(_, last)| *last) != status {
            self.0.push((now, status));
        }
    }

    fn time(&self, known: &Range<UnixMs>, span: &Range<UnixMs>) -> TimeInStatus {
        let mut bounds = Vec::from_iter(self.0.iter().map(|(at, _)| *at).chain([known.start, known.end]));
        bounds.retain(|at| span.contains(at));
        bounds.extend([span.start, span.end]);
        bounds.sort_unstable();
        let mut time = TimeInStatus::default();
        for pair in bounds.windows(2) {
            let last = self.0.iter().rfind(|(at, _)| *at <= pair[0]).map_or(Some(TrueStatus::Offline), |(_, it)| *it);
            *match last.filter(|_| known.contains(&pair[0])) {
                Some(TrueStatus::Online) => &mut time.online,
                Some(TrueStatus::Away) => &mut time.away,
                Some(TrueStatus::Dnd) => &mut time.dnd,
                Some(TrueStatus::Invisible) => &mut time.invisible,
                Some(TrueStatus::Offline) => &mut time.offline,
                None => &mut time.unknown,
            } += pair[1] - pair[0];
        }
        time
    }
}

/// Restores a backup. Its sessions are lost, and so is the knowledge of when they have ended.
fn restore(world: &mut World, (stored, backed_up): &(Stored, Timeline)) -> Timeline {
    let mut timeline = backed_up.clone();
    if !stored.known().sessions.is_empty() && world.users[USER].known().sessions.is_empty() {
        timeline.0.extend(stored.history.values().next_back().map(|last| (last.at, None)));
    }
    let restores =
        parts(stored, 9, true).into_iter().map(|part| world.put(USER, Intent::Restore(Box::new(part), None)));
    timeline.observe(&restores.last().unwrap());
    timeline
}

proptest! {
    #[test]
    fn time_in_status_matches_a_reference(
        steps in any_history(),
        events in vec(event(), 64),
        history_max in prop_oneof![1..6u32, Just(1_000)],
        ends in vec((0..=110u64, 0..=110u64), 4),
    ) {
        let (mut world, mut timeline, mut backup, mut ahead_ms) = (World::new(), Timeline::default(), None, 0);
        world.policy.history_max = history_max;
        let begin = world.clock - 1_000;
        for (step, event) in steps.iter().zip(events.iter().cycle()) {
            timeline.observe(&world.act(step));
            world.clock += 700;
            match (event, &backup) {
                (Event::BackUp, _) if world.users[USER].record.is_some() => {
                    backup = Some((world.users[USER].clone(), timeline.clone()));
                }
                (Event::Restore, Some(backup)) => timeline = restore(&mut world, backup),
                (Event::RestoreElsewhere, Some(backup)) => {
                    world = World { clock: world.clock, policy: world.policy, ..World::new() };
                    timeline = restore(&mut world, backup);
                }
                (Event::ClockJumps, _) => (world.clock, ahead_ms) = (world.clock + 30_000, ahead_ms + 30_000),
                (Event::ClockIsCorrected, _) => {
                    world.clock -= std::mem::take(&mut ahead_ms);
                    world.correct(world.clock);
                }
                (Event::Meeting, _) => {
                    timeline.observe(&world.put(USER, put(content("a", Dnd, None, world.clock + 5_000), None)));
                }
                (Event::Sweep, _) => {
                    timeline.observe(&world.put(USER, Intent::DropExpired));
                    timeline.observe(&world.put(USER, Intent::AdvanceScheduledStatuses));
                }
                _ => {}
            }
            let (now, history) = (world.clock, &world.users[USER].history);
            let known = history.values().next().map_or(now, |oldest| oldest.at)..now;
            for (a, b) in &ends {
                let at = |percent: &u64| begin + now.abs_diff(begin) * percent / 100;
                let span = at(a.min(b))..at(a.max(b));
                let mut tally = StatusTally::new(span.clone(), now);
                history.values().rev().for_each(|entry| tally.add(entry));
                prop_assert_eq!(tally.time(), timeline.time(&known, &span), "{:?} {:?} {:?}", span, timeline, history);
            }
        }
    }
}

#[test]
fn a_meeting_that_a_wrong_clock_has_started_does_not_count_after_the_correction() {
    let mut world = World::new();
    let right = world.clock;
    world.put(USER, opening().into());
    world.put(USER, put(content("a", Dnd, None, right + 90_000), Some(right + 20_000)));
    world.clock = right + 30_000;
    world.put(USER, Intent::AdvanceScheduledStatuses);
    world.clock = right + 1_000;
    world.correct(world.clock);
    let history = world.put(USER, Intent::DropExpired).after.history;
    let mut tally = StatusTally::new(right..right + 5_000, right + 5_000);
    history.values().rev().for_each(|entry| tally.add(entry));
    assert_eq!(tally.time(), TimeInStatus { online: 5_000, ..TimeInStatus::default() });
}
