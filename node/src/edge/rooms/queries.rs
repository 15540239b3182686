//! Serves the room queries of backends.

use super::Rooms;
use crate::{
    base::limits::{HOME_POLL_MS, HOME_WAIT_MS},
    edge::local_rooms::reporting::HOME_NOT_READY,
    wire::{
        call::{self, RoomCall},
        room::{RoomMember, RoomReply, RoomSize},
    },
};
use rollcall_api::{
    rooms::{EncodedMember, MemberPage, RoomPage, RoomSummary, RoomTotal},
    service::ServiceError,
};
use rollcall_presence::{MemberId, NodeInstance, PartitionId, RoomId, UserId, limits::PAGE_MAX};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;

/// The first `limit` of these members. Each comes with the value of its field `invisible`, if it has that field.
fn member_page(mut members: Vec<(RoomMember, Option<bool>)>, limit: usize, total: u64, stale: bool) -> MemberPage {
    let more = members.len() > limit;
    members.truncate(limit);
    let next = members.last().filter(|_| more).map(|(last, _)| last.member.clone());
    let encoded = members.iter().map(|(m, invisible)| {
        Arc::new(EncodedMember::with_invisible(&m.member, &m.user, &m.device, &m.state, m.since, *invisible))
    });
    MemberPage { total, members: encoded.collect(), next, stale }
}

impl Rooms {
    /// Sends a request to a home, and waits while it does not know all members yet. Also returns whether the response is stale: it is
    /// fresh only if the home has the members of all nodes in `live`.
    pub(crate) async fn read_rooms<R>(
        &self,
        partition: PartitionId,
        call: RoomCall<R>,
        live: Option<&[NodeInstance]>,
    ) -> Result<(R, bool), ServiceError> {
        let began = Instant::now();
        loop {
            let request = call.request.clone();
            let (reply, is_complete) = match live {
                None => (self.homes.request_room(partition, request).await?, false),
                Some(live) => {
                    self.homes.request_partition(partition, call::room_of_nodes(request, live.to_vec())).await?
                }
            };
            match reply {
                RoomReply::NotReady if began.elapsed() < Duration::from_millis(HOME_WAIT_MS) => {
                    tokio::time::sleep(Duration::from_millis(HOME_POLL_MS)).await;
                }
                RoomReply::NotReady => return Err(HOME_NOT_READY),
                reply => return Ok((call.reply.extract(reply)?, !is_complete)),
            }
        }
    }

    /// A page of a room's listed members.
    pub(crate) async fn room_members(
        &self,
        id: &RoomId,
        after: Option<MemberId>,
        limit: usize,
        with_invisible: bool,
    ) -> Result<MemberPage, ServiceError> {
        let one_more = u32::try_from(limit + 1).unwrap_or(u32::MAX);
        let (partition, live) = (self.registry.rooms().partition_of(id), self.nodes_for_fresh_read());
        if !with_invisible {
            let request = call::room_members(id.clone(), after, one_more);
            let ((total, members), stale) = self.read_rooms(partition, request, live.as_deref()).await?;
            return Ok(member_page(members.into_iter().map(|member| (member, None)).collect(), limit, total, stale));
        }
        let ((total, members), stale) =
            self.read_rooms(partition, call::all_room_members(id.clone(), after, one_more), live.as_deref()).await?;
        Ok(member_page(
            members.into_iter().map(|(member, is_invisible)| (member, Some(is_invisible))).collect(),
            limit,
            total,
            stale,
        ))
    }

    /// The users of a room's listed, visible members.
    pub(crate) async fn room_users(&self, id: &RoomId) -> Result<BTreeSet<UserId>, ServiceError> {
        let (partition, mut users, mut after) = (self.registry.rooms().partition_of(id), BTreeSet::new(), None);
        loop {
            let request = call::room_members(id.clone(), after, PAGE_MAX as u32);
            let ((_, members), _) = self.read_rooms(partition, request, None).await?;
            after = members.get(PAGE_MAX - 1).map(|last| last.member.clone());
            users.extend(members.into_iter().map(|member| member.user));
            if after.is_none() {
                return Ok(users);
            }
        }
    }

    /// A page of all rooms, the largest first.
    pub(crate) async fn largest_rooms(&self, after: Option<RoomTotal>, limit: usize) -> Result<RoomPage, ServiceError> {
        let after = after.map(|RoomTotal { total, room }| RoomSize { total, room });
        let request = || call::largest_rooms(after.clone(), u32::try_from(limit + 1).unwrap_or(u32::MAX));
        let live = self.nodes_for_fresh_read();
        let requests =
            self.homes.partitions().iter().map(|home| self.read_rooms(home.id(), request(), live.as_deref()));
        let (mut rooms, mut is_any_stale) = (Vec::new(), false);
        for (sizes, stale) in futures::future::try_join_all(requests).await? {
            rooms.extend(sizes.into_iter().map(|RoomSize { total, room }| RoomSummary {
                room,
                total,
                stale,
                users: None,
            }));
            is_any_stale |= stale;
        }
        rooms.sort_unstable_by(|a, b| (b.total, &b.room).cmp(&(a.total, &a.room)));
        let more = rooms.len() > limit;
        rooms.truncate(limit);
        let next = rooms.last().filter(|_| more).map(|last| RoomTotal { total: last.total, room: last.room.clone() });
        Ok(RoomPage { rooms, next, stale: is_any_stale })
    }

    /// How many are in each of these rooms, and optionally the first users.
    pub(crate) async fn room_totals(
        &self,
        rooms: &[RoomId],
        with_users: bool,
    ) -> Result<Vec<RoomSummary>, ServiceError> {
        let live = self.nodes_for_fresh_read();
        let live = live.as_deref();
        let mut by_partition: BTreeMap<PartitionId, Vec<usize>> = BTreeMap::new();
        for (index, id) in rooms.iter().enumerate() {
            by_partition.entry(self.registry.rooms().partition_of(id)).or_default().push(index);
        }
        let requests = by_partition.iter().map(|(partition, of)| async move {
            let request = call::room_totals(of.iter().map(|index| rooms[*index].clone()).collect(), with_users);
            Ok::<_, ServiceError>((of, self.read_rooms(*partition, request, live).await?))
        });
        let mut totals: Vec<RoomSummary> =
            rooms.iter().map(|room| RoomSummary { room: room.clone(), total: 0, stale: true, users: None }).collect();
        for (of, (found, stale)) in futures::future::try_join_all(requests).await? {
            for (index, (total, users)) in of.iter().zip(found) {
                let summary = &mut totals[*index];
                (summary.total, summary.stale, summary.users) = (total, stale, with_users.then_some(users));
            }
        }
        Ok(totals)
    }
}
