//! Requests that keep rooms correct while sessions are in their grace period.

use super::room::{RoomReply, RoomRequest};
use bincode::{Decode, Encode};
use rollcall_presence::{
    Audience, Device, ManualStatus, NodeInstance, Privacy, Session, SessionId, StatusSetting, UserId,
};

/// The device that rooms show for users who hide theirs.
pub const HIDDEN_DEVICE: &str = "unknown";

/// A live session, as rooms show it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ShownSession {
    /// The session.
    pub id: SessionId,
    /// Its device, or [`HIDDEN_DEVICE`].
    pub device: Device,
}

/// Everything about a user that decides how the user's members appear in rooms.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct UserSnapshot {
    /// Whether the user is invisible.
    pub is_invisible: bool,
    /// The live sessions. A deleted user has none.
    pub sessions: Vec<ShownSession>,
}

impl UserSnapshot {
    /// The snapshot of a user with this manual status, privacy and sessions.
    pub fn new<'a>(setting: &StatusSetting, privacy: Privacy, sessions: impl Iterator<Item = &'a Session>) -> Self {
        let shown = sessions.filter_map(|session| {
            let device = match privacy.devices {
                Audience::Contacts => session.device.clone(),
                Audience::Nobody => Device::new(HIDDEN_DEVICE).ok()?,
            };
            Some(ShownSession { id: session.id.clone(), device })
        });
        Self { is_invisible: setting.status == ManualStatus::Invisible, sessions: shown.collect() }
    }
}

/// A request to the home of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum GraceRequest {
    /// Return the snapshots of these users, all of this partition.
    Users(Vec<UserId>),
    /// Return how much longer sessions of lost nodes are in their grace period.
    Remaining {
        /// The nodes that the sender considers live.
        live: Vec<NodeInstance>,
    },
    /// Read rooms, and report whether members may be missing.
    Read {
        /// The read.
        request: RoomRequest,
        /// The nodes that the sender considers live.
        live: Vec<NodeInstance>,
    },
}

/// The response to a [`GraceRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum GraceReply {
    /// To `Users`, in the order of the request.
    Users(Vec<UserSnapshot>),
    /// To `Remaining`, in ms. `None` until the home has checked its sessions against the same live nodes.
    Remaining(Option<u64>),
    /// To `Read`.
    Read {
        /// The result.
        reply: RoomReply,
        /// Whether the home has the members of every live node.
        is_complete: bool,
    },
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::{
        announcement::HeldSession,
        peer::PeerMessage,
        request::{HomeReply, HomeRequest},
    };
    use rollcall_presence::{NodeName, RoomId, codec::encode};

    #[test]
    fn the_encoding_is_pinned() {
        let node = NodeInstance { node: NodeName::new("n").unwrap(), generation: 2 };
        let request = |request| encode(&HomeRequest::Grace(Box::new(request)));
        assert_eq!(request(GraceRequest::Users(vec![UserId::new("a").unwrap()])), [21, 0, 1, 1, b'a']);
        assert_eq!(request(GraceRequest::Remaining { live: vec![node.clone()] }), [21, 1, 1, 1, b'n', 2]);
        let read = GraceRequest::Read { request: RoomRequest::Totals(Vec::new()), live: Vec::new() };
        assert_eq!(request(read), [21, 2, 6, 0, 0]);
        assert_eq!(encode(&RoomRequest::Stopping(node)), [8, 1, b'n', 2]);

        let reply = |reply| encode(&HomeReply::Grace(Box::new(reply)));
        let id = SessionId::new("s").unwrap();
        let sessions = vec![ShownSession { id: id.clone(), device: Device::new("d").unwrap() }];
        let users = GraceReply::Users(vec![UserSnapshot { is_invisible: true, sessions }]);
        assert_eq!(reply(users), [17, 0, 1, 1, 1, 1, b's', 1, b'd']);
        assert_eq!(reply(GraceReply::Remaining(Some(7))), [17, 1, 1, 7]);
        assert_eq!(reply(GraceReply::Read { reply: RoomReply::Done, is_complete: true }), [17, 2, 8, 1]);

        let (room, session) = (RoomId::new("r").unwrap(), HeldSession { id, attachment: 3 });
        assert_eq!(encode(&PeerMessage::SessionMoved { room, session }), [5, 1, b'r', 1, b's', 3]);
    }
}
