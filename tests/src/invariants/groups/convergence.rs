//! Rosters converge.
//!
//! At the end, each member follows exactly its groups. Every roster and watch equals what a service reads, and is not stale. The
//! memberships and blocks that the service reads are those that were acknowledged.

use super::index::GroupIndex;
use crate::{history::GroupRecord, invariants::Verdict};

/// Checks each member at the end.
pub(super) fn check(index: &GroupIndex<'_>) -> Verdict {
    let mut verdict = Verdict::of("rosters converge to the actual members");
    for record in index.records {
        let GroupRecord::End(end) = record else { continue };
        for (user, member) in &end.members {
            let wrong = index.relations.iter().copied().chain(&member.relations).find_map(|relation| {
                let holds = member.relations.contains(relation);
                let is_possible = index.may_be(user, relation, holds, &(end.at..=end.at));
                (!is_possible).then(|| format!("{relation:?} is {holds} for {user}, contrary to what was acknowledged"))
            });
            verdict.check(wrong.or_else(|| end.difference(user)));
        }
    }
    verdict
}
