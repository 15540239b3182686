//! Each frame about a group fits the roster that the client holds.
//!
//! `online` is the roster's length, versions never fall, and nothing follows `unfollowed`. Only users who are held can be gone, and only
//! after going offline, leaving the group, or a block: a lost home makes no one gone.

use super::index::{GroupIndex, VIEWER_GRACE_US};
use crate::{
    history::{GroupRecord, Presence, Relation, RosterFrame, RosterFrameKind},
    invariants::Verdict,
};
use std::collections::BTreeMap;

/// What one connection holds of a group.
#[derive(Default)]
struct Roster<'a> {
    members: BTreeMap<&'a str, &'a Presence>,
    /// The highest version of each user, also of those who are gone.
    highest: BTreeMap<&'a str, u64>,
}

/// Checks every frame.
pub(super) fn check(index: &GroupIndex<'_>) -> Verdict {
    let mut verdict = Verdict::of("roster frames fit what the client holds");
    let mut rosters: BTreeMap<_, Roster<'_>> = BTreeMap::new();
    for record in index.records {
        let GroupRecord::Frame(frame @ RosterFrame { viewer, connection, at, kind, group, .. }) = record else {
            continue;
        };
        let key = (viewer, connection, group);
        if *kind == RosterFrameKind::Followed {
            rosters.entry(key).or_default();
        }
        let misfit = match rosters.get_mut(&key) {
            None => Some("the group is not followed".to_owned()),
            Some(_) if *kind == RosterFrameKind::Unfollowed => rosters.remove(&key).and(None),
            Some(roster) => roster.apply(index, frame),
        };
        verdict.check(misfit.map(|misfit| format!("{viewer} got {kind:?} for {group} at {at} µs, but {misfit}")));
    }
    verdict
}

impl<'a> Roster<'a> {
    /// Applies a frame, and returns what does not fit.
    fn apply(&mut self, index: &GroupIndex<'_>, frame: &'a RosterFrame) -> Option<String> {
        let mut gone: Vec<&str> = frame.gone.iter().map(String::as_str).collect();
        if frame.kind != RosterFrameKind::Changes {
            gone.extend(self.members.keys().filter(|user| !frame.presences.contains_key(**user)));
        }
        let mut misfits = Vec::new();
        for user in gone {
            match self.members.remove(user) {
                Some(held) if may_be_gone(index, frame, user, held) => {}
                Some(held) => misfits.push(format!("{user} had no reason to be gone after version {}", held.version)),
                None => misfits.push(format!("{user} is gone without being held")),
            }
        }
        for (user, presence) in &frame.presences {
            self.members.insert(user, presence);
            if let Some(highest) = self.highest.insert(user, presence.version).filter(|seen| *seen > presence.version) {
                misfits.push(format!("{user} falls from version {highest} to {}", presence.version));
            }
            misfits.extend(presence.is_offline().then(|| format!("{user} is offline")));
        }
        let (held, online) = (self.members.len(), frame.online);
        misfits.extend((held != online).then(|| format!("{held} are held and {online} online")));
        misfits.into_iter().next()
    }
}

/// Whether anything may have removed `user` from the roster after the presence `held`, and before the frame.
fn may_be_gone(index: &GroupIndex<'_>, frame: &RosterFrame, user: &str, held: &Presence) -> bool {
    let (viewer, written) = (&frame.viewer, index.written_at(held).unwrap_or(0));
    let (since_write, with_grace) = (written..=frame.at, written.saturating_sub(VIEWER_GRACE_US)..=frame.at);
    index.may_be(user, &Relation::MemberOf(frame.group.clone()), false, &since_write)
        || index.may_be(user, &Relation::Blocks(viewer.clone()), true, &since_write)
        || index.may_be(viewer, &Relation::Blocks(user.to_owned()), true, &with_grace)
        || may_have_gone_offline(index, frame, user, held)
}

/// Whether `user` has an offline version after `held`, and before everything that was written after the frame.
fn may_have_gone_offline(index: &GroupIndex<'_>, frame: &RosterFrame, user: &str, held: &Presence) -> bool {
    let later = index.shown().filter(|shown| shown.user == user && index.written_at(shown.presence) > Some(frame.at));
    let between = held.version..later.map(|shown| shown.presence.version).min().unwrap_or(u64::MAX);
    index.records.iter().any(
        |record| matches!(record, GroupRecord::Offline { user: of, version } if of == user && between.contains(version)),
    )
}
