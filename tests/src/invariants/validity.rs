//! Whether a run proves anything.
//!
//! There must be load before the first fault. Every required fault must have happened and ended. Everything must have come to rest, and the
//! final state must have been read.

use crate::history::{History, Micros, OpKind};
use std::collections::BTreeSet;

/// The reasons why a run proves nothing. Empty if the run is valid.
#[must_use]
pub fn validity(history: &History) -> Vec<String> {
    let mut reasons = history.failures.clone();
    let guarantees = &history.guarantees;
    let first = history.faults.iter().map(|f| f.start).min().unwrap_or(Micros::MAX);
    let load = history.acknowledged(OpKind::SetStatus).filter(|op| op.end < first).count();
    if load < guarantees.load_min {
        reasons.push(format!(
            "{load} writes were acknowledged before the first fault, {} are required",
            guarantees.load_min
        ));
    }
    for kind in &guarantees.required_faults {
        if !history.faults.iter().any(|fault| fault.kind == *kind && fault.end.is_some()) {
            reasons.push(format!("no fault {kind:?} was injected and healed"));
        }
    }
    if history.dropped > 0 {
        reasons.push(format!("{} records were dropped", history.dropped));
    }
    let Some(quiet) = history.quiet_at else {
        reasons.push("the run never reached quiescence".into());
        return reasons;
    };
    let last = history.faults.iter().map(|f| f.end.unwrap_or(Micros::MAX)).max().unwrap_or(0);
    if quiet < last {
        reasons.push("quiescence was declared before the last fault had ended".into());
    }
    if let Some(op) = history.ops.iter().find(|op| op.kind.is_durable() && op.start > quiet) {
        reasons.push(format!("{} wrote at {} µs, after quiescence was declared", op.client, op.start));
    }
    let written: BTreeSet<&str> =
        history.ops.iter().filter(|op| op.serial.is_some()).map(|op| op.user.as_str()).collect();
    for user in written {
        if !history.pages.iter().any(|pages| pages.user == user) {
            reasons.push(format!("the history of {user} was not read"));
        }
        for node in &guarantees.nodes {
            if !history.reads.iter().any(|read| read.user == user && read.node == *node) {
                reasons.push(format!("{node} was not queried for {user} at the end"));
            }
        }
    }
    reasons
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::holding;

    fn reason(mutate: impl FnOnce(&mut History)) -> String {
        let mut history = holding();
        assert_eq!(validity(&history), [] as [String; 0]);
        mutate(&mut history);
        validity(&history).join("; ")
    }

    #[test]
    fn a_run_without_load_before_the_fault_is_invalid() {
        assert!(reason(|h| h.faults[0].start = 0).contains("before the first fault"));
    }

    #[test]
    fn a_run_without_its_fault_is_invalid() {
        assert!(reason(|h| drop(h.faults.remove(1))).contains("cut_off"));
        assert!(reason(|h| h.faults[1].end = None).contains("cut_off"), "one that never ended");
    }

    #[test]
    fn a_run_with_dropped_records_is_invalid() {
        assert!(reason(|h| h.dropped = 1).contains("dropped"));
    }

    #[test]
    fn a_run_that_did_not_quiesce_is_invalid() {
        assert!(reason(|h| h.quiet_at = None).contains("never reached quiescence"));
        assert!(reason(|h| h.quiet_at = Some(21_000_000)).contains("before the last fault"));
        assert!(reason(|h| h.quiet_at = Some(25_500_000)).contains("after quiescence was declared"));
    }

    #[test]
    fn a_run_without_final_reads_is_invalid() {
        assert!(reason(|h| drop(h.pages.remove(0))).contains("the history of alice"));
        assert!(reason(|h| h.reads.retain(|r| r.node != "n3")).contains("n3 was not queried"));
    }
}
