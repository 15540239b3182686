//! Serves the room queries of backends.

use super::{unavailable, unexpected};
use crate::{
    limits::{HOME_POLL_MS, HOME_WAIT_MS},
    messages::{
        grace::{GraceReply, GraceRequest},
        room::{RoomReply, RoomRequest, RoomSize},
    },
    node::Node,
};
use rollcall_api::{
    rooms::{EncodedMember, MemberPage, RoomPage, RoomSummary, RoomTotal},
    service::ServiceError,
};
use rollcall_presence::{MemberId, NodeInstance, PartitionId, RoomId};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::Instant;

impl Node {
    /// Sends a request to a home, and waits while it does not know all members yet. Also returns whether the response is stale: it is
    /// fresh only if the home has the members of all nodes in `live`.
    pub(super) async fn read_rooms(
        &self,
        partition: PartitionId,
        request: RoomRequest,
        live: Option<&[NodeInstance]>,
    ) -> Result<(RoomReply, bool), ServiceError> {
        let began = Instant::now();
        loop {
            let request = request.clone();
            let (reply, stale) = match live {
                None => (self.homes.request_room(partition, request).await?, true),
                Some(live) => {
                    match self
                        .homes
                        .request_grace(partition, GraceRequest::Read { request, live: live.to_vec() })
                        .await?
                    {
                        GraceReply::Read { reply, is_complete } => (reply, !is_complete),
                        _ => return Err(ServiceError::Internal),
                    }
                }
            };
            match reply {
                RoomReply::NotReady if began.elapsed() < Duration::from_millis(HOME_WAIT_MS) => {
                    tokio::time::sleep(Duration::from_millis(HOME_POLL_MS)).await;
                }
                RoomReply::NotReady => {
                    return Err(unavailable("the room's new partition leader is still rebuilding the member list"));
                }
                reply => return Ok((reply, stale)),
            }
        }
    }

    /// A page of a room's listed members.
    pub(in crate::service) async fn room_members(
        &self,
        id: &RoomId,
        after: Option<MemberId>,
        limit: usize,
    ) -> Result<MemberPage, ServiceError> {
        self.require_room_support()?;
        let one_more = u32::try_from(limit + 1).unwrap_or(u32::MAX);
        let request = RoomRequest::Members { room: id.clone(), after, limit: one_more };
        let live = self.nodes_for_fresh_read();
        let (reply, stale) = self.read_rooms(self.registry.rooms().partition_of(id), request, live.as_deref()).await?;
        match reply {
            RoomReply::Members { total, mut members } => {
                let more = members.len() > limit;
                members.truncate(limit);
                let next = members.last().filter(|_| more).map(|last| last.member.clone());
                let encoded =
                    members.iter().map(|m| EncodedMember::new(&m.member, &m.user, &m.device, &m.state, m.since));
                Ok(MemberPage { total, members: encoded.map(Arc::new).collect(), next, stale })
            }
            other => Err(unexpected(&other)),
        }
    }

    /// A page of all rooms, the largest first.
    pub(in crate::service) async fn largest_rooms(
        &self,
        after: Option<RoomTotal>,
        limit: usize,
    ) -> Result<RoomPage, ServiceError> {
        self.require_room_support()?;
        let after = after.map(|RoomTotal { total, room }| RoomSize { total, room });
        let request = RoomRequest::Largest { after, limit: u32::try_from(limit + 1).unwrap_or(u32::MAX) };
        let live = self.nodes_for_fresh_read();
        let requests =
            self.homes.partitions().iter().map(|home| self.read_rooms(home.id(), request.clone(), live.as_deref()));
        let (mut rooms, mut is_any_stale) = (Vec::new(), false);
        for (reply, stale) in futures::future::try_join_all(requests).await? {
            let RoomReply::Sizes(sizes) = reply else { return Err(unexpected(&reply)) };
            rooms.extend(sizes.into_iter().map(|RoomSize { total, room }| RoomSummary { room, total, stale }));
            is_any_stale |= stale;
        }
        rooms.sort_unstable_by(|a, b| (b.total, &b.room).cmp(&(a.total, &a.room)));
        let more = rooms.len() > limit;
        rooms.truncate(limit);
        let next = rooms.last().filter(|_| more).map(|last| RoomTotal { total: last.total, room: last.room.clone() });
        Ok(RoomPage { rooms, next, stale: is_any_stale })
    }

    /// How many are in each of these rooms.
    pub(in crate::service) async fn room_totals(&self, rooms: &[RoomId]) -> Result<Vec<RoomSummary>, ServiceError> {
        self.require_room_support()?;
        let live = self.nodes_for_fresh_read();
        let live = live.as_deref();
        let mut by_partition: BTreeMap<PartitionId, Vec<usize>> = BTreeMap::new();
        for (index, id) in rooms.iter().enumerate() {
            by_partition.entry(self.registry.rooms().partition_of(id)).or_default().push(index);
        }
        let requests = by_partition.iter().map(|(partition, of)| async move {
            let request = RoomRequest::Totals(of.iter().map(|index| rooms[*index].clone()).collect());
            Ok::<_, ServiceError>((of, self.read_rooms(*partition, request, live).await?))
        });
        let mut totals: Vec<RoomSummary> =
            rooms.iter().map(|room| RoomSummary { room: room.clone(), total: 0, stale: true }).collect();
        for (of, (reply, stale)) in futures::future::try_join_all(requests).await? {
            let RoomReply::Totals(found) = reply else { return Err(unexpected(&reply)) };
            of.iter()
                .zip(found)
                .for_each(|(index, total)| (totals[*index].total, totals[*index].stale) = (total, stale));
        }
        Ok(totals)
    }
}
