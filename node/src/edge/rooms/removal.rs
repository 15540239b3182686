//! Removes members from a room against their will.
//!
//! A removal is stored with the user's sessions, for the nodes and gateways that miss it. It then visits each live node once. A rejoin moves
//! a member between nodes, and could slip past that. Rejoins are therefore rejected first, and each node waits for those in flight.

use super::Rooms;
use crate::{
    base::limits::HOME_WAIT_MS,
    edge::local_rooms::events::{ExitCause, MemberKey},
    requests::{rooms::EvictFromRoom, writes::Write},
    routing::peers::PeerError,
    wire::{error::HomeError, peer::PeerRequest},
};
use futures::future::join_all;
use rollcall_api::service::ServiceError;
use rollcall_presence::{Intent, MemberState, NodeInstance, NodeName, RoomId, UserId, message_codec};
use std::{sync::Arc, time::Duration};

/// Removes all connections of a user on the receiving node from a room.
#[derive(Debug)]
pub(crate) struct RemoveFromRoom {
    room: RoomId,
    user: UserId,
}
message_codec!(RemoveFromRoom { room, user });

impl PeerRequest for RemoveFromRoom {
    type Reply = ();
    type Server = Arc<Rooms>;

    async fn serve(self, rooms: &Arc<Rooms>, _: &NodeInstance) -> Option<()> {
        rooms.remove_from_room(&self.room, &self.user).await;
        // Until a restart is committed, homes keep the members of the earlier incarnation, which this one does not know.
        rooms.homes.peers().is_admitted().then_some(())
    }
}

impl Rooms {
    /// Removes all connections of a user on this node from a room.
    async fn remove_from_room(self: &Arc<Self>, id: &RoomId, user: &UserId) {
        let rooms = self.registry.rooms();
        let numbers = rooms.lock(rooms.partition_of(id)).connections_of(id, user);
        join_all(numbers.into_iter().map(|number| self.exit(MemberKey(id.clone(), number), ExitCause::Removed))).await;
    }

    /// Removes all connections of a user, on every node, from a room.
    pub(crate) async fn remove_everywhere(self: &Arc<Self>, id: &RoomId, user: &UserId) -> Result<(), ServiceError> {
        let partition = self.registry.rooms().partition_of(id);
        // Members whose node has stopped or died exist only at the home. They are removed even if a node does not respond.
        let evict = || self.request_when_ready(partition, EvictFromRoom { room: id.clone(), user: user.clone() });
        let store = self
            .homes
            .request(user, Write { user: user.clone(), intent: Intent::RemoveFromRoom(id.clone()), key: None });
        let (home, stored) = futures::join!(evict(), store);
        let is_confirmed = self.remove_on_all_nodes(id, user).await;
        // A home that has taken over meanwhile may have accepted a rejoin.
        let is_done = home? == evict().await? && is_confirmed && stored.is_ok();
        if is_done { Ok(()) } else { Err(HomeError::OutcomeUnknown.into()) }
    }

    /// Returns whether all live nodes have confirmed the removal.
    async fn remove_on_all_nodes(self: &Arc<Self>, id: &RoomId, user: &UserId) -> bool {
        self.remove_from_room(id, user).await;
        let removal = RemoveFromRoom { room: id.clone(), user: user.clone() };
        let others = self.homes.peers().live().into_iter().skip(1);
        let requests = others.map(|other| {
            let removal = &removal;
            async move {
                match self.homes.peers().request(&other.node, removal, Duration::from_millis(HOME_WAIT_MS)).await {
                    Ok(()) => true,
                    Err(error) => error == PeerError::Unreachable && self.is_drained(&other.node),
                }
            }
        });
        join_all(requests).await.into_iter().all(|is_done| is_done)
    }

    /// A removal does not wait for a draining node that it cannot reach, so such a node cannot confirm its members anymore.
    pub(super) fn may_miss_removals(&self) -> bool {
        let peers = self.homes.peers();
        self.is_drained(&peers.this().node) && peers.reachable() != peers.live()
    }

    /// Whether a node sends its clients away, as it does before an orderly stop.
    fn is_drained(&self, node: &NodeName) -> bool {
        let state = self.homes.peers().placement().members.get(node).map(|member| member.state);
        matches!(state, Some(MemberState::Draining | MemberState::Drained))
    }
}
