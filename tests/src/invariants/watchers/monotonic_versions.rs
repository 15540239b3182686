//! Versions are monotonic per watcher.
//!
//! Over all connections of a watcher, the version of a subject never falls, except to 0 if the viewer may have lost the permission. Each
//! version has one state, the same for all watchers. No connection receives the same change twice.
//!
//! After a reconnect, a watcher with a stale presence may be shown an older one that is stale, too: its new node may not know of the newer
//! version. The same goes for a watcher that was last shown version 0, which is never marked as stale.

use crate::{
    history::{History, SERVICE, Sighting, Source},
    invariants::Verdict,
};
use std::collections::{BTreeMap, BTreeSet};

/// Checks every presence that watchers were shown.
#[must_use]
pub fn monotonic_versions(history: &History) -> Verdict {
    let mut verdict = Verdict::of("versions are monotonic per watcher");
    let mut states: BTreeMap<(&str, u64), u64> = BTreeMap::new();
    let services: BTreeSet<&str> =
        history.links.iter().filter(|link| link.viewer == SERVICE).map(|link| link.watcher.as_str()).collect();
    for ((watcher, subject), shown) in history.sightings_by_watch() {
        let sees_all = services.contains(watcher);
        let (mut highest, mut highest_told) = (0, 0);
        let mut held: Option<&Sighting> = None;
        for sighting in shown {
            let Some(presence) = &sighting.presence else {
                held = None;
                continue;
            };
            let version = presence.version;
            let state = *states.entry((subject, version)).or_insert(presence.digest);
            let asks_anew = held.is_some_and(|held| {
                held.connection != sighting.connection
                    && held.presence.as_ref().is_some_and(|held| held.stale || held.version == 0)
            });
            if asks_anew {
                highest_told = 0;
            }
            let highest_known = if presence.stale { highest_told } else { highest };
            let broken = if version < highest_known && (version > 0 || (sees_all && !presence.stale)) {
                Some(format!("version {version} after {highest_known}"))
            } else if state != presence.digest {
                Some(format!("version {version} in two states"))
            } else if held.is_some_and(|held| is_repeated(held, sighting)) {
                Some(format!("version {version} twice"))
            } else {
                None
            };
            let at = sighting.at;
            verdict.check(broken.map(|how| format!("{watcher} received {subject} at {at} µs with {how}")));
            (highest, highest_told) = (highest.max(version), highest_told.max(version));
            held = Some(sighting);
        }
    }
    verdict
}

/// Whether a change repeats the version and the stale mark that the connection already has.
fn is_repeated(held: &Sighting, sighting: &Sighting) -> bool {
    let same = |one: &Sighting| one.presence.as_ref().map(|p| (p.version, p.stale));
    sighting.source == Source::Change
        && held.connection == sighting.connection
        && same(held) == same(sighting)
        && sighting.presence.as_ref().is_some_and(|p| p.version > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding, shown_again};

    #[test]
    fn a_valid_history_passes() {
        let verdict = monotonic_versions(&holding());
        assert!(verdict.holds() && verdict.checked > 10, "{verdict:?}");
    }

    #[test]
    fn a_watcher_that_resubscribes_to_a_stale_presence_may_get_an_older_stale_one() {
        let show = |history: &mut History, connections: u32, version: u64, stale: bool| {
            shown_again(history, |s| {
                s.connection += connections;
                let shown = s.presence.as_mut().expect("shown");
                (shown.version, shown.stale, shown.digest) = (version, stale, version);
            });
        };
        let mut history = holding();
        show(&mut history, 0, 6, true);
        show(&mut history, 1, 4, true);
        show(&mut history, 0, 5, true);
        assert!(monotonic_versions(&history).holds());
        let mut falls = history.clone();
        show(&mut falls, 0, 4, true);
        assert!(!monotonic_versions(&falls).holds(), "on the same connection");
        show(&mut history, 0, 5, false);
        assert!(!monotonic_versions(&history).holds(), "as if confirmed");
    }

    #[test]
    fn a_watcher_that_resubscribes_after_a_revocation_may_get_an_older_stale_presence() {
        let lose_and_ask = |stale: bool| {
            let mut history = holding();
            history.links.iter_mut().for_each(|link| link.viewer = "bob".into());
            for (connections, version, stale) in [(0, 0, false), (1, 4, stale)] {
                shown_again(&mut history, |s| {
                    s.connection += connections;
                    let shown = s.presence.as_mut().expect("shown");
                    (shown.version, shown.stale, shown.digest) = (version, stale, version);
                });
            }
            monotonic_versions(&history).holds()
        };
        assert!(lose_and_ask(true));
        assert!(!lose_and_ask(false), "as if confirmed");
    }

    #[test]
    fn a_decreasing_version_is_detected_even_across_connections() {
        let told =
            broken_by(monotonic_versions, |h| shown_again(h, |s| s.presence.as_mut().expect("shown").version = 2));
        assert!(told.contains("version 2 after"), "{told}");
        let told = broken_by(monotonic_versions, |h| {
            shown_again(h, |s| {
                s.connection += 1;
                s.presence.as_mut().expect("shown").version = 2;
            });
        });
        assert!(told.contains("version 2 after"), "{told}");
    }

    #[test]
    fn a_drop_to_version_0_needs_a_revocation_and_never_excuses_a_lower_version_after_it() {
        let never_seen = |h: &mut History| {
            shown_again(h, |s| {
                let presence = s.presence.as_mut().expect("shown");
                (presence.version, presence.digest) = (0, 0);
            });
        };
        let told = broken_by(monotonic_versions, never_seen);
        assert!(told.contains("version 0 after"), "{told}");
        let told = broken_by(monotonic_versions, |h| {
            h.links.iter_mut().for_each(|link| link.viewer = "bob".into());
            never_seen(h);
            shown_again(h, |s| s.presence.as_mut().expect("shown").version = 3);
        });
        assert!(told.contains("version 3 after"), "{told}");
    }

    #[test]
    fn two_states_with_one_version_are_detected_even_across_watchers() {
        let told =
            broken_by(monotonic_versions, |h| shown_again(h, |s| s.presence.as_mut().expect("shown").digest = 77));
        assert!(told.contains("in two states"), "{told}");
        let told = broken_by(monotonic_versions, |h| {
            shown_again(h, |s| {
                s.watcher = "w9".into();
                s.presence.as_mut().expect("shown").digest = 77;
            });
        });
        assert!(told.contains("in two states"), "{told}");
    }

    #[test]
    fn a_change_that_is_sent_twice_is_detected() {
        let told = broken_by(monotonic_versions, |h| shown_again(h, |s| s.source = Source::Change));
        assert!(told.contains("twice"), "{told}");
        let mut history = holding();
        shown_again(&mut history, |s| s.presence.as_mut().expect("shown").stale = true);
        assert!(monotonic_versions(&history).holds(), "staleness may change alone");
    }
}
