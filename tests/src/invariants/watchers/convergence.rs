//! All nodes and watchers converge.
//!
//! Every node reports the same of every user, nothing is stale, and every connected watcher has the same presences. No watch ends by
//! itself: a watcher that was told so has lost a user.

use crate::{
    history::{FinalRead, History},
    invariants::{Verdict, watches},
};
use std::collections::BTreeMap;

/// Checks every final read, and the latest presences of every watcher that was connected until the end. A watcher is left out if no final
/// read used the same viewer.
#[must_use]
pub fn convergence(history: &History) -> Verdict {
    let mut verdict = Verdict::of("all nodes and watchers converge");
    let mut said: BTreeMap<(&str, &str), &FinalRead> = BTreeMap::new();
    for read in &history.reads {
        let first = *said.entry((&read.viewer, &read.user)).or_insert(read);
        let broken = if read.presence.stale {
            Some(format!("{} reports {} as stale at the end", read.node, read.user))
        } else if read.presence != first.presence {
            Some(format!(
                "{} reports {} as {:?}, but {} reports {:?}",
                read.node, read.user, read.presence, first.node, first.presence
            ))
        } else {
            None
        };
        verdict.check(broken);
    }
    for watch in watches::all(history) {
        let connected = watch.connection_at(history.quiet_at.unwrap_or(0)).is_some_and(|c| c.until == u64::MAX);
        if connected && watch.shown.last().is_some_and(|sighting| sighting.presence.is_none()) {
            verdict.check(Some(format!("{} was notified that it no longer watches {}", watch.watcher, watch.subject)));
            continue;
        }
        let last = watch.shown.last().and_then(|sighting| sighting.presence.as_ref());
        let (true, Some(held), Some(read)) = (connected, last, said.get(&(watch.viewer, watch.subject))) else {
            verdict.unchecked += 1;
            continue;
        };
        verdict.check((*held != read.presence).then(|| {
            format!(
                "{} has {} as {held:?}, but {} reports {:?}",
                watch.watcher, watch.subject, read.node, read.presence
            )
        }));
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::Source,
        invariants::sample::{broken_by, holding},
    };

    #[test]
    fn a_valid_history_passes() {
        let verdict = convergence(&holding());
        assert!(verdict.holds() && verdict.checked == 12 && verdict.unchecked == 0, "{verdict:?}");
    }

    #[test]
    fn a_node_that_disagrees_is_detected() {
        let told = broken_by(convergence, |h| h.reads[4].presence.version += 1);
        assert!(told.contains("reports"), "{told}");
        let told = broken_by(convergence, |h| h.reads[4].presence.digest += 1);
        assert!(told.contains("reports"), "another device or time: {told}");
    }

    #[test]
    fn a_node_that_stays_stale_is_detected() {
        let told = broken_by(convergence, |h| {
            h.reads.iter_mut().for_each(|read| read.presence.stale = true);
        });
        assert!(told.contains("as stale at the end"), "{told}");
    }

    #[test]
    fn a_watcher_that_missed_the_last_change_is_detected() {
        let told = broken_by(convergence, |h| {
            h.sightings.retain(|s| s.watcher != "w1" || s.presence.as_ref().is_none_or(|p| p.version != 6));
        });
        assert!(told.contains("w1 has alice as"), "{told}");
    }

    #[test]
    fn a_watcher_left_with_a_stale_presence_is_detected() {
        let told = broken_by(convergence, |h| {
            h.sightings.last_mut().expect("one").presence.as_mut().expect("shown").stale = true;
        });
        assert!(told.contains("w2 has alice as"), "{told}");
    }

    #[test]
    fn a_dropped_watch_is_detected() {
        let told = broken_by(convergence, |h| {
            let last = h.sightings.iter_mut().rfind(|s| s.watcher == "w1" && s.subject == "alice").expect("one");
            (last.source, last.presence) = (Source::Removed, None);
        });
        assert!(told.contains("w1 was notified that it no longer watches alice"), "{told}");
    }

    #[test]
    fn a_disconnected_watcher_is_not_checked() {
        let mut history = holding();
        let mut gone = history.links[0].clone();
        (gone.up, gone.at) = (false, 10_000_000);
        history.links.push(gone);
        history.sightings.retain(|s| s.at < 10_000_000 || s.watcher != "w1");
        let verdict = convergence(&history);
        assert!(verdict.holds() && verdict.unchecked == 2, "{verdict:?}");
    }
}
