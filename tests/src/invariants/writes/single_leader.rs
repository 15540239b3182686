//! One home commits per partition and term.
//!
//! No node ever reports a second leader for the same partition and term. If two homes gave the same version to different states,
//! `monotonic_versions` finds that.

use crate::{
    history::{History, ReportedLeader},
    invariants::Verdict,
};
use std::collections::BTreeMap;

/// Checks every recorded term of every partition.
#[must_use]
pub fn single_leader(history: &History) -> Verdict {
    let mut verdict = Verdict::of("one home commits per partition and term");
    let mut terms: BTreeMap<(u64, u64), Vec<&ReportedLeader>> = BTreeMap::new();
    for role in &history.roles {
        let told = terms.entry((role.partition, role.term)).or_default();
        if !told.iter().any(|other| other.leader == role.leader) {
            told.push(role);
        }
    }
    for ((partition, term), told) in terms {
        verdict.check((told.len() > 1).then(|| {
            let each = told.iter().map(|r| format!("{} ({} at {} µs)", r.leader, r.node, r.at)).collect::<Vec<_>>();
            format!("partition {partition} in term {term} is led by {}", each.join(" and by "))
        }));
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding};

    #[test]
    fn a_valid_history_passes() {
        let verdict = single_leader(&holding());
        assert!(verdict.holds() && verdict.checked == 2, "{verdict:?}");
    }

    #[test]
    fn two_homes_in_one_term_are_detected() {
        let told = broken_by(single_leader, |h| h.roles[0].leader = "n2".into());
        assert!(told.contains("in term 1 is led by n2") && told.contains("and by n3"), "{told}");
    }

    #[test]
    fn another_partition_or_term_may_have_another_home() {
        let mut history = holding();
        (history.roles[0].leader, history.roles[0].partition) = ("n2".into(), 5);
        assert!(single_leader(&history).holds());
    }
}
