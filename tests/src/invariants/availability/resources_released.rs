//! Resources return.
//!
//! After the cluster has healed, and under the same load, every node uses as much memory and as many file descriptors and actors as before
//! the first fault, apart from the allowed slack. Processes that were started in between are not judged.

use super::Verdict;
use crate::history::{History, Phase, Sample};

/// Reads one figure from a sample, if it was recorded.
type Figure = fn(&Sample) -> Option<u64>;

/// Compares every node's last sample after the faults with the highest one before them.
#[must_use]
pub fn resources_return(history: &History) -> Verdict {
    let mut verdict = Verdict::of("memory, file descriptors and actors are released");
    let promises = &history.promises;
    for node in &promises.nodes {
        let of = |phase: Phase| history.samples.iter().filter(move |s| s.node == *node && s.phase == phase);
        let Some(after) = of(Phase::After).next_back() else {
            verdict.unjudged += 1;
            continue;
        };
        let before = || of(Phase::Before).filter(|s| s.process == after.process);
        let figures: [(&str, Figure, u64); 3] = [
            ("bytes of memory", |s| s.rss_bytes, promises.rss_slack_bytes),
            ("file descriptors", |s| s.fds, promises.fds_slack),
            ("actors", |s| s.actors, promises.actors_slack),
        ];
        for (what, figure, slack) in figures {
            let (Some(before), Some(now)) = (before().filter_map(figure).max(), figure(after)) else {
                verdict.unjudged += 1;
                continue;
            };
            verdict.judge((now > before.saturating_add(slack)).then(|| {
                format!("{node} had {before} {what} before, and has {now} afterwards; {slack} more is the limit")
            }));
        }
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::planted::{broken_by, holding};

    fn last(history: &mut History) -> &mut Sample {
        history.samples.last_mut().expect("one")
    }

    #[test]
    fn a_history_that_holds_passes() {
        let verdict = resources_return(&holding());
        assert!(verdict.holds() && verdict.judged == 9, "{verdict:?}");
    }

    #[test]
    fn each_leak_is_seen() {
        let told = broken_by(resources_return, |h| last(h).rss_bytes = Some(200_000_000));
        assert!(told.contains("bytes of memory"), "{told}");
        let told = broken_by(resources_return, |h| last(h).fds = Some(117));
        assert!(told.contains("file descriptors"), "{told}");
        let told = broken_by(resources_return, |h| last(h).actors = Some(19));
        assert!(told.contains("actors"), "{told}");
    }

    #[test]
    fn another_process_is_not_judged_by_the_one_before() {
        let mut history = holding();
        last(&mut history).process = 8;
        let verdict = resources_return(&history);
        assert_eq!((verdict.judged, verdict.unjudged), (6, 3));
    }

    #[test]
    fn what_was_not_sampled_is_said_to_be_unjudged() {
        let mut history = holding();
        history.samples.retain(|s| s.phase != Phase::After);
        let verdict = resources_return(&history);
        assert_eq!((verdict.judged, verdict.unjudged), (0, 3));
    }
}
