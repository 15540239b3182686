//! The messages between nodes on the presence lane, each in an envelope with a version.
//!
//! Their bytes must never change: the tags in `encoding.rs`, or else the order of the variants, and tests with golden bytes keep them
//! fixed. Bytes that do not decode completely and within the limits are rejected.

use super::{
    announcement::{AnnouncementPage, Corrections, HeldSession},
    batch::{self, PartitionGrants, PartitionRequest, SubscribeBatch},
    grace::{PastPause, PauseReport},
    leader_term::LeaderTerm,
    member_feed::FeedCursor,
    polling::{MailboxReply, MailboxRequest},
    rebalance::RebalanceShare,
    request::{HomeError, HomeReply, HomeRequest, Update},
    resume::{HomeDigest, PageChanges, ResumePage},
    retired::Retired,
    settings::SettingsExchange,
    stats::{GatewayReport, HistoryRequest, NodeDetails, PointsByNode},
    top::TopReport,
};
use crate::base::limits::OPENS_PER_REQUEST;
use bincode::{Decode, Encode};
use rollcall_cluster::backup::BackupPage;
use rollcall_presence::{NodeInstance, NodeName, PartitionId, RoomId, SessionId, UnixMs, UserId, codec};

/// The version of these messages. Nodes of this version and of the previous one can run together.
const VERSION: u8 = 1;

/// What an envelope contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EnvelopeKind {
    Request = 1,
    Reply = 2,
    Message = 3,
}

/// A request to a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerRequest {
    /// For the home of a partition.
    Home { partition: PartitionId, request: HomeRequest },
    /// For any node with a replica, which serves it from its store and marks the response as stale.
    Replica { partition: PartitionId, request: HomeRequest },
    /// A step of an announcement: a node sends a home all its connections and watches.
    Announce {
        partition: PartitionId,
        /// The node that announces.
        instance: NodeInstance,
        step: AnnouncementStep,
    },
    /// What the node reports about itself.
    Report,
    /// Gives the next home of a partition the times that only the current one knows.
    Transfer {
        partition: PartitionId,
        /// When sessions were last seen.
        last_seen: Vec<SessionSeen>,
    },
    /// For a home that the sender cannot reach: the node passes it on, once.
    Relay {
        /// The home.
        to: NodeName,
        partition: PartitionId,
        request: HomeRequest,
    },
    /// For the home of a partition: a page of its users, for a backup.
    Section {
        partition: PartitionId,
        /// The number of the backup.
        backup: u64,
        /// The ticket that came with the previous page; `None` for the first one.
        ticket: Option<u64>,
    },
    /// Remove all connections of a user on this node from a room.
    RemoveFromRoom { room: RoomId, user: UserId },
    /// The node's current warnings.
    Warnings,
    /// Exchanges reports of settings.
    Settings(SettingsExchange),
    /// The replicas that are too far behind the node.
    LaggingReplicas,
    /// For the homes of several partitions, a batch for each viewer. The response has the partitions of one after the other.
    Subscribe(Vec<SubscribeBatch>),
    /// Recent points.
    History(HistoryRequest),
    /// The node's disk usage and lags.
    Details,
    /// The pauses of grace periods.
    Pauses {
        /// Whether the sender is overloaded, which pauses them.
        is_overloaded: bool,
    },
    /// The gateways that are connected to the node.
    Gateways,
    /// For the homes of several partitions: whether their member feeds have nothing after these cursors.
    FeedCursors {
        /// The node that has subscribed.
        instance: NodeInstance,
        cursors: Vec<(PartitionId, FeedCursor)>,
    },
    /// Close the sockets above the mean.
    Rebalance(RebalanceShare),
    /// The node's largest sources of load.
    Top,
    /// Like `Home`, for the opens of several connections.
    Opens { partition: PartitionId, requests: Vec<HomeRequest> },
    /// How many more sockets the node accepts.
    FreeSockets,
    /// The recent pauses of grace periods, for a node that has started.
    PastPauses,
    /// For the mailbox of a polling client.
    Mailbox(MailboxRequest),
}

impl PeerRequest {
    /// The batched subscribes in this request.
    pub(crate) fn subscribes(&self) -> &[SubscribeBatch] {
        if let Self::Subscribe(batches) = self { batches } else { &[] }
    }

    /// How many users this request subscribes to.
    pub(crate) fn subscribed_users(&self) -> usize {
        match self {
            Self::Subscribe(batches) => {
                batches.iter().flat_map(|batch| &batch.partitions).map(|of| of.subjects.len()).sum()
            }
            Self::Home { request, .. } | Self::Replica { request, .. } | Self::Relay { request, .. } => match request {
                HomeRequest::Subscribe { subjects, .. } => subjects.len(),
                _ => 0,
            },
            _ => 0,
        }
    }
}

/// A warning of a node, with the fields that it has in the cluster status.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReportedWarning {
    /// The kind of warning.
    pub code: String,
    /// What is wrong and what to do.
    pub detail: String,
    /// The affected nodes.
    pub nodes: Vec<NodeName>,
}

/// A page of a partition's users, for a backup.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SectionPage {
    /// The ticket for requesting the next page from this node.
    pub ticket: u64,
    pub page: BackupPage,
}

/// Why a home gives no page of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum SectionError {
    /// Too many sections are being read here.
    Busy = 0,
    /// This node cannot confirm that it is the home, or no longer has a replica.
    NoHome = 1,
    /// The section that was begun is lost, and must start over.
    Broken = 2,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum AnnouncementStep {
    /// The announcement begins. The node reads its state only after the response.
    Begin,
    /// One page of it.
    Page(LeaderTerm, AnnouncementPage),
    /// The announcement is complete, except for connections from this number on.
    End(LeaderTerm, u64),
    /// One page of a resumed announcement.
    Resume(LeaderTerm, ResumePage),
    /// Between announcements: what the home knows of the node.
    Digest,
}

/// When a session was last seen.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SessionSeen {
    pub user: UserId,
    pub session: SessionId,
    /// When it was seen, by the wall clock.
    pub at: UnixMs,
    /// In a leadership transfer, how long ago that was, ms, for use in deadlines. Otherwise how much longer the partition was alive after
    /// that.
    pub ago_ms: u64,
}

/// The response to a request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum PeerReply {
    /// To `Home` and `Replica`.
    Home(Result<HomeReply, HomeError>),
    /// The node is not the home. Nothing was done.
    NotLeader {
        /// The node that may be the home.
        leader: Option<NodeName>,
    },
    /// To `Announce` with `Begin`.
    Begun {
        /// The home.
        leader_term: LeaderTerm,
        /// The number of the last batch sent to the node.
        number: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// To `Announce` with `Page`: the home's corrections.
    Corrected(Corrections),
    /// Reserves its tag.
    Compared(Retired),
    Report(NodeReport),
    /// To everything that needs no other response.
    Done,
    Section(Result<SectionPage, SectionError>),
    /// Reserves its tag.
    Recent(Retired),
    Warnings(Vec<ReportedWarning>),
    Settings(SettingsExchange),
    LaggingReplicas(Vec<rollcall_cluster::ReplicaLag>),
    /// To `Subscribe`, in request order. `None` for a partition that the node cannot serve at once.
    Subscribed(Vec<Option<PartitionGrants>>),
    /// To `Announce` with `Resume`; `None` if the home cannot resume from that point.
    Resumed(Option<PageChanges>),
    /// To `Announce` with `Digest`.
    Digest(Box<HomeDigest>),
    History(PointsByNode),
    Details(Box<NodeDetails>),
    /// Reserves its tag.
    LocalMembers(Retired),
    Pauses(PauseReport),
    Gateways(Vec<GatewayReport>),
    /// To `FeedCursors`, in request order: whether the cursor covers every change that was acknowledged before the request was sent.
    FeedCursors(Vec<bool>),
    /// To `Rebalance`: how many sockets the node has yet to close.
    Rebalancing(u64),
    Top(TopReport),
    /// To `Opens`, in request order.
    Opened(Vec<Result<HomeReply, HomeError>>),
    FreeSockets(u64),
    /// To `PastPauses`, oldest first.
    PastPauses(Vec<PastPause>),
    Mailbox(MailboxReply),
}

/// What a node reports about itself.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct NodeReport {
    /// How long it has run.
    pub uptime_s: u64,
    /// Sessions of the users that it is the home of.
    pub sessions: u64,
    pub connections: u64,
    pub user_actors: u64,
    /// How many partitions it is the home of.
    pub partitions_led: u32,
    /// How many partitions it has a replica of.
    pub partitions_held: u32,
    /// Its resident memory.
    pub rss_bytes: Option<u64>,
    /// The partitions that it is the home of.
    pub led: Vec<LeaderReport>,
    /// The last entry applied by each of its replicas.
    pub applied: Vec<(PartitionId, u64)>,
}

/// A partition, as its home reports it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LeaderReport {
    /// The partition.
    pub id: PartitionId,
    pub term: u64,
    /// The last committed entry.
    pub committed: Option<u64>,
    /// How many users it has.
    pub users: u64,
    /// How many of them have a live session.
    pub online: u64,
    /// The members of the group, each with the last entry that is known to be on its disk.
    pub matched: Vec<(NodeName, Option<u64>)>,
}

/// A message that needs no response.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum PeerMessage {
    /// For the home of a partition.
    Request { partition: PartitionId, request: HomeRequest },
    /// From a home to a node that holds sockets.
    UpdateBatch(UpdateBatch),
    /// The sender is now the home of a partition.
    TermStarted {
        partition: PartitionId,
        /// The home.
        leader_term: LeaderTerm,
    },
    /// From a home to its replicas: when sessions were last seen.
    LastSeen {
        partition: PartitionId,
        /// The sessions and times.
        last_seen: Vec<SessionSeen>,
    },
    /// To the home of a partition, for its log: a request that it did not serve.
    Failed {
        partition: PartitionId,
        /// The id that the client got.
        request_id: String,
        /// The code of the problem that the client got.
        code: String,
    },
    /// A resumed session has joined or left a room on the sender, so the member of an older connection is obsolete.
    SessionMoved {
        room: RoomId,
        /// The session, with the attachment that the sender holds.
        session: HeldSession,
    },
    /// For the homes of several partitions, in order.
    Requests(Vec<PartitionRequest>),
    /// The sender leads a partition without a read lease. It may have been deposed, so this must not affect routing.
    LeaseLapsed(PartitionId),
    /// During an overload, the sessions that wait for a resume at the sender's homes have reached a new low.
    StormProgress,
    /// The mailbox has changed for which the request with this ticket waits.
    WakePoll(u64),
}

/// All updates that one log entry, or one user's actor, has for one node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UpdateBatch {
    pub partition: PartitionId,
    /// The leader term of the home.
    pub leader_term: LeaderTerm,
    /// The number of this batch among those from this home to this node, so that a missing one is noticed.
    pub number: u64,
    pub updates: Vec<Update>,
}

fn encode_envelope(kind: EnvelopeKind, mut body: Vec<u8>) -> Vec<u8> {
    body.extend([kind as u8, VERSION]);
    body
}

fn decode_envelope<T: Decode<()>>(kind: EnvelopeKind, bytes: &[u8]) -> Option<T> {
    let [body @ .., kind_found, version] = bytes else { return None };
    if *version != VERSION || *kind_found != kind as u8 {
        tracing::warn!(version, kind_found, "received a peer message of an unexpected version or kind");
        return None;
    }
    codec::decode(body).map_err(|error| tracing::warn!(%error, "received a malformed peer message")).ok()
}

fn reject_oversized<T>() -> Option<T> {
    tracing::warn!("received a peer message with too many items");
    None
}

/// Encodes a request: the value, then its kind and the version.
#[must_use]
pub fn encode_request(request: &PeerRequest) -> Vec<u8> {
    encode_envelope(EnvelopeKind::Request, codec::encode(request))
}

#[must_use]
pub fn decode_request(bytes: &[u8]) -> Option<PeerRequest> {
    match decode_envelope(EnvelopeKind::Request, bytes)? {
        PeerRequest::Subscribe(subscribes) if !batch::fits(&subscribes) => reject_oversized(),
        PeerRequest::Opens { requests, .. } if requests.len() > OPENS_PER_REQUEST => reject_oversized(),
        request => Some(request),
    }
}

#[must_use]
pub fn encode_reply(reply: &PeerReply) -> Vec<u8> {
    encode_envelope(EnvelopeKind::Reply, codec::encode(reply))
}

#[must_use]
pub fn decode_reply(bytes: &[u8]) -> Option<PeerReply> {
    decode_envelope(EnvelopeKind::Reply, bytes)
}

#[must_use]
pub fn encode_message(message: &PeerMessage) -> Vec<u8> {
    encode_envelope(EnvelopeKind::Message, codec::encode(message))
}

#[must_use]
pub fn decode_message(bytes: &[u8]) -> Option<PeerMessage> {
    match decode_envelope(EnvelopeKind::Message, bytes)? {
        PeerMessage::Requests(requests) if !batch::fits(&requests) => reject_oversized(),
        message => Some(message),
    }
}

/// Decodes untrusted bytes as each kind of message. The fuzz target calls it, and so does the test over its stored inputs. Nothing may
/// panic, and everything that decodes must survive encoding unchanged.
#[cfg(any(test, fuzzing))]
pub fn read_any(bytes: &[u8]) {
    fn assert_round_trip<T: bincode::Encode + Decode<()> + PartialEq>(bytes: &[u8]) {
        if let Ok(value) = codec::decode::<T>(bytes) {
            assert!(codec::decode::<T>(&codec::encode(&value)).is_ok_and(|again| again == value));
        }
    }
    let _ = (decode_request(bytes), decode_reply(bytes), decode_message(bytes));
    assert_round_trip::<PeerRequest>(bytes);
    assert_round_trip::<PeerReply>(bytes);
    assert_round_trip::<PeerMessage>(bytes);
}

#[cfg(test)]
#[path = "peer_tests.rs"]
mod tests;
