//! Non-stale reads see every acknowledged write.
//!
//! A read that is not stale returns at least the version of every write that was acknowledged before the read started, and of every earlier
//! read that was not stale. This holds across all nodes.

use crate::{
    history::{History, Micros, Op, OpKind, RequestOutcome},
    invariants::Verdict,
};

/// Checks every answered read. Version 0 is not checked if the reader may have no permission to see the user. For the user and for services
/// it would mean that the user's state is lost.
#[must_use]
pub fn fresh_reads(history: &History) -> Verdict {
    let mut verdict = Verdict::of("non-stale reads see every acknowledged write");
    for (user, ops) in history.ops_by_user() {
        let mut known: Vec<(Micros, u64, &Op)> =
            ops.iter().filter_map(|op| Some((op.end, established(op)?, *op))).collect();
        known.sort_by_key(|(end, ..)| *end);
        // For each moment, the highest version that was confirmed by then.
        let mut highest = 0;
        let known: Vec<(Micros, (u64, &Op))> = known
            .into_iter()
            .filter_map(|(end, version, op)| {
                let rises = version > highest;
                highest = highest.max(version);
                rises.then_some((end, (version, op)))
            })
            .collect();
        for read in ops.into_iter().filter(|op| op.kind == OpKind::Read && op.outcome == RequestOutcome::Ok) {
            let Some(seen) = read.seen.as_ref().filter(|seen| !seen.stale && (seen.version > 0 || read.sees_all))
            else {
                verdict.unchecked += 1;
                continue;
            };
            let before = known.partition_point(|(end, _)| *end < read.start);
            let floor = before.checked_sub(1).map(|last| known[last].1);
            verdict.check(floor.filter(|(version, _)| seen.version < *version).map(|(version, op)| {
                let (client, node, start, shown) = (&read.client, &read.node, read.start, seen.version);
                format!(
                    "{client} read {user} from {node} at {start} µs and got version {shown}; {version} was visible at \
                     {} µs ({})",
                    op.end, op.node
                )
            }));
        }
    }
    verdict
}

/// The version that every later read must at least return.
fn established(op: &Op) -> Option<u64> {
    let confirmed = match op.kind {
        OpKind::Read => op.seen.as_ref().is_some_and(|seen| !seen.stale),
        kind => kind.is_durable(),
    };
    (confirmed && op.outcome == RequestOutcome::Ok).then_some(op.version?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding, presence, read};

    #[test]
    fn a_valid_history_passes() {
        let verdict = fresh_reads(&holding());
        assert!(verdict.holds() && verdict.checked == 3 && verdict.unchecked == 1, "{verdict:?}");
    }

    #[test]
    fn a_read_that_misses_an_acknowledged_write_is_detected() {
        let missing = read(3_200, presence("dnd", Some("s-a-1"), 2), "n3");
        let told = broken_by(fresh_reads, |h| h.ops.push(missing));
        assert!(told.contains("version 2; 3 was visible"), "{told}");
    }

    #[test]
    fn a_read_older_than_an_earlier_read_is_detected() {
        let unknown = || presence("dnd", Some("s-a-3"), 4);
        let told = broken_by(fresh_reads, |h| {
            h.ops.push(read(7_600, unknown(), "n1"));
            h.ops.push(read(7_700, presence("dnd", Some("s-a-2"), 3), "n2"));
        });
        assert!(told.contains("version 3; 4 was visible"), "{told}");
    }

    #[test]
    fn a_self_read_that_returns_the_never_seen_user_is_detected() {
        let never_seen = || read(3_200, presence("offline", None, 0), "n3");
        let told = broken_by(fresh_reads, |h| h.ops.push(Op { sees_all: true, ..never_seen() }));
        assert!(told.contains("version 0; 3 was visible"), "{told}");
        let mut history = holding();
        history.ops.push(never_seen());
        assert!(fresh_reads(&history).holds(), "Bob may not see Alice");
    }

    #[test]
    fn a_read_concurrent_with_a_write_may_show_either_value_and_a_stale_read_any() {
        let mut history = holding();
        history.ops.push(read(3_020, presence("dnd", Some("s-a-1"), 2), "n3"));
        let mut stale = presence("dnd", Some("s-a-1"), 2);
        stale.stale = true;
        history.ops.push(read(9_900, stale, "n3"));
        assert!(fresh_reads(&history).holds());
    }
}
