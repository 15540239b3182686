//! Disconnected users go offline in time, exactly once.
//!
//! If a user falls silent, every watcher sees the user offline exactly once. This happens within two TTLs (or graces), a failover, and the
//! batches that end sessions. The user stays offline until there is a new sign of life. After a fault that leaves no majority, the silence
//! counts anew, and grace periods pause first.

use crate::{
    history::{CUT_ALL, CUT_OFF, History, KILL, Life, Micros, NO_QUORUM, PAUSE, Presence, Sign},
    invariants::{Verdict, watches},
};
use std::collections::{BTreeMap, BTreeSet};

/// Checks every watcher of each user who fell silent or left early enough before the end.
#[must_use]
pub fn offline_once(history: &History) -> Verdict {
    let mut verdict = Verdict::of("disconnected users go offline in time, exactly once");
    // Records after the final rest do not come from the watchers.
    let end = history.quiet_at.unwrap_or(0);
    let watches = watches::all(history);
    for (user, lives) in history.lives_by_user() {
        for (at, life) in lives.iter().enumerate().filter(|(_, life)| matches!(life.sign, Sign::Left | Sign::Silent)) {
            let until = lives[at + 1..].iter().find_map(|next| match next.sign {
                // Watchers may see a returning user before the user's own client has recorded the answer.
                Sign::Alive => Some(next.at.saturating_sub(history.guarantees.delivery_us)),
                Sign::Returns => Some(next.at),
                Sign::Left | Sign::Silent => None,
            });
            let until = until.unwrap_or(end).min(end);
            for watch in watches.iter().filter(|watch| watch.subject == user) {
                check_death(history, watch, life, until, &mut verdict);
            }
        }
    }
    verdict
}

/// Until when a user who fell silent at `since` may be shown online.
fn deadline(history: &History, user: &str, since: Micros) -> Micros {
    let all = history.guarantees.nodes.len();
    let cuts = history.faults.iter().filter(|fault| match fault.kind.as_str() {
        CUT_ALL | NO_QUORUM => true,
        KILL | PAUSE | CUT_OFF => 2 * fault.nodes.len() >= all,
        _ => false,
    });
    let own = history.lost_partitions.iter().filter(|lost| lost.affects(user)).map(|lost| (lost.start, Some(lost.end)));
    let outages = BTreeSet::from_iter(cuts.map(|cut| (cut.start, cut.end)).chain(own));
    outages.into_iter().fold(since + history.guarantees.death_us(), |deadline, (start, end)| match end {
        Some(end) if end > since && start < deadline => deadline.max(end + history.guarantees.death_after_outage_us()),
        _ => deadline,
    })
}

fn check_death(history: &History, watch: &watches::WatchedPair<'_>, life: &Life, until: Micros, verdict: &mut Verdict) {
    let deadline = deadline(history, watch.subject, life.at);
    let (watcher, user, since) = (watch.watcher, watch.subject, life.at);
    let shown: Vec<(Micros, &Presence)> = watch
        .shown_within(since, until)
        .iter()
        .filter_map(|s| Some((s.at, s.presence.as_ref().filter(|p| !p.stale && p.version > 0)?)))
        .collect();
    let deaths: BTreeMap<u64, Micros> =
        shown.iter().rev().filter(|(_, p)| p.is_offline()).map(|(at, p)| (p.version, *at)).collect();
    let first = deaths.values().min().copied();
    if first.is_none() && deadline >= until {
        verdict.unchecked += 1;
        return;
    }
    let gone = first.unwrap_or(deadline).min(deadline);
    let revived = shown.iter().find(|(at, p)| *at > gone && !p.is_offline());
    let held = watch.held_at(deadline).and_then(|s| s.presence.as_ref()).filter(|p| !p.stale && p.version > 0);
    // A watcher that has just connected may not have been shown anything yet.
    let connected = watch.is_connected(deadline.saturating_sub(history.guarantees.delivery_us).max(since), deadline);
    let kept = held.filter(|p| !p.is_offline() && deadline < until && connected);
    let broken = if deaths.len() > 1 {
        Some(format!("offline more than once: versions and times {deaths:?}"))
    } else if let Some((at, presence)) = revived {
        Some(format!("as {} with version {} at {at} µs", presence.status, presence.version))
    } else {
        kept.map(|p| format!("still as {} with version {} at {deadline} µs", p.status, p.version))
    };
    if broken.is_none() && deaths.is_empty() && !(connected && held.is_some()) {
        verdict.unchecked += 1; // the watcher may have missed it
        return;
    }
    verdict.check(broken.map(|how| format!("{watcher} saw {user}, silent since {since} µs, {how}")));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::{Fault, LostPartitions, Source},
        invariants::sample::{broken_by, holding, presence},
    };

    /// The sighting that shows Carol offline.
    fn death(history: &History) -> usize {
        let is_death = |s: &crate::history::Sighting| s.subject == "carol" && s.source == Source::Change;
        history.sightings.iter().position(is_death).expect("one")
    }

    #[test]
    fn a_valid_history_passes() {
        let verdict = offline_once(&holding());
        assert!(verdict.holds() && verdict.checked == 1, "{verdict:?}");
    }

    #[test]
    fn a_late_or_missing_offline_is_detected() {
        let told = broken_by(offline_once, |h| {
            let death = death(h);
            h.sightings[death].at = 18_500_000;
            h.sightings.sort_by_key(|s| s.at);
        });
        assert!(told.contains("still as online"), "{told}");
        broken_by(offline_once, |h| {
            let death = death(h);
            h.sightings.remove(death);
        });
    }

    #[test]
    fn a_ghost_is_detected_even_if_the_watcher_reconnected() {
        broken_by(offline_once, |h| {
            let death = death(h);
            h.sightings.remove(death);
            let mut link = h.links.iter().find(|link| link.watcher == "w1").expect("one").clone();
            (link.up, link.at) = (false, 12_000_000);
            h.links.push(link.clone());
            (link.up, link.at, link.connection) = (true, 12_100_000, 2);
            h.links.push(link);
        });
    }

    #[test]
    fn a_duplicate_offline_is_detected() {
        let told = broken_by(offline_once, |h| {
            let mut again = h.sightings[death(h)].clone();
            again.at += 1_000_000;
            again.presence = Some(presence("offline", None, 3));
            h.sightings.push(again);
            h.sightings.sort_by_key(|s| s.at);
        });
        assert!(told.contains("more than once"), "{told}");
    }

    #[test]
    fn a_dead_user_shown_online_again_is_detected() {
        let told = broken_by(offline_once, |h| {
            let mut again = h.sightings[death(h)].clone();
            again.at = 20_000_000;
            again.presence = Some(presence("online", None, 3));
            h.sightings.push(again);
            h.sightings.sort_by_key(|s| s.at);
        });
        assert!(told.contains("as online with version 3"), "{told}");
    }

    #[test]
    fn a_full_outage_restarts_the_offline_deadline_and_a_partial_one_does_not() {
        let mut history = holding();
        let (since, nodes) = (1_000_000, history.guarantees.nodes.clone());
        let usual = since + history.guarantees.death_us();
        let cut = |nodes: &[String]| Fault {
            kind: KILL.into(),
            nodes: nodes.to_vec(),
            start: usual - 2,
            end: Some(usual - 1),
        };
        history.faults = vec![cut(&nodes[..1])];
        assert_eq!(deadline(&history, "carol", since), usual);
        history.faults = vec![cut(&nodes)];
        assert_eq!(deadline(&history, "carol", since), usual - 1 + history.guarantees.death_after_outage_us());
    }

    #[test]
    fn a_fault_that_names_all_nodes_but_leaves_a_majority_excuses_nothing() {
        let mut history = holding();
        for kind in ["loss", "cut_sockets", "cut_bridge", "cut_links", NO_QUORUM] {
            history.faults =
                vec![Fault { kind: kind.into(), nodes: history.guarantees.nodes.clone(), start: 1, end: Some(2) }];
            assert_eq!(deadline(&history, "carol", 0) > history.guarantees.death_us(), kind == NO_QUORUM, "{kind}");
        }
    }

    #[test]
    fn a_lost_partition_excuses_only_its_own_users() {
        let is_excused = |lost: usize| {
            let lost = LostPartitions { is_lost: (0..4).map(|id| id == lost).collect(), start: 1, end: 2 };
            let history = History { faults: Vec::new(), lost_partitions: vec![lost], ..holding() };
            deadline(&history, "carol", 0) > history.guarantees.death_us()
        };
        assert_eq!((0..4).filter(|lost| is_excused(*lost)).count(), 1);
    }

    #[test]
    fn an_observed_offline_counts_as_checked_even_before_its_deadline() {
        let mut history = holding();
        history.guarantees.failover_us = 60_000_000;
        assert_eq!(offline_once(&history).checked, 1);
        let death = death(&history);
        history.sightings.remove(death);
        assert_eq!(offline_once(&history).unchecked, 1);
    }

    #[test]
    fn a_user_who_reconnects_may_be_shown_online_again() {
        let mut history = holding();
        let mut back = history.lives.iter().rev().find(|l| l.user == "carol").expect("one").clone();
        (back.at, back.sign) = (20_150_000, Sign::Alive);
        history.lives.push(back);
        let mut again = history.sightings[death(&history)].clone();
        again.at = 20_100_000;
        again.presence = Some(presence("online", None, 3));
        history.sightings.push(again);
        history.sightings.sort_by_key(|s| s.at);
        assert!(offline_once(&history).holds());
        // The answer may take any time if the start of the attempt to return is recorded.
        history.lives.last_mut().expect("one").at = 34_000_000;
        assert!(!offline_once(&history).holds());
        let mut tries = history.lives.last().expect("one").clone();
        (tries.at, tries.sign) = (20_050_000, Sign::Returns);
        history.lives.insert(history.lives.len() - 1, tries);
        assert!(offline_once(&history).holds());
    }
}
