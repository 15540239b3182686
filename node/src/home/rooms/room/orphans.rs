//! Applies changes of users to orphans: listed members whose node has stopped, died or become unreachable.

use super::{HomeMember, HomeRoom, member_id, next_since};
use crate::messages::{grace::UserSnapshot, room::RoomMember};
use rollcall_presence::{MemberId, NodeInstance, RoomId, SessionId, UnixMs, UserId};

/// A listed member that no reachable node holds.
#[derive(Debug, Clone)]
pub(crate) struct Orphan {
    pub(crate) room: RoomId,
    pub(crate) user: UserId,
    member: MemberId,
    node: NodeInstance,
}

impl HomeRoom {
    /// The members, hidden or not, of all nodes that are not in `reachable`.
    pub(in crate::home::rooms) fn orphans(&self, reachable: &[NodeInstance]) -> Vec<Orphan> {
        let all = self.members.values().chain(&self.hidden).map(|held| &held.shown);
        all.filter(|shown| !reachable.contains(&shown.node))
            .map(|RoomMember { member, user, node, .. }| Orphan {
                room: self.room.clone(),
                user: user.clone(),
                member: member.clone(),
                node: node.clone(),
            })
            .collect()
    }

    /// Hides, shows or removes an orphan. Does nothing if its session has joined on another node in the meantime.
    pub(in crate::home::rooms) fn update_orphan(
        &mut self,
        orphan: &Orphan,
        user: &UserSnapshot,
        now: UnixMs,
        max: u32,
    ) {
        let hidden_at = self.hidden.iter().position(|held| held.shown.member == orphan.member);
        let held = hidden_at.map(|at| &self.hidden[at]).or_else(|| self.members.get(&orphan.member));
        let Some(held) = held.filter(|held| held.shown.node == orphan.node) else { return };
        let session = user.sessions.iter().find(|session| held.belongs_to(&session.id, &self.room));
        let stays_as_it_is = session.is_some_and(|session| match hidden_at {
            Some(_) => user.is_invisible || self.members.len() >= max as usize,
            None => !user.is_invisible && session.device == held.shown.device,
        });
        if stays_as_it_is {
            return;
        }
        self.touch(&orphan.user);
        let held = match hidden_at {
            Some(at) => Some(self.hidden.swap_remove(at)),
            None => self.remove(&orphan.member),
        };
        let (Some(held), Some(session)) = (held, session) else { return };
        if user.is_invisible {
            self.hidden.push(held);
            return;
        }
        let since = next_since(held.shown.since, now);
        let member = member_id(&session.id, &self.room, since);
        let shown = RoomMember { member, since, device: session.device.clone(), ..held.shown };
        self.insert(shown, held.session, held.order, held.announcement);
    }

    /// Drops the hidden orphan of a session that a node holds again.
    pub(super) fn forget_hidden(&mut self, session: &SessionId) {
        if !self.hidden.is_empty() {
            let room = self.room.clone();
            self.remove_hidden(|held| held.belongs_to(session, &room));
        }
    }

    pub(super) fn remove_hidden(&mut self, mut which: impl FnMut(&HomeMember) -> bool) {
        let gone: Vec<HomeMember> = self.hidden.extract_if(.., |held| which(held)).collect();
        gone.iter().for_each(|held| self.touch(&held.shown.user));
    }
}
