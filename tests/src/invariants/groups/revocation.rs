//! Leaving a group revokes access.
//!
//! No watch, roster or read shows what a user wrote after the acknowledgment of leaving the last shared group, or of blocking the viewer.
//! If the viewer left, that holds from one second after the acknowledgment. A stale mark is no excuse.

use super::index::{GroupIndex, Shown, VIEWER_GRACE_US};
use crate::{
    history::{Micros, Relation},
    invariants::Verdict,
};

/// Checks every presence whose text says when it was written.
pub(super) fn check(index: &GroupIndex<'_>) -> Verdict {
    let mut verdict = Verdict::of("leaving a group revokes access");
    for shown in index.shown() {
        let Some(written) = index.written_at(shown.presence) else { continue };
        verdict.check(denial(index, &shown, written).map(|reason| {
            let Shown { viewer, at, roster, user, presence } = shown;
            let (version, place) = (presence.version, roster.unwrap_or("a watch or read"));
            format!("{viewer} got version {version} of {user} in {place} at {at} µs, written at {written} µs: {reason}")
        }));
    }
    verdict
}

/// Why the viewer must not be shown what was `written` then.
fn denial(index: &GroupIndex<'_>, shown: &Shown<'_>, written: Micros) -> Option<String> {
    let Shown { viewer, at, roster, user, .. } = *shown;
    if !index.may_be(user, &Relation::Blocks(viewer.to_owned()), false, &(written..=at)) {
        return Some("the user had blocked the viewer".into());
    }
    let groups_of = |member: &str, since: Micros| -> Vec<&str> {
        let possible = index.relations.iter().filter(|relation| index.may_be(member, relation, true, &(since..=at)));
        let groups = possible.filter_map(|relation| match relation {
            Relation::MemberOf(group) => Some(group.as_str()),
            Relation::Blocks(_) => None,
        });
        groups.filter(|group| roster.is_none_or(|roster| roster == *group)).collect()
    };
    let (of_user, of_viewer) = (groups_of(user, written), groups_of(viewer, written.saturating_sub(VIEWER_GRACE_US)));
    let is_shared = of_user.iter().any(|group| of_viewer.contains(group));
    (!is_shared).then(|| format!("the user was in {of_user:?}, and the viewer in {of_viewer:?}"))
}
