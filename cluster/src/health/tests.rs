//! Detectors that exchange reports, with given latencies and a given time.

use super::{
    detector::{Detector, LocalHealth},
    report::{HealthReport, SlowCause, Slowness},
};
use crate::base::limits::HEALTH_PROBE_INTERVAL;
use rollcall_presence::NodeName;
use std::time::Duration;
use tokio::time::Instant;

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn name(n: usize) -> NodeName {
    NodeName::new(&format!("n{n}")).unwrap()
}

/// The round trip from one node to another at a time, ms. That from a node to itself is its sync. `None` if there is none.
type Latency = fn(usize, usize, u64) -> Option<u64>;

const WELL: Latency = |_, _, _| Some(1);
const DISTANT: Latency = |from, to, _| Some(if (from == 0) != (to == 0) { 220 } else { 1 });

struct Nodes {
    detectors: Vec<(u64, Detector)>,
    now: Instant,
}

impl Nodes {
    fn new(count: usize, slow_ms: u64) -> Self {
        Self {
            detectors: (0..count).map(|n| (1, Detector::new(name(n), 1, ms(slow_ms)))).collect(),
            now: Instant::now(),
        }
    }

    /// Returns the state of node 0 after `seconds`, as node 1 knows it. No other node may become slow.
    fn run(&mut self, seconds: u64, latency: Latency) -> Option<Slowness> {
        let members = self.detectors.len();
        for at_ms in (0..seconds * 1_000).step_by(HEALTH_PROBE_INTERVAL.as_millis() as usize) {
            self.now += HEALTH_PROBE_INTERVAL;
            for from in 0..members {
                let local =
                    LocalHealth { members, longest_sync: latency(from, from, at_ms).map(ms), ..LocalHealth::default() };
                let (generation, report) = (self.detectors[from].0, self.detectors[from].1.update(local, self.now));
                assert!(from == 0 || report.health.slowness.is_none(), "n{from}: {report:?}");
                for to in (0..members).filter(|to| *to != from) {
                    let Some(round_trip) = latency(from, to, at_ms) else { continue };
                    self.detectors[from].1.record_round_trip(name(to), ms(round_trip), self.now);
                    self.detectors[to].1.record_report(name(from), generation, report.clone(), self.now);
                }
            }
        }
        self.detectors[1].1.last_report(&name(0))?.health.slowness
    }
}

#[test]
fn a_node_is_slow_after_ten_seconds_of_delays_or_recurring_stalls() {
    let cases: [(SlowCause, Latency); 5] = [
        (SlowCause::Responses, DISTANT),
        (SlowCause::Responses, |_, to, at| Some(if to == 0 { 300_u64.saturating_sub(at % 1_000) } else { 1 })),
        (SlowCause::Responses, |_, to, at| Some(if to == 0 { 1_000_u64.saturating_sub(at % 4_000) } else { 1 })),
        (SlowCause::Disk, |from, to, _| Some(if from + to == 0 { 200 } else { 1 })),
        (SlowCause::Disk, |from, to, at| Some(if from + to == 0 && at % 3_000 == 0 { 900 } else { 1 })),
    ];
    for (case, (expected, latency)) in cases.into_iter().enumerate() {
        for count in [3, 4, 5] {
            assert_eq!(Nodes::new(count, 100).run(9, latency), None, "case {case}");
            let found = Nodes::new(count, 100).run(14, latency);
            assert!(matches!(found, Some(Slowness::Slow(cause, _)) if cause == expected), "case {case}: {found:?}");
        }
        assert_eq!(Nodes::new(3, 0).run(30, latency), None, "case {case}, turned off");
        assert_eq!(Nodes::new(2, 100).run(30, latency), None, "case {case}: one peer is no majority");
    }
}

#[test]
fn shared_brief_small_or_minority_reported_delays_do_not_mark_a_node_slow() {
    let cases: [(&str, Latency); 7] = [
        ("all alike", |_, _, _| Some(400)),
        ("three times the rest", |_, to, _| Some(if to == 0 { 300 } else { 100 })),
        ("at the floor", |_, to, _| Some(if to == 0 { 100 } else { 1 })),
        ("one link", |from, to, _| Some(if from + to == 1 { 400 } else { 1 })),
        ("most disks", |from, to, _| Some(if from == to && to < 2 { 400 } else { 1 })),
        ("separate incidents", |_, to, at| Some(if to == 0 && at % 15_000 < 8_000 { 400 } else { 1 })),
        (
            "an outage",
            |from, to, at| if from * to > 0 || at > 20_000 { Some(1) } else { (at < 3_000).then_some(3_000) },
        ),
    ];
    for (case, latency) in cases {
        assert_eq!(Nodes::new(3, 100).run(50, latency), None, "{case}");
    }
}

#[test]
fn the_hold_doubles_with_each_relapse_until_the_node_has_been_well_for_an_hour() {
    let mut nodes = Nodes::new(3, 100);
    for (hold_s, well_s) in [(60, 9), (120, 9), (240, 9), (480, 9), (960, 9), (960, 2_700), (60, 9)] {
        assert_eq!(nodes.run(30, DISTANT), Some(Slowness::Slow(SlowCause::Responses, ms(220))));
        assert_eq!(nodes.run(hold_s, WELL), Some(Slowness::Recovering(Duration::from_secs(hold_s))));
        assert_eq!(nodes.run(well_s, WELL), None);
    }
}

#[test]
fn a_slow_node_does_not_recover_because_the_others_get_busy() {
    let mut nodes = Nodes::new(3, 100);
    let slow = nodes.run(15, DISTANT);
    assert_eq!(nodes.run(15, |_, to, _| Some(if to == 0 { 250 } else { 100 })), slow);
}

#[test]
fn a_restart_ends_the_hold() {
    let mut nodes = Nodes::new(3, 100);
    assert!(nodes.run(15, DISTANT).is_some());
    nodes.detectors[0] = (2, Detector::new(name(0), 2, ms(100)));
    assert_eq!(nodes.run(2, WELL), None);
}

#[test]
fn a_node_is_catching_up_while_a_live_leader_says_so() {
    let Nodes { mut detectors, now } = Nodes::new(3, 100);
    let report = detectors[2].1.update(LocalHealth { catching_up: vec![name(0)], ..LocalHealth::default() }, now);
    let other = &mut detectors[1].1;
    other.record_report(name(2), 1, report, now);
    assert!(other.is_catching_up(&name(0), now) && !other.is_catching_up(&name(0), now + ms(6_000)));
}

#[test]
fn after_a_long_catch_up_a_node_that_leads_nothing_waits_for_a_minute() {
    let is_held = |leads: bool, behind_s: u64, until_s: u64| {
        let (mut detector, began) = (Detector::new(name(0), 1, ms(100)), Instant::now());
        for second in 0..until_s {
            let now = began + Duration::from_secs(second);
            let catching_up = if second < behind_s { vec![name(0)] } else { Vec::new() };
            detector.record_report(name(1), 1, HealthReport { catching_up, ..HealthReport::default() }, now);
            detector.update(LocalHealth { members: 3, leads, ..LocalHealth::default() }, now);
        }
        detector.last_report(&name(0)).unwrap().health.slowness.is_some()
    };
    assert!(is_held(false, 10, 65));
    assert!(!is_held(false, 10, 75));
    assert!(!is_held(false, 4, 20), "a short catch-up");
    assert!(!is_held(true, 10, 20), "a leader under load");
}
