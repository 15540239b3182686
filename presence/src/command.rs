//! The commands that a home proposes to the state machine. They say what to do, never what the result is.
//!
//! Each command carries the home's term, and the time and identifiers that the home chose. A Raft entry holds up to
//! [`ENTRY_MAX_COMMANDS`](crate::limits::ENTRY_MAX_COMMANDS) commands and the limits that apply to them.

mod encoding;
mod opens;

use crate::{
    UnixMs,
    calendar::Calendar,
    deletion::DeletionMark,
    dnd::{DndChange, QuietWindow},
    gateway::{LeaseCommand, StreamCommand, StreamRef},
    groups::ActiveGroups,
    history::Cause,
    id::{GroupId, RoomId, ScheduledStatusId, SessionId, UserId},
    limits,
    occupancy::OccupancyUpdate,
    opening::Opening,
    profile_claim::{MissingClaims, ProfileClaim},
    protocol::{PROTOCOL_WITH_CORRECTION, PROTOCOL_WITH_HISTORY_AGE},
    record::{Audience, ConnectionRef, Profile, SessionUpdate},
    request_key::RequestKey,
    restored::{RestorePart, RestoreTerms},
    restrictions::RestrictionChange,
    ring::UserDigest,
    scheduled::ScheduledContent,
    status::ManualStatus,
    status_write::StatusWrite,
    webhook::WebhookUpdate,
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};

/// Configurable limits. They are part of the entry so that every replica applies the same ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// Maximum contacts per user.
    pub contacts_max: u32,
    /// Maximum blocks per user.
    pub blocks_max: u32,
    /// Maximum live sessions per user.
    pub sessions_max: u32,
    /// Maximum history entries per user.
    pub history_max: u32,
    /// History retention, ms; [`HISTORY_AGE_NEVER`] keeps entries forever. Since
    /// protocol version 2.
    pub history_age_ms: u64,
}

/// The [`history_age_ms`](Policy::history_age_ms) that never drops an entry for its age.
pub const HISTORY_AGE_NEVER: u64 = u64::MAX;

impl Policy {
    /// The part of the policy that entries can encode in this protocol version. A replica must apply exactly this part, or replicas
    /// would diverge.
    #[must_use]
    pub fn for_protocol_version(self, protocol_version: u16) -> Self {
        let history_age_ms =
            if protocol_version < PROTOCOL_WITH_HISTORY_AGE { HISTORY_AGE_NEVER } else { self.history_age_ms };
        Self { history_age_ms, ..self }
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            contacts_max: limits::CONTACTS_MAX,
            blocks_max: limits::BLOCKS_MAX,
            sessions_max: limits::SESSIONS_MAX,
            history_max: limits::HISTORY_MAX_ENTRIES,
            history_age_ms: limits::HISTORY_AGE_S * 1_000,
        }
    }
}

/// Corrects a partition's time after a wrong clock had moved it ahead. Tags on disk are pinned by their order; a
/// golden-bytes test checks them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Correction {
    /// No correction.
    None,
    /// The partition's time was ahead. It continues from this time, the current one.
    Present(UnixMs),
    /// The partition's time had been ahead, up to this time. All future timestamps in stored rows have been corrected.
    Done(UnixMs),
}

/// The content of one Raft entry. Its encoding depends on its protocol version: older versions omit newer fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The protocol version it was proposed under ([`PROTOCOL_VERSION`](crate::PROTOCOL_VERSION)).
    pub protocol_version: u16,
    /// The limits of the home that proposed it.
    pub policy: Policy,
    /// Corrects the partition's time; such an entry may have no commands. Since
    /// protocol version 4.
    pub correction: Correction,
    /// The commands, applied in this order.
    pub commands: Vec<Command>,
}

impl Encode for Entry {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Policy { contacts_max, blocks_max, sessions_max, history_max, history_age_ms } = self.policy;
        (self.protocol_version, contacts_max, blocks_max, sessions_max, history_max).encode(encoder)?;
        if self.protocol_version >= PROTOCOL_WITH_HISTORY_AGE {
            history_age_ms.encode(encoder)?;
        }
        if self.protocol_version >= PROTOCOL_WITH_CORRECTION {
            self.correction.encode(encoder)?;
        }
        self.commands.encode(encoder)
    }
}

impl<C> Decode<C> for Entry {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (protocol_version, contacts_max, blocks_max, sessions_max, history_max) = Decode::decode(decoder)?;
        let history_age_ms =
            if protocol_version < PROTOCOL_WITH_HISTORY_AGE { HISTORY_AGE_NEVER } else { Decode::decode(decoder)? };
        let policy = Policy { contacts_max, blocks_max, sessions_max, history_max, history_age_ms };
        let correction =
            if protocol_version < PROTOCOL_WITH_CORRECTION { Correction::None } else { Decode::decode(decoder)? };
        Ok(Self { protocol_version, policy, correction, commands: Decode::decode(decoder)? })
    }
}

bincode::impl_borrow_decode!(Entry);

/// One change that a home proposes for one user.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Command {
    /// The user it concerns.
    pub user: UserId,
    /// The term of the home that created it. Applied in another term, the command has no effect.
    pub term: u64,
    /// The home's wall clock when it created the command.
    pub at: UnixMs,
    /// The client's idempotency key, if any.
    pub key: Option<RequestKey>,
    /// What to do.
    pub intent: Intent,
}

impl Command {
    /// Whether applying it needs the user's [`KeyTable`](crate::KeyTable).
    #[must_use]
    pub fn reads_keys(&self) -> bool {
        self.key.is_some() || self.intent.is_sweep() || self.intent.revokes_sessions()
    }
}

/// One of a user's two lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum ListKind {
    /// Users who may see this user, and are watched by this user.
    Contacts = 0,
    /// Users who may not see this user, and are hidden from this user.
    Blocks = 1,
}

/// An atomic change of a list.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ListChanges {
    /// Which list.
    pub list: ListKind,
    /// Users to add.
    pub add: Vec<UserId>,
    /// Users to remove. An id that is also in `add` stays on the list.
    pub remove: Vec<UserId>,
}

/// Why a session ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum EndCause {
    /// The client ended it, or a service did so for the user.
    Closed = 0,
    /// No heartbeat or ping for longer than the TTL or the grace period.
    Expired = 1,
    /// The node that held it was declared dead.
    NodeLost = 2,
}

/// What a command does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Intent {
    /// Opens a session.
    OpenSession(Box<Opening>),
    /// Moves a WebSocket's session to another connection.
    AttachSession {
        /// Which session.
        session: SessionId,
        /// The hash of the resume token; it must equal the one that the session has.
        resume_hash: [u8; 32],
        /// The connection that holds it now.
        held_by: ConnectionRef,
    },
    /// Changes the activity, the session status or the metadata of a session.
    UpdateSession(SessionId, SessionUpdate),
    /// Ends a session.
    EndSession {
        /// Which session.
        session: SessionId,
        /// Ends the session only while this attachment holds it; `None` ends it in any case.
        attachment: Option<u32>,
        /// Why it ends.
        cause: EndCause,
        /// The time of the last contact.
        last_contact: UnixMs,
    },
    /// Replaces the manual status.
    PutStatus(StatusWrite),
    /// Sets the status back to automatic, without text and meta.
    ClearStatus,
    /// Clears an expired manual status. It has no effect if the status was replaced in the meantime.
    ExpireStatus {
        /// The expiry time that was reached.
        expires_at: UnixMs,
    },
    /// Changes contacts or blocks.
    ChangeList(ListChanges),
    /// Changes the privacy setting. `None` leaves a field as it is.
    PutPrivacy {
        /// Who sees when the user was last online.
        last_seen: Option<Audience>,
        /// Who sees the devices.
        devices: Option<Audience>,
    },
    /// Replaces the profile.
    PutProfile(Profile),
    /// Removes the profile.
    DeleteProfile,
    /// Removes the user and everything stored about them. A [`DeletionMark`] stays.
    DeleteUser,
    /// `DeleteUser`, which also revokes the user's tokens for good.
    DeleteAndRevoke,
    /// Removes a contact who is deleted.
    RemoveDeletedContact {
        /// The contact.
        contact: UserId,
        /// The time of a backup that has the contact, if that is being restored. A contact who was added later is a new owner of the id.
        backed_up_at: Option<UnixMs>,
    },
    /// Merges deletion marks from a backup into those of the partition. It concerns no user.
    RestoreDeletions(Vec<(UserDigest, DeletionMark)>),
    /// Ends the session that a connection holds. It has no effect if another connection took the session over.
    EndByConnection {
        /// The connection.
        held_by: ConnectionRef,
        /// The time of the last contact.
        last_contact: UnixMs,
    },
    /// Drops history entries that are too old, at most [`HISTORY_DROP_MAX`](limits::HISTORY_DROP_MAX) at a time. Also
    /// drops expired idempotency keys, including the last key of a deleted user, and the expired group mark of a user without a record.
    /// From protocol version 8 on, it drops the history entries beyond the maximum number too.
    DropExpired,
    /// Restores one part of a user from a backup. Without terms, as in older entries, it neither merges nor heeds deletions.
    Restore(Box<RestorePart>, Option<RestoreTerms>),
    /// Records the partition revision up to which all changes were delivered to a webhook. It concerns no user.
    SaveWebhookProgress {
        /// The name of the webhook.
        webhook: Box<str>,
        /// The revision.
        revision: u64,
    },
    /// Changes what the partition stores about a webhook. It concerns no user.
    UpdateWebhook {
        /// The name of the webhook.
        webhook: Box<str>,
        /// The change.
        update: WebhookUpdate,
    },
    /// Converts the partition's next users to the packed layout. It concerns no user, and changes nothing that can be read.
    ConvertRows {
        /// The number of rows after which no further user is converted.
        rows: u32,
    },
    /// Changes the user's groups for a service. It always moves the user's [mark](crate::GroupMark).
    ChangeGroups {
        /// Groups to join.
        add: Vec<GroupId>,
        /// Groups to leave. The user stays in a group that is also in `add`.
        remove: Vec<GroupId>,
        /// Maximum groups per user.
        max: u32,
    },
    /// Sets the user's groups to the claim of a token, as far as the user's [mark](crate::GroupMark) permits.
    SetGroups {
        /// All groups of the user.
        groups: Vec<GroupId>,
        /// The token's `iat`.
        issued_at_s: u64,
        /// Maximum groups per user.
        max: u32,
    },
    /// Changes what the partition stores for room webhooks. It concerns no user.
    UpdateOccupancy(Box<OccupancyUpdate>),
    /// Joins or renews the groups that a token names, and drops those that have expired.
    UseGroups {
        /// The token's claim.
        claim: ActiveGroups,
        /// Maximum groups per user.
        max: u32,
    },
    /// Sets parts of the profile from a token, and optionally removes what the token lacks.
    ClaimProfile(ProfileClaim, Option<MissingClaims>),
    /// Changes the lease of a gateway. Its user is the [lease holder](crate::GatewayId::lease_holder).
    Lease(LeaseCommand),
    /// Acts for a stream, unless its connection was replaced.
    Stream(StreamRef, Box<StreamCommand>),
    /// Changes the user's ban or revoked tokens.
    Restrict(RestrictionChange),
    /// Sets the last-seen time of a user who never had a session.
    ImportLastSeen(UnixMs),
    /// `DropExpired` for an id without a record. It may be that of a deleted user, so the log is erased as after a deletion.
    DropRemains,
    /// `DeleteUser`, if the user has no session and the last one has ended by the cutoff.
    DeleteInactive {
        /// The cutoff, from a confirmed clock. The partition's own time may be ahead.
        cutoff: UnixMs,
    },
    /// Fills in the [last session](crate::UserRecord::last_session) of a record that lacks it.
    BackfillLastSession {
        /// When the cluster reached protocol version 8. A time in the future means now.
        finalized_at: UnixMs,
    },
    /// Changes the snooze or the schedule. The home fills in the window of a new schedule.
    ChangeDnd(Box<DndChange>, QuietWindow),
    /// Starts or ends do not disturb if its time has come, and stores the next window.
    AdvanceDnd(QuietWindow),
    /// Raises the partition's revision to the [floor](crate::ledger::version_floor), as the restore of a user does. It concerns no user.
    RaiseRevision,
    /// Stores a removal from a room with each of the user's sessions that can be a member.
    RemoveFromRoom(RoomId),
    /// Clears the removal with this [number](crate::room_removals::RoomRemovals::number), because the session joins the room again.
    ClearRoomRemoval(SessionId, u64),
    /// Adds a scheduled status, or replaces the one with its id.
    PutScheduledStatus {
        /// What it shows.
        content: Box<ScheduledContent>,
        /// Its start. The default is that of the replaced entry, or else now.
        starts_at: Option<UnixMs>,
    },
    /// Removes a scheduled status, if it exists.
    DeleteScheduledStatus(ScheduledStatusId),
    /// Replaces the scheduled statuses whose id has a prefix.
    SyncCalendar(Box<Calendar>),
    /// Starts and erases the scheduled statuses whose time has come.
    AdvanceScheduledStatuses,
    /// `EndSession` after a grace period, with what the node has reported about the connection.
    EndLostSession {
        /// Which session.
        session: SessionId,
        /// Ends the session only while this attachment holds it.
        attachment: u32,
        /// Why it ends.
        cause: EndCause,
        /// The time of the last contact.
        last_contact: UnixMs,
        /// What happened to the connection.
        reported: Cause,
    },
}

impl Intent {
    /// Whether this drops expired data.
    #[must_use]
    pub fn is_sweep(&self) -> bool {
        matches!(self, Self::DropExpired | Self::DropRemains)
    }

    /// Whether this deletes a user, or may do so.
    #[must_use]
    pub fn is_deletion(&self) -> bool {
        matches!(self, Self::DeleteUser | Self::DeleteAndRevoke | Self::DeleteInactive { .. })
    }

    /// Whether this deletes a user or a session, or restricts a user. The clients of the sessions that it ends must not reconnect.
    pub(crate) fn revokes_sessions(&self) -> bool {
        self.is_deletion()
            || matches!(self, Self::EndSession { attachment: None, cause: EndCause::Closed, .. } | Self::Restrict(_))
    }

    /// Whether this locks a user or a session out, or hides a user. The limit of idempotency keys never rejects it.
    pub(crate) fn is_protective(&self) -> bool {
        self.revokes_sessions() || matches!(self, Self::PutStatus(write) if write.status == ManualStatus::Invisible)
    }

    /// The intent for a client's update of its live session. There is none for an empty update.
    #[must_use]
    pub fn for_session_update(session: SessionId, update: SessionUpdate) -> Option<Self> {
        (!update.is_empty()).then_some(Self::UpdateSession(session, update))
    }

    /// Why sessions end when this intent ends any.
    #[must_use]
    pub fn end_cause(&self) -> EndCause {
        match self {
            Self::EndSession { cause, .. } | Self::EndLostSession { cause, .. } => *cause,
            Self::EndByConnection { .. } | Self::OpenSession(_) => EndCause::Expired,
            _ => EndCause::Closed,
        }
    }
}
