//! What a history records of requests, watchers, users and nodes.
//!
//! Times are in microseconds since the start of the run, by a monotonic clock. Nodes are identified by their names, such as `n1`, and users
//! by their ids.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Microseconds since the start of the run.
pub type Micros = u64;

/// How long an unanswered request may still take effect after the client gave it up, in microseconds. Its node may be paused for 15 s, and
/// then wait for a home for 5 s.
pub(crate) const LATE_US: Micros = 30_000_000;

/// The kinds of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OpKind {
    /// GET of a presence.
    Read,
    /// PUT of a status.
    SetStatus,
    /// DELETE of a status.
    ClearStatus,
    /// POST of a session.
    OpenSession,
    /// DELETE of a session.
    EndSession,
    /// PUT of a session.
    Heartbeat,
    /// PUT of a contact.
    AddContact,
    /// DELETE of a contact.
    RemoveContact,
    /// PUT of a block.
    Block,
    /// DELETE of a block.
    Unblock,
}

impl OpKind {
    /// Whether a 2xx answer guarantees that the effect is durable.
    #[must_use]
    pub fn is_durable(self) -> bool {
        !matches!(self, Self::Read | Self::Heartbeat)
    }
}

/// The outcome of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestOutcome {
    /// The request was acknowledged.
    Ok,
    /// The request was refused and had no effect.
    Fail,
    /// There was no answer, or one that does not tell. The request may have taken effect, or may still do so.
    Unknown,
}

/// A request and its outcome. Repetitions of a write under one idempotency key count as one request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Op {
    /// The client that sent it.
    pub client: String,
    /// The user whose presence, status, sessions or lists it concerns.
    pub user: String,
    /// The kind of the request.
    pub kind: OpKind,
    /// The other user, for contacts and blocks.
    pub other: Option<String>,
    /// The new status, for a PUT of a status.
    pub status: Option<String>,
    /// The new text, which is unique in the run: `s-<client>-<n>`.
    pub serial: Option<String>,
    /// When it was first sent.
    pub start: Micros,
    /// When the answer arrived, or the client gave up.
    pub end: Micros,
    /// The outcome.
    pub outcome: RequestOutcome,
    /// The version in the answer.
    pub version: Option<u64>,
    /// The node that answered, or was asked last.
    pub node: String,
    /// How often it was sent.
    pub attempts: u32,
    /// The presence that a read returned.
    pub seen: Option<Presence>,
    /// Whether the reader may always see the user, because it is the user or a service.
    #[serde(default)]
    pub sees_all: bool,
}

impl Op {
    /// Whether it may have had an effect.
    #[must_use]
    pub fn may_have_happened(&self) -> bool {
        self.outcome != RequestOutcome::Fail
    }

    /// When it has taken effect at the latest, if it ever does. An unanswered request is given a fixed time.
    #[must_use]
    pub fn settled(&self) -> Micros {
        if self.outcome == RequestOutcome::Unknown { self.end.saturating_add(LATE_US) } else { self.end }
    }

    /// When it may still take effect at the latest. For an unanswered request there is no limit.
    #[must_use]
    pub fn latest(&self) -> Micros {
        if self.outcome == RequestOutcome::Unknown { Micros::MAX } else { self.end }
    }
}

/// The fields of a presence that checkers look at.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Presence {
    /// The status: `online`, `away`, `dnd` or `offline`.
    pub status: String,
    /// The text.
    pub text: Option<String>,
    /// The version.
    pub version: u64,
    /// Whether the node could not confirm that the presence is current.
    pub stale: bool,
    /// A hash of all fields except `stale`. Presences of the same user and version must have the same hash.
    pub digest: u64,
}

impl Presence {
    /// Reads a presence from the API's JSON. `None` if a field is missing.
    #[must_use]
    pub fn of(presence: &Value) -> Option<Self> {
        let mut whole = presence.clone();
        whole.as_object_mut()?.remove("stale");
        let mut hasher = DefaultHasher::new();
        whole.to_string().hash(&mut hasher);
        Some(Self {
            status: presence["status"].as_str()?.to_owned(),
            text: presence["text"].as_str().map(ToOwned::to_owned),
            version: presence["version"].as_u64()?,
            stale: presence["stale"].as_bool()?,
            digest: hasher.finish(),
        })
    }

    /// Whether the user is shown as offline.
    #[must_use]
    pub fn is_offline(&self) -> bool {
        self.status == "offline"
    }
}

/// A watcher's connection opened or closed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The watcher.
    pub watcher: String,
    /// The user whose token the watcher has.
    pub viewer: String,
    /// The number of the connection. It rises for each watcher.
    pub connection: u32,
    /// The node it connects to.
    pub node: String,
    /// When this happened.
    pub at: Micros,
    /// `true` if the connection opened, `false` if it closed.
    pub up: bool,
}

/// The kind of frame that mentioned a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// A `snapshot` frame.
    Snapshot,
    /// A `presence` frame.
    Change,
    /// An `unwatched` frame.
    Removed,
}

/// One subject in one frame that a watcher received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    /// The watcher.
    pub watcher: String,
    /// The number of the watcher's connection.
    pub connection: u32,
    /// When the frame was received.
    pub at: Micros,
    /// The kind of frame.
    pub source: Source,
    /// The subject.
    pub subject: String,
    /// The presence in the frame. `None` if the subject was removed.
    pub presence: Option<Presence>,
}

/// The kinds of signs of life.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Sign {
    /// A node has just heard from the user: there was a welcome, a pong or an accepted heartbeat.
    Alive,
    /// The user ended the last session, and this was acknowledged.
    Left,
    /// The user sends nothing from now on and does not return, unless a later sign says so.
    Silent,
    /// The user is trying to return, and may be shown online even if no answer arrives.
    Returns,
}

/// A sign that a user is alive, or has left.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Life {
    /// The user.
    pub user: String,
    /// When it happened.
    pub at: Micros,
    /// The kind of sign.
    pub sign: Sign,
    /// How long the session lives after this sign if no other follows: the grace of a connection, or the TTL of an HTTP session.
    pub lasts_us: Micros,
    /// The node that received it.
    pub node: String,
}

/// The leader of a partition, as one node reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedLeader {
    /// When the node reported it.
    pub at: Micros,
    /// The node that reported it.
    pub node: String,
    /// The partition.
    pub partition: u64,
    /// The term of the leader.
    pub term: u64,
    /// The leader.
    pub leader: String,
    /// The nodes with replicas of the partition. Empty if the run did not record them.
    #[serde(default)]
    pub replicas: Vec<String>,
}

/// What a node reports of a user after everything has come to rest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalRead {
    /// The user whose token the reader has.
    pub viewer: String,
    /// The user who was read.
    pub user: String,
    /// The node that answered.
    pub node: String,
    /// When it answered.
    pub at: Micros,
    /// The presence in the answer.
    pub presence: Presence,
}

/// One entry of a user's history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadEntry {
    /// The public version after the change.
    pub version: u64,
    /// The true status after the change, even if the user is invisible.
    pub status: String,
    /// The text. `None` also while the user is offline.
    pub text: Option<String>,
    /// The reason that `docs/reference/http/presence.md` defines.
    pub reason: String,
    /// When the change happened, by the home's wall clock. `None` if this was before the run.
    #[serde(default)]
    pub at: Option<Micros>,
}

/// A user's history after everything has come to rest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pages {
    /// The user.
    pub user: String,
    /// The node that answered.
    pub node: String,
    /// Whether the oldest entry is the user's first one, so that none was dropped because of its age or the limit.
    pub complete: bool,
    /// The entries, oldest first.
    pub entries: Vec<ReadEntry>,
}

/// When a sample was taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Under load, before the first fault.
    Before,
    /// While faults come and go.
    During,
    /// Under the same load, after everything has healed.
    After,
}

/// The resources that a node uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    /// When the sample was taken.
    pub at: Micros,
    /// The node.
    pub node: String,
    /// The phase of the run.
    pub phase: Phase,
    /// The process id. 0 if the run did not record it.
    #[serde(default)]
    pub process: u32,
    /// Resident memory in bytes.
    pub rss_bytes: Option<u64>,
    /// The number of open file descriptors.
    pub fds: Option<u64>,
    /// The number of user actors.
    pub actors: Option<u64>,
}
