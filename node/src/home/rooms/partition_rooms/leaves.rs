//! Leaves that do not subscribe their node to the room: of a connection that is not in it, and of a replaced gateway's stream.

use super::{Moment, PartitionRooms, RoomUpdates};
use crate::{
    home::rooms::origin::ReportOrigin,
    wire::{announcement::HeldSession, room::RoomReply},
};
use rollcall_presence::RoomId;

impl PartitionRooms {
    /// Ends the membership that an earlier connection of `session` may have.
    pub(super) fn leave(
        &mut self,
        from: ReportOrigin<'_>,
        id: RoomId,
        session: HeldSession,
        now: Moment,
        updates: &mut RoomUpdates,
    ) -> RoomReply {
        if self.gateways.is_replaced(&session) {
            self.leave_replaced(from, &id, &session, now, updates);
            return RoomReply::Outdated;
        }
        self.gateways.note_left(&id, &session.id);
        if let Some(room) = self.rooms.get_mut(&id) {
            room.leave(from, &session);
            self.publish_changes(&id, now, updates);
        }
        self.recent_leaves.push(from, id, session);
        RoomReply::Done
    }

    /// Applies the leave of a stream whose gateway has a newer connection. A node drops a member before it reports the leave, so nothing
    /// else would end this one.
    pub(super) fn leave_replaced(
        &mut self,
        from: ReportOrigin<'_>,
        id: &RoomId,
        stream: &HeldSession,
        now: Moment,
        updates: &mut RoomUpdates,
    ) {
        let Some(room) = self.rooms.get_mut(id) else { return };
        if self.gateways.may_rejoin(stream) && room.abandon(stream, now.monotonic_ms) {
            self.has_abandoned = true;
        } else {
            self.gateways.await_resuming();
            room.leave(from, stream);
            self.publish_changes(id, now, updates);
        }
    }
}
