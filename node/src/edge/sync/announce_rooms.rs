//! Announces this node's rooms to a new home.

use super::{
    driver::{HomeLost, HomeSync},
    fence,
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{ENTRIES_PER_PAGE, INVISIBLE_MEMBERS_PER_PAGE},
    },
    edge::local_rooms::room::{LocalMember, LocalRoom},
    wire::{
        announcement::HeldSession,
        leader_term::LeaderTerm,
        peer::{PeerReply, PeerRequest},
        request::{HomeReply, HomeRequest},
        room::{RoomAnnouncement, RoomReply, RoomRequest},
    },
};
use rollcall_presence::{PartitionId, SessionId};
use std::collections::BTreeSet;

impl HomeSync {
    /// Reports to the home of a partition which members of its rooms are on this node, even if there are none: the home waits for that.
    pub(crate) async fn announce_rooms(
        &self,
        partition: PartitionId,
        leader_term: &LeaderTerm,
    ) -> Result<(), HomeLost> {
        let (rooms, instance) = (self.registry.rooms(), self.registry.instance());
        let _announcing = rooms.announcing(partition).await;
        if rooms.is_stopping() {
            self.send_to_rooms(partition, RoomRequest::Stopping(instance.clone())).await?;
        }
        self.check_declared_dead();
        self.drop_superseded(partition).await?;
        let visible = rooms.announcement(partition, instance, leader_term);
        let mut pages: Vec<_> = visible.into_iter().map(|rooms| (rooms, Vec::new())).collect();
        let invisible = rooms.invisible_members(partition, instance);
        pages.extend(invisible.chunks(INVISIBLE_MEMBERS_PER_PAGE).map(|members| (Vec::new(), members.to_vec())));
        let (last, order) = (pages.len() - 1, rooms.next_order());
        let unconfirmed = self.unconfirmed_sessions(partition);
        for (number, (rooms, invisible)) in pages.into_iter().enumerate() {
            let page = RoomAnnouncement {
                instance: instance.clone(),
                leader_term: leader_term.clone(),
                is_first: number == 0,
                is_last: number == last,
                rooms: if injected_bugs::is_active(InjectedBug::RoomsNotAnnounced) { Vec::new() } else { rooms },
            };
            let on_page =
                Vec::from_iter(page.sessions(&invisible).filter_map(|(_, held)| unconfirmed.get(&held.id).cloned()));
            let request = if on_page.is_empty() {
                RoomRequest::Announce { page, invisible, order }
            } else {
                RoomRequest::AnnounceUnconfirmed(page, invisible, order, on_page)
            };
            self.send_to_rooms(partition, request).await?;
        }
        Ok(())
    }

    /// The sessions whose removal from a room of this partition this node may have missed.
    fn unconfirmed_sessions(&self, partition: PartitionId) -> BTreeSet<SessionId> {
        let session = |local: &LocalMember| Some(local.session.as_ref().filter(|_| local.is_unconfirmed)?.id.clone());
        self.registry.rooms().of_partition(partition).iter().flat_map(|room| room.map_members(session)).collect()
    }

    /// Drops the members that an announcement would bring back, although their sessions have ended or moved on. Withholds those that
    /// may have been removed.
    async fn drop_superseded(&self, partition: PartitionId) -> Result<(), HomeLost> {
        let rooms = self.registry.rooms();
        let members: Vec<_> = rooms.of_partition(partition).iter().flat_map(LocalRoom::reported_members).collect();
        let mut is_missing = Vec::new();
        for page in members.chunks(ENTRIES_PER_PAGE) {
            let request =
                RoomRequest::Missing(page.iter().map(|it| (it.room.id.clone(), it.session.id.clone())).collect());
            // A new home does not know yet who is missing.
            let RoomReply::Missing(flags) = self.request_rooms(partition, request).await? else { break };
            is_missing.extend(flags);
        }
        let (mut doubtful, is_dropped) =
            (Vec::new(), |at: usize| *is_missing.get(at).unwrap_or(&members[at].is_removed));
        for (at, member) in members.iter().enumerate() {
            if is_dropped(at) {
                member.room.set_unconfirmed(member.number);
                doubtful.push((at, &member.user, member.session.clone()));
            } else if at < is_missing.len() {
                member.room.set_withheld(member.number, false);
            } else if member.is_outdated {
                // A resumed session may be about to join again, so only an ended one counts. No connection is newer than this.
                doubtful.push((at, &member.user, HeldSession { attachment: u32::MAX, ..member.session.clone() }));
            }
        }
        let sessions = doubtful.iter().map(|(at, user, session)| (*at, *user, session)).collect();
        let withholding =
            self.withhold_removed(doubtful.iter().map(|(at, ..)| (&members[*at], is_dropped(*at))).collect());
        let (superseded, is_undecided) = futures::join!(fence::superseded(&self.homes, sessions), withholding);
        if is_undecided || !superseded.is_empty() {
            rooms.node_losses.lock().dropped_at.insert(partition, self.clock.monotonic_ms());
        }
        for at in superseded {
            let member = &members[at];
            rooms.leave(member.number, &member.room.id);
            member.room.remove(member.number);
        }
        let has_dropped = rooms.node_losses.lock().dropped_at.contains_key(&partition);
        if has_dropped {
            self.send_to_rooms(partition, RoomRequest::Incomplete).await?;
        }
        Ok(())
    }

    async fn send_to_rooms(&self, partition: PartitionId, request: RoomRequest) -> Result<(), HomeLost> {
        (self.request_rooms(partition, request).await? == RoomReply::Done).then_some(()).ok_or(HomeLost)
    }

    async fn request_rooms(&self, partition: PartitionId, request: RoomRequest) -> Result<RoomReply, HomeLost> {
        let request = HomeRequest::Room(Box::new(request));
        match self.request_once(partition, PeerRequest::Home { partition, request }).await? {
            PeerReply::Home(Ok(HomeReply::Room(reply))) => Ok(*reply),
            _ => Err(HomeLost),
        }
    }
}
