//! A majority stays available during a fault.
//!
//! While a node is killed, paused or cut off, every user who writes has a write acknowledged again within the time limit, and can be read
//! without being stale. Users who have most of their replicas on lost nodes are left out: nobody can stand in for those.

use super::automatic_recovery::{Moment, check_moments, is_alone};
use crate::{
    history::{CUT_OFF, Fault, History, KILL, Micros, PAUSE},
    invariants::Verdict,
};

/// Checks all users who wrote or were read after fewer than half of the nodes were lost, if these nodes stayed away for longer than the
/// time limit.
#[must_use]
pub fn majority_available(history: &History) -> Verdict {
    let mut verdict = Verdict::of("a majority stays available during a fault");
    let moments: Vec<Moment<'_>> =
        history.faults.iter().enumerate().filter_map(|(number, fault)| loss(history, number, fault)).collect();
    check_moments(history, &moments, &mut verdict);
    verdict
}

/// The moment at which a fault takes away fewer than half of the nodes. `None` if the fault is another one, or ends before the others must
/// have taken over.
fn loss<'a>(history: &History, number: usize, fault: &'a Fault) -> Option<Moment<'a>> {
    let (at, until) = (fault.start, fault.start + history.guarantees.failover_us);
    let is_loss = [KILL, PAUSE, CUT_OFF].contains(&fault.kind.as_str());
    let outnumbered = is_loss && fault.nodes.len() * 2 < history.guarantees.nodes.len();
    let lasts = fault.end.unwrap_or(Micros::MAX) > until;
    let what = format!("{} of {} began", fault.kind, fault.nodes.join(", "));
    let lost = &fault.nodes;
    (outnumbered && lasts && is_alone(history, number, at, until)).then_some(Moment { at, until, what, lost })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::{OpKind, Presence, ReportedLeader, RequestOutcome},
        invariants::sample::{broken_by, holding, presence, read},
    };

    /// Alice opens a session while n3 is down, and gets no answer.
    fn in_vain(history: &mut History) {
        history
            .ops
            .iter_mut()
            .filter(|op| op.kind == OpKind::OpenSession)
            .for_each(|op| op.outcome = RequestOutcome::Unknown);
    }

    #[test]
    fn a_valid_history_passes() {
        let verdict = majority_available(&holding());
        assert!(verdict.holds() && verdict.checked == 1, "{verdict:?}");
    }

    #[test]
    fn a_late_failover_from_a_killed_node_is_detected() {
        let told = broken_by(majority_available, in_vain);
        assert!(told.contains("kill of n3 began"), "{told}");
    }

    #[test]
    fn a_paused_or_isolated_node_also_requires_a_failover() {
        for kind in [PAUSE, CUT_OFF] {
            let told = broken_by(majority_available, |h| {
                h.faults[0].kind = kind.into();
                in_vain(h);
            });
            assert!(told.contains(&format!("{kind} of n3 began")), "{told}");
        }
    }

    #[test]
    fn a_user_with_only_stale_reads_is_detected_unless_they_come_from_the_down_node() {
        let stale = Presence { stale: true, ..presence("dnd", Some("s-a-2"), 3) };
        let reads = |h: &mut History, node| {
            h.ops.retain(|op| op.kind != OpKind::Read);
            h.ops.extend([4_200, 4_600, 9_500].map(|at| read(at, stale.clone(), node)));
        };
        let told = broken_by(majority_available, |h| reads(h, "n1"));
        assert!(told.contains("alice has only stale reads"), "{told}");
        let mut history = holding();
        reads(&mut history, "n3");
        assert!(majority_available(&history).holds());
    }

    #[test]
    fn a_user_with_a_majority_of_replicas_on_lost_nodes_is_not_checked() {
        let mut history = holding();
        in_vain(&mut history);
        history.roles.clear();
        let role = |replicas: [&str; 3]| ReportedLeader {
            at: 0,
            node: "n1".into(),
            partition: 0,
            term: 1,
            leader: "n1".into(),
            replicas: replicas.map(str::to_owned).to_vec(),
        };
        history.roles.push(role(["n1", "n2", "n3"]));
        assert!(!majority_available(&history).holds(), "n1 and n2 are left");
        history.faults[0].nodes = vec!["n2".into(), "n3".into()];
        history.guarantees.nodes.extend(["n4".into(), "n5".into()]);
        let verdict = majority_available(&history);
        assert!(verdict.holds() && verdict.checked == 0, "{verdict:?}");
    }

    #[test]
    fn a_fault_that_ends_before_the_deadline_is_not_checked() {
        let mut history = holding();
        in_vain(&mut history);
        history.faults[0].end = Some(4_900_000);
        let verdict = majority_available(&history);
        assert!(verdict.holds() && verdict.checked == 0, "{verdict:?}");
    }
}
