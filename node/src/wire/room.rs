//! The messages about rooms between the nodes that hold the sockets and the home of each room.

use super::{announcement::HeldSession, leader_term::LeaderTerm};
use bincode::{Decode, Encode};
use rollcall_presence::{Device, MemberId, Meta, NodeInstance, RoomId, SessionId, UnixMs, UserId, message_codec};
use sha2::{Digest, Sha256};

/// What a message about a room takes beside its members, bytes: ids of up to 128 bytes.
const UPDATE_BYTES: usize = 512;

/// Bytes of the hash in a member's id: too many for two members to share one.
const MEMBER_ID_BYTES: usize = 12;

/// The id of a session's membership in a room. It can be computed only from the session's id, by which a new home recognizes the member.
pub(crate) fn member_id(session: &SessionId, room: &RoomId, since: UnixMs) -> MemberId {
    let mut hash = Sha256::new();
    for part in [session.as_bytes(), room.as_bytes(), &since.to_le_bytes()] {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part);
    }
    let mut id = [0; MEMBER_ID_BYTES];
    id.copy_from_slice(&hash.finalize()[..MEMBER_ID_BYTES]);
    MemberId::from_hash(id)
}

/// A listed member, as every node of the room knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomMember {
    /// Its id, for as long as it stays.
    pub member: MemberId,
    pub user: UserId,
    /// Its device; `unknown` where the user hides devices.
    pub device: Device,
    pub state: Meta,
    /// When it came.
    pub since: UnixMs,
    /// The node that holds its socket.
    pub node: NodeInstance,
}
message_codec!(RoomMember { member, user, device, state, since, node });

impl RoomMember {
    /// Whether this is the member of `session`.
    pub(crate) fn belongs_to(&self, session: &SessionId, room: &RoomId) -> bool {
        member_id(session, room, self.since) == self.member
    }

    /// About how many bytes a member takes in a message.
    pub fn size(&self) -> usize {
        /// What it takes beside its state: ids of up to 128 bytes, and its node.
        const IDS_BYTES: usize = 512;
        IDS_BYTES + self.state.as_json().len()
    }
}

/// A new state of a listed member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedState {
    pub member: MemberId,
    /// Its state from now on.
    pub state: Meta,
}
message_codec!(ChangedState { member, state });

/// A place in the order of a room's changes. Later leader terms and changes compare as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct RoomVersion {
    pub term: u64,
    /// The number of the home's leader term on its node.
    pub leader_term: u64,
    /// The number of the change in that leader term, over all rooms of the partition.
    pub change: u64,
}

/// A change of a room, as its home sends it to every node of the room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomUpdate {
    pub room: RoomId,
    /// The version that the change was made to.
    pub after: RoomVersion,
    /// The version that it led to.
    pub version: RoomVersion,
    pub joined: Vec<RoomMember>,
    /// The members with a new state.
    pub changed: Vec<ChangedState>,
    pub left: Vec<MemberId>,
    /// How many there are now, including members that are only counted.
    pub total: u64,
}
message_codec!(RoomUpdate { room, after, version, joined, changed, left, total });

/// All listed members of a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomSnapshot {
    pub room: RoomId,
    pub version: RoomVersion,
    pub members: Vec<RoomMember>,
    /// How many there are, including members that are only counted.
    pub total: u64,
}
message_codec!(RoomSnapshot { room, version, members, total });

/// What a node has missed of a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoomDelta {
    /// The changes since the version that the node knows.
    Updates(Vec<RoomUpdate>),
    /// Everything.
    Snapshot(RoomSnapshot),
}
message_codec!(enum RoomDelta {
    0 => Updates(updates),
    1 => Snapshot(snapshot),
});

impl RoomDelta {
    /// About how many bytes this takes in a message.
    pub fn size(&self) -> usize {
        let members = |members: &[RoomMember]| members.iter().map(RoomMember::size).sum::<usize>();
        match self {
            Self::Snapshot(whole) => members(&whole.members),
            Self::Updates(updates) => {
                let states =
                    updates.iter().flat_map(|update| &update.changed).map(|changed| changed.state.as_json().len());
                states.sum::<usize>()
                    + updates.iter().map(|update| UPDATE_BYTES + members(&update.joined)).sum::<usize>()
            }
        }
    }
}

/// A session that is, or wants to be, a listed member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoiningSession {
    /// The session, and the connection's place among those that have held it.
    pub session: HeldSession,
    pub user: UserId,
    pub device: Device,
    pub state: Meta,
    /// A new membership must not begin before this. Otherwise a membership that ended in the same millisecond would have the same id.
    pub not_before: UnixMs,
}
message_codec!(JoiningSession { session, user, device, state, not_before });

/// A member whose user is invisible. Only room webhooks and services see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvisibleSession {
    /// The session, and the connection's place among those that have held it.
    pub session: HeldSession,
    /// How a service sees it; `None` if it is only counted.
    pub listed: Option<RoomMember>,
}
message_codec!(InvisibleSession { session, listed });

/// What a node reports about one of its sessions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    /// Nothing: only the number of counted members may have changed.
    Nothing,
    /// The session is a listed member, in this state.
    Joins(JoiningSession),
    /// The session is not a listed member.
    Leaves(HeldSession),
    /// The session is an invisible member.
    JoinsInvisibly(InvisibleSession),
}
message_codec!(enum MemberChange {
    0 => Nothing,
    1 => Joins(session),
    2 => Leaves(session),
    3 => JoinsInvisibly(session),
});

impl MemberChange {
    /// The session that is a member after this change.
    pub(crate) fn joining(&self) -> Option<&HeldSession> {
        match self {
            Self::Joins(JoiningSession { session, .. }) | Self::JoinsInvisibly(InvisibleSession { session, .. }) => {
                Some(session)
            }
            _ => None,
        }
    }
}

/// A listed member that no reachable node holds.
#[derive(Debug, Clone)]
pub(crate) struct Orphan {
    pub(crate) room: RoomId,
    pub(crate) user: UserId,
    pub(crate) member: MemberId,
    pub(crate) node: NodeInstance,
}

/// A change of a room on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomReport {
    pub instance: NodeInstance,
    pub room: RoomId,
    /// Rises with each report of the node. A report that comes late must not undo a later one.
    pub order: u64,
    pub change: MemberChange,
    /// How many members on the node are only counted.
    pub counted: u32,
    /// The version that the node knows.
    pub known: Option<RoomVersion>,
}
message_codec!(RoomReport { instance, room, order, change, counted, known });

/// The membership of a listed member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    pub member: MemberId,
    pub since: UnixMs,
}
message_codec!(Membership { member, since });

/// A listed member whose socket the announcing node holds, or held a moment ago.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnnouncedMember {
    pub session: HeldSession,
    /// How others see it.
    pub shown: RoomMember,
}
message_codec!(AnnouncedMember { session, shown });

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnnouncedRoom {
    pub room: RoomId,
    /// As in [`RoomReport`].
    pub order: u64,
    /// How many members on the node are only counted.
    pub counted: u32,
    /// The node's own listed members.
    pub own: Vec<AnnouncedMember>,
    /// The members on other nodes that this node's clients are shown. A new home shows those of a dead node for a while longer.
    pub others: Vec<RoomMember>,
}
message_codec!(AnnouncedRoom { room, order, counted, own, others });

impl AnnouncedRoom {
    /// About how many bytes the room takes in an announcement.
    pub fn size(&self) -> usize {
        let members = self.own.iter().map(|own| &own.shown).chain(&self.others);
        UPDATE_BYTES + members.map(RoomMember::size).sum::<usize>()
    }
}

/// A page of what a node announces to a new home about the rooms of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomAnnouncement {
    pub instance: NodeInstance,
    /// The home that it is for.
    pub leader_term: LeaderTerm,
    pub is_first: bool,
    /// Whether this is the last page. Members of the node that are on no page have left.
    pub is_last: bool,
    pub rooms: Vec<AnnouncedRoom>,
}
message_codec!(RoomAnnouncement { instance, leader_term, is_first, is_last, rooms });

impl RoomAnnouncement {
    /// The node's own sessions on this page, and the `invisible` ones that come with it.
    pub(crate) fn sessions<'a>(
        &'a self,
        invisible: &'a [(RoomId, InvisibleSession)],
    ) -> impl Iterator<Item = (&'a RoomId, &'a HeldSession)> {
        let visible = self.rooms.iter().flat_map(|room| room.own.iter().map(|own| (&room.room, &own.session)));
        visible.chain(invisible.iter().map(|(room, member)| (room, &member.session)))
    }
}

/// A room, and the version that a node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownRoom {
    pub room: RoomId,
    /// The version; `None` if the node knows nothing yet.
    pub known: Option<RoomVersion>,
}
message_codec!(KnownRoom { room, known });

/// How many are in a room.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoomSize {
    /// How many, including members that are only counted.
    pub total: u64,
    pub room: RoomId,
}
message_codec!(RoomSize { total, room });

/// What has caused a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReportKind {
    /// A join that needs no earlier membership, or a leave.
    Join,
    /// A join with `resume`. It is `Unconfirmed` unless the session is still a listed member.
    Rejoin,
    /// A change of a member that has joined before. If the home lacks it, it may have been removed.
    Update,
}
message_codec!(enum ReportKind {
    0 => Join,
    1 => Rejoin,
    2 => Update,
});

/// What a node tells or asks the home of rooms about its own members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoomRequest {
    /// Something changed on a node. The node is notified of the room's changes from now on.
    Report {
        report: RoomReport,
        kind: ReportKind,
        /// The stream that has requested it. The report is `Outdated` if the gateway has a newer connection.
        stream: Option<HeldSession>,
    },
    /// A node requests the updates that it has missed.
    CatchUp { instance: NodeInstance, rooms: Vec<KnownRoom> },
    /// No one on the node is in these rooms anymore.
    Forget { instance: NodeInstance, rooms: Vec<RoomId> },
    /// The node is stopping. Its counted members are about to be counted on other nodes.
    Stopping(NodeInstance),
    /// A node announces everything, because the home is new to it.
    Announce {
        /// The rooms and their visible members.
        page: RoomAnnouncement,
        /// Invisible members, each with its room.
        invisible: Vec<(RoomId, InvisibleSession)>,
        /// Their order, as in [`RoomReport`].
        order: u64,
        /// The sessions on this page whose removal the node may have missed.
        unconfirmed: Vec<SessionId>,
    },
    /// Whether each of these sessions is missing from its room.
    Missing(Vec<(RoomId, SessionId)>),
    /// The next announcement lacks members whose sessions have moved, and may have yet to join again.
    Incomplete,
    /// A connection leaves a room that it is not in, but an earlier connection of its session may be. Unlike a `Report`, this neither
    /// returns the room nor subscribes the node.
    Leave {
        instance: NodeInstance,
        room: RoomId,
        /// As in [`RoomReport`].
        order: u64,
        /// The session. That of a stream is checked as in `Report`.
        session: HeldSession,
    },
}
message_codec!(enum RoomRequest {
    0 => Report { report, kind, stream },
    1 => CatchUp { instance, rooms },
    2 => Forget { instance, rooms },
    3 => Stopping(instance),
    4 => Announce { page, invisible, order, unconfirmed },
    5 => Missing(members),
    6 => Incomplete,
    7 => Leave { instance, room, order, session },
});

/// The reply to a [`RoomRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoomReply {
    /// To `Report`.
    Reported {
        /// The membership of the member that entered.
        membership: Option<Membership>,
        /// What the node had missed, this change included.
        delta: RoomDelta,
        /// How many there are now. The updates may not have it yet, because a new total alone is not sent immediately.
        total: u64,
    },
    /// To `Report`: there are as many as there may be. Nothing has changed.
    Full {
        /// How many there may be.
        max: u64,
    },
    /// To `Report`: a newer connection holds the session. Nothing has changed.
    Outdated,
    /// The home does not know all members yet, because some nodes have not announced theirs. Nothing has changed.
    NotReady,
    /// To `CatchUp`: the missed updates of as many of the rooms as fit into one message, in request order.
    Missed(Vec<RoomDelta>),
    /// To everything that needs no other response.
    Done,
    /// To `Missing`, in request order.
    Missing(Vec<bool>),
    /// To the `Report` of a rejoin: the session is not a listed member, or may have been removed. Nothing has changed.
    Unconfirmed,
}
message_codec!(enum RoomReply {
    0 => Reported { membership, delta, total },
    1 => Full { max },
    2 => Outdated,
    3 => NotReady,
    4 => Missed(deltas),
    5 => Done,
    6 => Missing(members),
    7 => Unconfirmed,
});
