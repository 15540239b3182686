//! What a client with a connection knows, and how that differs from what it should know once the cluster is quiet.

use super::{
    commits::{Commits, Entry},
    roster::RosterView,
    watch::Watch,
    workload::Workload,
};
use rollcall_api::rooms::{EncodedMember, RoomChanges, RoomList};
use rollcall_presence::{GroupId, MemberId, Meta, RoomId, SessionId, UserId};
use std::{collections::BTreeMap, sync::Arc};

/// The listed members of a room, with their states.
pub(super) type Members = BTreeMap<MemberId, Meta>;

pub(super) fn members_of(members: &[Arc<EncodedMember>]) -> Members {
    members.iter().map(|member| (member.member.clone(), member.state.clone())).collect()
}

/// A client's copy of a room.
pub(super) struct RoomView {
    pub(super) me: MemberId,
    /// The last acknowledged state of its own member.
    pub(super) state: Meta,
    pub(super) members: Members,
    pub(super) total: u64,
}

impl RoomView {
    /// Replaces the list. Returns the members that are gone.
    pub(super) fn replace(&mut self, list: &RoomList) -> Vec<MemberId> {
        self.total = list.total;
        let before = std::mem::replace(&mut self.members, members_of(&list.members));
        before.into_keys().filter(|member| !self.members.contains_key(member)).collect()
    }

    /// Applies changes. Returns whether they fit the list: only unknown members join, and only known ones change or leave.
    pub(super) fn apply(&mut self, changes: &RoomChanges) -> bool {
        self.total = changes.total;
        let mut fits = true;
        for member in &changes.left {
            fits &= self.members.remove(member).is_some();
        }
        for (members, is_known) in [(&changes.joined, false), (&changes.changed, true)] {
            for member in members {
                fits &= self.members.insert(member.member.clone(), member.state.clone()).is_some() == is_known;
            }
        }
        fits
    }
}

/// What one connection knows.
pub(super) struct View {
    pub(super) user: UserId,
    pub(super) session: SessionId,
    /// Whether it watches the user's contacts instead of a fixed set of users.
    pub(super) follows_contacts: bool,
    /// Whether the client has all the watches and rooms that it wants by now.
    pub(super) is_complete: bool,
    pub(super) watches: BTreeMap<UserId, Watch>,
    pub(super) rooms: BTreeMap<RoomId, RoomView>,
    pub(super) rosters: BTreeMap<GroupId, RosterView>,
}

impl View {
    /// A user whose presence is stale, outdated, missing, or wrongly shown or hidden.
    pub(super) fn wrong_presence(&self, commits: &Commits, users: &[UserId]) -> Option<String> {
        let viewer = &self.user;
        users.iter().filter(|subject| *subject != viewer).find_map(|subject| {
            let is_watched = !self.follows_contacts || commits.has(&Entry::contact(viewer, subject));
            let is_allowed = commits.permissions(viewer, subject, u64::MAX..=u64::MAX) == [true];
            let expected = is_watched.then(|| (if is_allowed { commits.latest_version(subject) } else { 0 }, false));
            let shown = self.watches.get(subject).and_then(|watch| watch.shown.as_ref());
            let shown = shown.map(|presence| (presence.version, presence.stale));
            (shown != expected)
                .then(|| format!("{viewer} has (version, stale) {shown:?} of {subject}, not {expected:?}"))
        })
    }

    /// A group that is wrongly followed or not followed, or whose roster is stale or outdated.
    pub(super) fn wrong_roster(&self, workload: &Workload) -> Option<String> {
        let (viewer, commits) = (&self.user, workload.commits());
        workload.groups.iter().find_map(|group| {
            match (self.rosters.get(group), commits.has(&Entry::member(viewer, group))) {
                (Some(roster), true) => {
                    roster.difference(&commits, viewer, &workload.users, workload.world.roster_limit)
                }
                (Some(_), false) => Some(format!("{viewer} still follows {group}")),
                (None, true) => Some(format!("{viewer} cannot follow {group}")),
                (None, false) => None,
            }
        })
    }
}

/// The members that `room` should have: one for each connection that has joined it.
pub(super) fn expected_members<'a>(views: impl Iterator<Item = &'a View>, room: &RoomId) -> Members {
    views.filter_map(|view| view.rooms.get(room)).map(|own| (own.me.clone(), own.state.clone())).collect()
}
