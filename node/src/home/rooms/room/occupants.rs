//! Who is in a room, for webhooks and services: the users of its listed members, and of those that would be listed if their users were visible.

use super::HomeRoom;
use crate::{
    home::rooms::{invisible::InvisibleMember, origin::ReportOrigin},
    wire::{
        announcement::HeldSession,
        room::{InvisibleSession, RoomMember},
    },
};
use rollcall_presence::{MemberId, NodeInstance, UserId, occupancy::Occupant};

impl HomeRoom {
    /// Sets whether a webhook names this room. If so, all its users count as touched.
    pub(in crate::home::rooms) fn set_named(&mut self, is_named: bool) {
        self.touched = is_named.then(|| self.listed_users().chain(self.invisible.users()).cloned().collect());
    }

    /// The users whose members have joined or left since the last call, if a webhook names this room.
    pub(in crate::home::rooms) fn take_touched(&mut self) -> impl Iterator<Item = Occupant> {
        let users = self.touched.iter_mut().flat_map(std::mem::take);
        users.map(|user| Occupant { room: self.room.clone(), user })
    }

    /// Whether the user has a member that is listed, or would be if the user were visible.
    pub(in crate::home::rooms) fn has_user(&self, user: &UserId) -> bool {
        self.invisible.has_user(user) || self.listed_users().any(|other| other == user)
    }

    fn listed_users(&self) -> impl Iterator<Item = &UserId> {
        self.members.values().chain(&self.hidden).map(|held| &held.shown.user)
    }

    pub(super) fn touch(&mut self, user: &UserId) {
        if let Some(touched) = &mut self.touched {
            touched.push(user.clone());
        }
    }

    /// Makes a session an invisible member instead of a listed one, unless a later report has been applied.
    pub(in crate::home::rooms) fn join_invisibly(&mut self, from: ReportOrigin<'_>, joining: InvisibleSession) {
        let InvisibleSession { session, listed } = joining;
        let known = self.invisible.get(&session.id);
        if self.is_outdated(from, &session) {
            return;
        }
        if self.by_session.contains_key(&session.id)
            || known
                .is_none_or(|known| known.attachment < session.attachment || known.listed.is_some() != listed.is_some())
        {
            self.leave(from, &session);
            if self.by_session.contains_key(&session.id) {
                return; // its listed member is newer
            }
            listed.iter().for_each(|listed| self.touch(&listed.user));
        }
        self.invisible.insert(from, session, listed);
    }

    /// The total and a page of members, each with whether it is invisible. Nothing updates the invisible members of a node that
    /// `is_gone`, so they are left out.
    pub(in crate::home::rooms) fn page_with_invisible(
        &self,
        after: Option<&MemberId>,
        limit: usize,
        is_gone: impl Fn(&NodeInstance) -> bool,
    ) -> (u64, Vec<(RoomMember, bool)>) {
        let invisible: Vec<_> = self.invisible.iter().filter(|member| !is_gone(&member.node)).collect();
        let listed = invisible.iter().filter_map(|member| Some((member.listed.as_ref()?, true)));
        let all = self.members.values().map(|held| (&held.shown, false)).chain(listed);
        let mut page: Vec<_> = all.filter(|(shown, _)| Some(&shown.member) > after).collect();
        page.sort_unstable_by_key(|(shown, _)| &shown.member);
        let page = page.into_iter().take(limit).map(|(shown, is_invisible)| (shown.clone(), is_invisible));
        (self.total() + invisible.len() as u64, page.collect())
    }

    /// Removes the invisible member of a session, unless it is newer than the report `from`.
    pub(super) fn forget_invisible(&mut self, from: ReportOrigin<'_>, session: &HeldSession) {
        if self.invisible.get(&session.id).is_some_and(|known| !known.is_newer_than(from, session))
            && let Some(user) = self.invisible.remove(&session.id)
        {
            self.touch(&user);
        }
    }

    pub(super) fn remove_invisible(&mut self, which: impl Fn(&InvisibleMember) -> bool) {
        self.invisible.remove_all(which).iter().for_each(|user| self.touch(user));
    }
}
