//! Applies changes of users to orphans: listed members whose node has stopped, died, become unreachable or abandoned them.

use super::{Claim, HomeMember, HomeRoom, member_id, next_since};
use crate::{
    home::rooms::gateways::RoomGateways,
    wire::{
        announcement::HeldSession,
        room::{Orphan, RoomMember},
        user_state::UserSnapshot,
    },
};
use rollcall_presence::{NodeInstance, SessionId, UnixMs, UserId};

impl HomeMember {
    fn has_resuming_gateway(&self, gateways: &RoomGateways) -> bool {
        let gateway = self.session.as_ref().map_or(self.gateway, |session| session.id.gateway());
        gateway.is_some_and(|gateway| gateways.is_resuming(gateway))
    }
}

impl HomeRoom {
    /// The members, hidden or not, of all nodes that are not in `reachable`.
    pub(in crate::home::rooms) fn orphans(
        &self,
        reachable: &[NodeInstance],
        is_due: impl Fn(&UserId) -> bool,
    ) -> Vec<Orphan> {
        let all = self.members.values().chain(&self.hidden);
        all.filter(|held| held.is_abandoned() || !reachable.contains(&held.shown.node))
            .map(|held| &held.shown)
            .filter(|shown| is_due(&shown.user))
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
        let shown = RoomMember { member: member.clone(), since, device: session.device.clone(), ..held.shown };
        self.insert(shown, held.session, held.order, held.announcement);
        self.members.entry(member).and_modify(|new| (new.claim, new.gateway) = (held.claim, held.gateway));
    }

    /// Restarts the grace period of an orphan that belongs to a stream of `user`, whose gateway may take longer to join again. Returns whether
    /// it does.
    pub(in crate::home::rooms) fn keep_for_gateway(&mut self, orphan: &Orphan, user: &UserSnapshot, now: u64) -> bool {
        let Some(held) = self.members.get_mut(&orphan.member).filter(|held| held.shown.node == orphan.node) else {
            return false;
        };
        let own = user.sessions.iter().find(|session| held.belongs_to(&session.id, &self.room));
        held.gateway = own.and_then(|session| session.id.gateway());
        if held.gateway.is_some() {
            held.claim = Claim::Abandoned(now);
        }
        held.gateway.is_some()
    }

    /// Keeps the members of a lost node whose gateway is resuming. Returns whether any member is abandoned.
    pub(in crate::home::rooms) fn keep_resuming(
        &mut self,
        node: &NodeInstance,
        gateways: &RoomGateways,
        now: u64,
    ) -> bool {
        self.abandon_all(now, |held| held.shown.node == *node && held.has_resuming_gateway(gateways))
    }

    /// Keeps the members that a node's announcement lacks, if their clients may repeat the join: they have just moved there, or their
    /// gateway has resumed. Returns whether any member is abandoned.
    pub(in crate::home::rooms) fn keep_moved(
        &mut self,
        node: &NodeInstance,
        announcement: u64,
        gateways: &RoomGateways,
        now: u64,
    ) -> bool {
        self.abandon_all(now, |held| {
            let may_rejoin =
                held.claim == Claim::Moved || held.session.as_ref().is_some_and(|it| gateways.may_rejoin(it));
            held.shown.node == *node && held.announcement < announcement && may_rejoin
        })
    }

    /// Keeps the listed member of a connection whose node has dropped it. Returns whether its session is listed.
    pub(in crate::home::rooms) fn abandon(&mut self, session: &HeldSession, now: u64) -> bool {
        self.abandon_all(now, |held| {
            held.session.as_ref().is_some_and(|it| it.id == session.id && it.attachment <= session.attachment)
        });
        self.by_session.contains_key(&session.id)
    }

    fn abandon_all(&mut self, now: u64, which: impl Fn(&HomeMember) -> bool) -> bool {
        for held in self.members.values_mut().chain(&mut self.hidden).filter(|held| !held.is_abandoned() && which(held))
        {
            held.claim = Claim::Abandoned(now);
        }
        self.has_abandoned()
    }

    fn has_abandoned(&self) -> bool {
        self.members.values().chain(&self.hidden).any(HomeMember::is_abandoned)
    }

    /// Removes the abandoned members whose grace period is over, unless their gateway is resuming. Returns whether any are left.
    pub(in crate::home::rooms) fn expire_abandoned(
        &mut self,
        gateways: &RoomGateways,
        is_over: impl Fn(u64, &NodeInstance) -> bool,
    ) -> bool {
        self.remove_all(|held| {
            held.is_abandoned()
                && !held.has_resuming_gateway(gateways)
                && matches!(held.claim, Claim::Abandoned(since) if is_over(since, &held.shown.node))
        });
        self.has_abandoned()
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
