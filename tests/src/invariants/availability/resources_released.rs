//! Memory, file descriptors and actors are released.
//!
//! After the cluster has healed, and under the same load, every node uses as much memory and as many file descriptors and actors as before
//! the first fault, apart from the allowed slack. Processes that were started in between are not checked.

use crate::{
    history::{History, Phase, Sample},
    invariants::Verdict,
};

/// Reads one figure from a sample, if it was recorded.
type Figure = fn(&Sample) -> Option<u64>;

/// Compares every node's last sample after the faults with the highest one before them.
#[must_use]
pub fn resources_released(history: &History) -> Verdict {
    let mut verdict = Verdict::of("memory, file descriptors and actors are released");
    let guarantees = &history.guarantees;
    for node in &guarantees.nodes {
        let of = |phase: Phase| history.samples.iter().filter(move |s| s.node == *node && s.phase == phase);
        let Some(after) = of(Phase::After).next_back() else {
            verdict.unchecked += 1;
            continue;
        };
        let before = || of(Phase::Before).filter(|s| s.process == after.process);
        let figures: [(&str, Figure, u64); 3] = [
            ("bytes of memory", |s| s.rss_bytes, guarantees.rss_slack_bytes),
            ("file descriptors", |s| s.fds, guarantees.fds_slack),
            ("actors", |s| s.actors, guarantees.actors_slack),
        ];
        for (what, figure, slack) in figures {
            let (Some(before), Some(now)) = (before().filter_map(figure).max(), figure(after)) else {
                verdict.unchecked += 1;
                continue;
            };
            verdict.check((now > before.saturating_add(slack)).then(|| {
                format!("{node} had {before} {what} before, and has {now} afterwards; {slack} more is the limit")
            }));
        }
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding};

    fn last(history: &mut History) -> &mut Sample {
        history.samples.last_mut().expect("one")
    }

    #[test]
    fn a_valid_history_passes() {
        let verdict = resources_released(&holding());
        assert!(verdict.holds() && verdict.checked == 9, "{verdict:?}");
    }

    #[test]
    fn each_leak_is_detected() {
        let told = broken_by(resources_released, |h| last(h).rss_bytes = Some(200_000_000));
        assert!(told.contains("bytes of memory"), "{told}");
        let told = broken_by(resources_released, |h| last(h).fds = Some(117));
        assert!(told.contains("file descriptors"), "{told}");
        let told = broken_by(resources_released, |h| last(h).actors = Some(19));
        assert!(told.contains("actors"), "{told}");
    }

    #[test]
    fn a_restarted_process_is_not_compared_with_its_predecessor() {
        let mut history = holding();
        last(&mut history).process = 8;
        let verdict = resources_released(&history);
        assert_eq!((verdict.checked, verdict.unchecked), (6, 3));
    }

    #[test]
    fn missing_samples_are_reported_as_unchecked() {
        let mut history = holding();
        history.samples.retain(|s| s.phase != Phase::After);
        let verdict = resources_released(&history);
        assert_eq!((verdict.checked, verdict.unchecked), (0, 3));
    }
}
