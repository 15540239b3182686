//! Serves the room queries of backends.

use super::Rooms;
use crate::{
    base::limits::{HOME_POLL_MS, HOME_WAIT_MS},
    edge::local_rooms::reporting::HOME_NOT_READY,
    requests::{
        rooms::{ReadLargestRooms, ReadRoomMembers, ReadRoomTotals},
        table::RoutedRequest,
    },
    wire::room::{RoomMember, RoomSize},
};
use rollcall_api::{
    rooms::{EncodedMember, MemberPage, RoomPage, RoomSummary, RoomTotal},
    service::ServiceError,
};
use rollcall_presence::{MemberId, PartitionId, RoomId, UserId, limits::PAGE_MAX};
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
    /// Sends a request to a home, and waits while it does not know all members yet.
    pub(crate) async fn request_when_ready<T>(
        &self,
        partition: PartitionId,
        request: impl RoutedRequest<Reply = Option<T>>,
    ) -> Result<T, ServiceError> {
        let began = Instant::now();
        loop {
            if let Some(reply) = self.homes.request_partition(partition, request.clone()).await? {
                return Ok(reply);
            }
            if began.elapsed() >= Duration::from_millis(HOME_WAIT_MS) {
                return Err(HOME_NOT_READY);
            }
            tokio::time::sleep(Duration::from_millis(HOME_POLL_MS)).await;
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
        let (partition, live) =
            (self.registry.rooms().partition_of(id), self.nodes_for_fresh_read().unwrap_or_default());
        let request = ReadRoomMembers { room: id.clone(), after, limit: one_more, with_invisible, live };
        let ((total, members), stale) = self.request_when_ready(partition, request).await?;
        let members =
            members.into_iter().map(|(member, is_invisible)| (member, with_invisible.then_some(is_invisible)));
        Ok(member_page(members.collect(), limit, total, stale))
    }

    /// The users of a room's listed, visible members.
    pub(crate) async fn room_users(&self, id: &RoomId) -> Result<BTreeSet<UserId>, ServiceError> {
        let (partition, mut users, mut after) = (self.registry.rooms().partition_of(id), BTreeSet::new(), None);
        loop {
            let request = ReadRoomMembers {
                room: id.clone(),
                after,
                limit: PAGE_MAX as u32,
                with_invisible: false,
                live: Vec::new(),
            };
            let ((_, members), _) = self.request_when_ready(partition, request).await?;
            after = members.get(PAGE_MAX - 1).map(|(last, _)| last.member.clone());
            users.extend(members.into_iter().map(|(member, _)| member.user));
            if after.is_none() {
                return Ok(users);
            }
        }
    }

    /// A page of all rooms, the largest first.
    pub(crate) async fn largest_rooms(&self, after: Option<RoomTotal>, limit: usize) -> Result<RoomPage, ServiceError> {
        let after = after.map(|RoomTotal { total, room }| RoomSize { total, room });
        let live = self.nodes_for_fresh_read().unwrap_or_default();
        let request = ReadLargestRooms { after, limit: u32::try_from(limit + 1).unwrap_or(u32::MAX), live };
        let requests = self.homes.partitions().iter().map(|home| self.request_when_ready(home.id(), request.clone()));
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
        let live = &self.nodes_for_fresh_read().unwrap_or_default();
        let mut by_partition: BTreeMap<PartitionId, Vec<usize>> = BTreeMap::new();
        for (index, id) in rooms.iter().enumerate() {
            by_partition.entry(self.registry.rooms().partition_of(id)).or_default().push(index);
        }
        let requests = by_partition.iter().map(|(partition, of)| async move {
            let rooms = of.iter().map(|index| rooms[*index].clone()).collect();
            let request = ReadRoomTotals { rooms, with_users, live: live.clone() };
            Ok::<_, ServiceError>((of, self.request_when_ready(*partition, request).await?))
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
