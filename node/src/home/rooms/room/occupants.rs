//! Who is in a room, for webhooks: the users of its listed members, and of those that would be listed if their users were visible.

use super::{HomeRoom, ReportOrigin};
use crate::messages::{announcement::HeldSession, room::InvisibleSession};
use rollcall_presence::{NodeInstance, UserId, occupancy::Occupant};

/// The member of an invisible user. It is in no list and no total.
#[derive(Debug)]
pub(super) struct InvisibleMember {
    pub(super) user: UserId,
    attachment: u32,
    pub(super) node: NodeInstance,
    order: u64,
    pub(super) announcement: u64,
}

impl InvisibleMember {
    /// Whether this was reported after the report `from`, which is about the connection of `session`.
    fn is_newer_than(&self, from: ReportOrigin<'_>, session: &HeldSession) -> bool {
        self.attachment > session.attachment || (self.node == *from.instance && self.order > from.order)
    }
}

impl HomeRoom {
    /// Sets whether a webhook names this room. If so, all its users count as touched.
    pub(in crate::home::rooms) fn set_named(&mut self, is_named: bool) {
        self.touched = is_named.then(|| self.users().cloned().collect());
    }

    /// The users whose members have joined or left since the last call, if a webhook names this room.
    pub(in crate::home::rooms) fn take_touched(&mut self) -> impl Iterator<Item = Occupant> {
        let users = self.touched.iter_mut().flat_map(std::mem::take);
        users.map(|user| Occupant { room: self.room.clone(), user })
    }

    /// Whether the user has a member that is listed, or would be if the user were visible.
    pub(in crate::home::rooms) fn has_user(&self, user: &UserId) -> bool {
        self.users().any(|other| other == user)
    }

    fn users(&self) -> impl Iterator<Item = &UserId> {
        let listed = self.members.values().chain(&self.hidden).map(|held| &held.shown.user);
        listed.chain(self.invisible.values().map(|held| &held.user))
    }

    pub(super) fn touch(&mut self, user: &UserId) {
        if let Some(touched) = &mut self.touched {
            touched.push(user.clone());
        }
    }

    /// Makes a session an invisible member instead of a listed one, unless a later report has been applied.
    pub(in crate::home::rooms) fn join_invisibly(&mut self, from: ReportOrigin<'_>, joining: InvisibleSession) {
        let InvisibleSession { session, user } = joining;
        let known = self.invisible.get(&session.id);
        if self.has_left(from, &session) || known.is_some_and(|known| known.is_newer_than(from, &session)) {
            return;
        }
        if known.is_none_or(|known| known.attachment < session.attachment) {
            self.leave(from, &session);
            if self.by_session.contains_key(&session.id) {
                return; // its listed member is newer
            }
            self.touch(&user);
        }
        let ReportOrigin { instance, order, announcement } = from;
        let member =
            InvisibleMember { user, attachment: session.attachment, node: instance.clone(), order, announcement };
        self.invisible.insert(session.id, member);
    }

    /// Removes the invisible member of a session, unless it is newer than the report `from`.
    pub(super) fn forget_invisible(&mut self, from: ReportOrigin<'_>, session: &HeldSession) {
        if self.invisible.get(&session.id).is_some_and(|known| !known.is_newer_than(from, session))
            && let Some(member) = self.invisible.remove(&session.id)
        {
            self.touch(&member.user);
        }
    }

    pub(super) fn remove_invisible(&mut self, which: impl Fn(&InvisibleMember) -> bool) {
        let gone: Vec<_> = self.invisible.extract_if(|_, member| which(member)).collect();
        gone.iter().for_each(|(_, member)| self.touch(&member.user));
    }
}
