//! The latest leaves of connections that were not in their rooms. A room rejects late joins of the sessions that have left it, but such a
//! leave neither creates the room nor keeps it.

use super::{origin::ReportOrigin, room::HomeRoom};
use crate::{base::limits::ROOM_LEFT_KEPT, wire::announcement::HeldSession};
use rollcall_presence::{NodeInstance, RoomId};
use std::collections::VecDeque;

#[derive(Debug)]
struct Leave {
    room: RoomId,
    instance: NodeInstance,
    order: u64,
    session: HeldSession,
}

#[derive(Debug, Default)]
pub(super) struct RecentLeaves(VecDeque<Leave>);

impl RecentLeaves {
    pub(super) fn push(&mut self, from: ReportOrigin<'_>, room: RoomId, session: HeldSession) {
        self.0.push_back(Leave { room, instance: from.instance.clone(), order: from.order, session });
        if self.0.len() > ROOM_LEFT_KEPT {
            self.0.pop_front();
        }
    }

    /// Applies the leaves of `id` to its newly created `room`.
    pub(super) fn replay(&self, id: &RoomId, room: &mut HomeRoom) {
        for Leave { instance, order, session, .. } in self.0.iter().filter(|leave| leave.room == *id) {
            room.leave(ReportOrigin { instance, order: *order, announcement: 0 }, session);
        }
    }
}
