//! Connected users never go offline.
//!
//! While a user's signs of life reach the home without a break, no watcher sees the user offline, and the user's history contains no end of
//! the last session.
//!
//! A sign of life does not count if the node that received it had a fault, or had not yet restored its links after one, since other nodes
//! may not have learned of it. It does count under faults that leave the node a way to the others, even if only through a third node.

use crate::{
    history::{Fault, History, Life, Micros, Op, OpKind, ReadEntry, RequestOutcome, Sign},
    invariants::{
        Verdict,
        watches::{self, WatchedPair},
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// Faults during which signs of life still reach every home: directly, late, or through another node.
const PASSABLE: [&str; 8] =
    ["cut_bridge", "cut_sockets", "delay", "thin_link", "stutter", "slow_disk", "slow_readers", "clock_jump"];
/// The reasons for the end of a last session.
const ENDS: [&str; 3] = ["disconnected", "expired", "node_lost"];
/// After this fault the times in a history cannot be used. They come from the homes' clocks, which were wrong, and never go back.
const CLOCK_JUMP: &str = "clock_jump";

/// Checks what watchers were shown of users who were certainly alive, and the users' histories of that time. Users who made themselves
/// invisible are left out of the former.
#[must_use]
pub fn no_false_offline(history: &History) -> Verdict {
    let mut verdict = Verdict::of("connected users never go offline");
    let hidden: BTreeSet<&str> =
        history.ops.iter().filter(|op| op.status.as_deref() == Some("invisible")).map(|op| op.user.as_str()).collect();
    let mut alive: BTreeMap<&str, Vec<(Micros, Micros)>> = BTreeMap::new();
    let in_the_way: Vec<&Fault> = history.faults.iter().filter(|f| !PASSABLE.contains(&f.kind.as_str())).collect();
    for (user, lives) in history.lives_by_user() {
        alive.insert(user, spans(&lives, &in_the_way, history.guarantees.relink_us));
    }
    for watch in watches::all(history).into_iter().filter(|watch| !hidden.contains(watch.subject)) {
        let spans = alive.get(watch.subject).map_or(&[] as &[_], Vec::as_slice);
        check_watch(&watch, spans, history.guarantees.delivery_us, &mut verdict);
    }
    let left: BTreeSet<&str> =
        history.ops.iter().filter(|op| op.kind == OpKind::EndSession).map(|op| op.user.as_str()).collect();
    let clocks_are_right = history.faults.iter().all(|fault| fault.kind != CLOCK_JUMP);
    let mut writes: BTreeMap<&str, Vec<(u64, &Op)>> = BTreeMap::new();
    for op in &history.ops {
        if let Some(version) = op.version.filter(|_| op.outcome == RequestOutcome::Ok && op.kind == OpKind::SetStatus) {
            writes.entry(&op.user).or_default().push((version, op));
        }
    }
    for pages in &history.pages {
        let user = pages.user.as_str();
        let spans = alive.get(user).map_or(&[] as &[_], Vec::as_slice);
        let writes = writes.get(user).map_or(&[] as &[_], Vec::as_slice);
        if spans.is_empty() || left.contains(user) {
            verdict.unchecked += 1;
            continue;
        }
        let ends = pages.entries.iter().filter(|entry| ENDS.contains(&entry.reason.as_str()));
        // For each end of a session, the earliest and the latest time at which it can have happened.
        let placed: Vec<((Micros, Micros), &ReadEntry)> = ends
            .map(|entry| match clocks_are_right {
                true => (entry.at.map_or((0, Micros::MAX), |at| (at, at)), entry),
                false => (between(writes, entry.version), entry),
            })
            .collect();
        for (from, to) in spans {
            let settled = from.saturating_add(history.guarantees.delivery_us);
            let within = placed.iter().find(|((earliest, latest), _)| settled <= *earliest && latest <= to);
            let may_be_within = placed.iter().any(|((earliest, latest), _)| settled <= *latest && earliest <= to);
            if within.is_none() && may_be_within {
                verdict.unchecked += 1;
                continue;
            }
            verdict.check(within.map(|((at, _), entry)| {
                let (version, reason) = (entry.version, &entry.reason);
                format!(
                    "in the history of {user}, connected from {from} to {to} µs, version {version} is {reason:?} at {at} µs"
                )
            }));
        }
    }
    verdict
}

/// The earliest and the latest time at which a version can have been created, according to the acknowledged writes before and after it.
fn between(writes: &[(u64, &Op)], version: u64) -> (Micros, Micros) {
    let before = writes.iter().filter(|(written, _)| *written < version).map(|(_, op)| op.start).max();
    let after = writes.iter().filter(|(written, _)| *written > version).map(|(_, op)| op.end).min();
    (before.unwrap_or(0), after.unwrap_or(Micros::MAX))
}

/// Checks what one watcher was shown. A presence from before the first sign of life may still arrive within `settled`, but not after the
/// watcher has seen the user alive.
fn check_watch(watch: &WatchedPair<'_>, spans: &[(Micros, Micros)], settled: Micros, verdict: &mut Verdict) {
    let mut seen_alive = None;
    for sighting in &watch.shown {
        let Some(presence) = sighting.presence.as_ref().filter(|p| p.version > 0) else { continue };
        let at = sighting.at;
        let Some((from, _)) = spans.iter().find(|(from, to)| *from <= at && at <= *to) else {
            verdict.unchecked += 1;
            continue;
        };
        if !presence.is_offline() {
            seen_alive = Some(*from);
            verdict.check(None);
        } else if seen_alive == Some(*from) || from.saturating_add(settled) <= at {
            let (watcher, user, version) = (watch.watcher, watch.subject, presence.version);
            verdict.check(Some(format!("{watcher} saw {user} offline with version {version} at {at} µs")));
        } else {
            verdict.unchecked += 1;
        }
    }
}

/// The periods in which a user was certainly alive. Within each, every sign of life comes before the session could have ended.
fn spans(lives: &[&Life], faults: &[&Fault], relink: Micros) -> Vec<(Micros, Micros)> {
    let mut spans: Vec<(Micros, Micros)> = Vec::new();
    // How long the session lives after the last sign.
    let mut lasts = None;
    for life in lives {
        match life.sign {
            Sign::Alive if faults.iter().any(|fault| fault.befalls(&life.node, life.at, relink)) => {}
            Sign::Alive => {
                match spans.last_mut() {
                    Some((_, to)) if lasts.is_some_and(|until| life.at < until) => *to = life.at,
                    _ => spans.push((life.at, life.at)),
                }
                lasts = Some(life.at.saturating_add(life.lasts_us));
            }
            Sign::Left | Sign::Silent => lasts = None,
            Sign::Returns => {}
        }
    }
    spans
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding, presence};

    fn offline(history: &mut History, at: Micros) {
        let shown = history.sightings.iter_mut().find(|s| s.subject == "alice" && s.at == at).expect("one");
        shown.presence = Some(presence("offline", None, 5));
    }

    #[test]
    fn a_valid_history_passes() {
        let verdict = no_false_offline(&holding());
        assert!(verdict.holds() && verdict.checked > 8, "{verdict:?}");
    }

    #[test]
    fn a_false_offline_is_detected_even_if_it_is_stale() {
        let told = broken_by(no_false_offline, |h| offline(h, 9_200_000));
        assert!(told.contains("saw alice offline"), "{told}");
        broken_by(no_false_offline, |h| {
            offline(h, 9_200_000);
            h.sightings.iter_mut().filter(|s| s.at == 9_200_000).for_each(|s| {
                s.presence.as_mut().expect("shown").stale = true;
            });
        });
    }

    #[test]
    fn a_session_end_recorded_while_the_user_was_alive_is_detected() {
        for reason in ENDS {
            let told = broken_by(no_false_offline, |h| h.pages[0].entries[2].reason = reason.into());
            assert!(told.contains("in the history of alice"), "{told}");
        }
        let mut history = holding();
        let entry = &mut history.pages[0].entries[2];
        (entry.reason, entry.at) = ("expired".into(), Some(8_500_000));
        history.lives.retain(|l| l.user != "alice" || l.at < 7_000_000 || l.at > 9_500_000);
        assert!(no_false_offline(&history).holds(), "between two lives");
    }

    #[test]
    fn a_session_end_is_dated_by_the_surrounding_writes_after_a_clock_jump() {
        let with_a_jump = |h: &mut History| {
            h.faults[0].kind = CLOCK_JUMP.into();
            h.pages[0].entries[2].at = Some(3_600_000_000);
        };
        let mut history = holding();
        with_a_jump(&mut history);
        assert!(no_false_offline(&history).holds());
        let told = broken_by(no_false_offline, |h| {
            with_a_jump(h);
            h.pages[0].entries[2].reason = "expired".into();
        });
        assert!(told.contains("in the history of alice"), "{told}");
    }

    #[test]
    fn an_offline_just_after_connecting_is_a_violation_only_once_the_user_was_shown_online() {
        let mut history = holding();
        offline(&mut history, 1_100_000);
        assert!(no_false_offline(&history).holds(), "just come");
        broken_by(no_false_offline, |h| {
            h.guarantees.delivery_us = 60_000_000;
            offline(h, 2_200_000);
        });
    }

    #[test]
    fn a_user_may_be_shown_offline_during_a_heartbeat_gap() {
        let mut history = holding();
        offline(&mut history, 9_200_000);
        history.lives.retain(|l| l.at < 8_000_000 || l.at > 9_500_000);
        assert!(no_false_offline(&history).holds());
    }

    #[test]
    fn heartbeats_received_only_by_an_isolated_node_do_not_prove_liveness() {
        let mut history = holding();
        offline(&mut history, 9_200_000);
        history.lives.iter_mut().for_each(|l| l.node = "n3".into());
        history.faults[0].end = Some(12_000_000);
        assert!(no_false_offline(&history).holds());
    }

    #[test]
    fn heartbeats_that_reach_the_home_through_another_node_prove_liveness() {
        let mut history = holding();
        offline(&mut history, 9_200_000);
        history.faults[0].nodes = ["n1", "n2", "n3"].map(String::from).into();
        history.faults[0].end = Some(12_000_000);
        assert!(no_false_offline(&history).holds(), "nobody reaches anybody");
        history.faults[0].kind = "cut_bridge".into();
        assert!(!no_false_offline(&history).holds());
    }

    #[test]
    fn heartbeats_received_before_the_links_healed_do_not_prove_liveness() {
        let mut history = holding();
        offline(&mut history, 9_200_000);
        history.lives.iter_mut().for_each(|l| l.node = "n3".into());
        history.guarantees.delivery_us = 100_000;
        // The node was killed until 8 s. With the longer limit, its links may be restored only after the offline presence.
        history.guarantees.relink_us = 2_000_000;
        assert!(no_false_offline(&history).holds());
        history.guarantees.relink_us = 100_000;
        assert!(!no_false_offline(&history).holds(), "they were back by then");
    }
}
