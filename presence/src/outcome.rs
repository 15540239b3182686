//! The result of `apply`: the reply, the new public presence, and the rows to store.

use crate::{
    UnixMs,
    calendar::SyncedCalendar,
    command::{Command, EndCause, ListKind},
    deletion::DeletionMark,
    dnd::DndRules,
    edits::Edits,
    groups::UserGroups,
    history::HistoryEntry,
    id::{GroupId, SessionId, UserId},
    ledger::Ledger,
    public::PublicPresence,
    record::{Privacy, Profile, Session, StatusSetting},
    restored::{RestoreOutcome, RestorePart, RestoreProgress},
    restrictions::{Denial, Restrictions},
    scheduled::{InvalidEnd, ScheduledStatus},
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{Decode, Encode};

/// The reply to a command that took effect.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum CommandReply {
    /// Done; there is nothing to return.
    Done,
    /// The session that was opened or taken over.
    Session(Session),
    /// The manual status, and the resulting presence.
    Status {
        /// The manual status.
        setting: StatusSetting,
        /// The presence.
        presence: PublicPresence,
    },
    /// How many users are on the list.
    Total(u32),
    /// The privacy setting.
    Privacy(Privacy),
    /// The profile.
    Profile(Profile),
    /// What happened to a part of a restore.
    Restored(RestoreOutcome),
    /// The user's ban and revoked tokens.
    Restrictions(Restrictions),
    /// The snooze and the schedule, and the time of the change.
    Dnd(Box<DndRules>, UnixMs),
    /// The scheduled status that was set.
    ScheduledStatus(Box<ScheduledStatus>),
    /// The scheduled statuses after a calendar has replaced some.
    Calendar(Box<SyncedCalendar>),
}

/// Why a command was rejected. A rejected command changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum Rejection {
    /// No live session has this id, or the resume token does not match.
    #[error("session not found")]
    UnknownSession,
    /// The report comes from a connection that no longer holds the session.
    #[error("the session is attached to another connection")]
    OldAttachment,
    /// The idempotency key was used for another request.
    #[error("the idempotency key was already used for a different request")]
    KeyReused,
    /// The command would exceed a per-user limit.
    #[error("a user can have at most {max} {what}")]
    LimitExceeded {
        /// What the limit counts.
        what: Capacity,
        /// The limit.
        max: u32,
    },
    /// The command was created in another leadership term.
    #[error("command was created in term {made} but applied in term {applied}")]
    Fenced {
        /// The term of the home that created it.
        made: u64,
        /// The term of the entry that it was committed in.
        applied: u64,
    },
    /// The entry was proposed under a protocol version that this node does not support.
    #[error("protocol version {0} is not supported by this node; upgrade it")]
    UnsupportedProtocol(u16),
    /// The user is banned, or the token of the request is revoked.
    #[error(transparent)]
    Denied(Denial),
    /// Before protocol version 11: the key of this write, or of a later one from the same node, was evicted.
    #[error("the write was overtaken by too many others of the same user")]
    Overtaken,
    /// The end of a scheduled status is invalid.
    #[error(transparent)]
    InvalidEnd(InvalidEnd),
    /// The manual status is not the one that the write [replaces](crate::StatusWrite::replaces).
    #[error("the manual status changed while this write was in transit")]
    StatusChanged,
    /// A request with this idempotency key was executed, and its response is no longer kept.
    #[error("the idempotency key was already used, and its response is no longer kept")]
    ResponseGone,
    /// The sender has used [too many](crate::limits::USED_KEYS_MAX) idempotency keys for this user.
    #[error("too many idempotency keys for this user")]
    TooManyKeys {
        /// When it may use another, ms.
        after_ms: u64,
    },
    /// A gateway opens a stream again whose user was deleted while the gateway was away.
    #[error("the user was deleted")]
    UserDeleted,
}

/// What a limit counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Capacity {
    /// Contacts of a user.
    Contacts = 0,
    /// Blocks of a user.
    Blocks = 1,
    /// Sessions of a user.
    Sessions = 2,
    /// Groups of a user.
    Groups = 3,
    /// Scheduled statuses of a user.
    ScheduledStatuses = 4,
}

impl Capacity {
    /// What it counts, in words.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Contacts => "contacts",
            Self::Blocks => "blocks",
            Self::Sessions => "sessions",
            Self::Groups => "groups",
            Self::ScheduledStatuses => "scheduled statuses",
        }
    }
}

impl core::fmt::Display for Capacity {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(self.name())
    }
}

/// A changed row of the user other than the record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangedRow {
    /// `other` is on the list since `added`, or no longer if that is `None`.
    Listed {
        /// Which list.
        list: ListKind,
        /// The other user.
        other: UserId,
        /// When `other` was added.
        added: Option<UnixMs>,
    },
    /// A new history entry.
    History(HistoryEntry),
    /// A history entry whose future timestamp has been corrected.
    HistoryTimeCorrected(HistoryEntry),
    /// `other` stays on the list. Only its future timestamp has been corrected.
    ListTimeCorrected {
        /// Which list.
        list: ListKind,
        /// The other user.
        other: UserId,
        /// The corrected time.
        added: UnixMs,
    },
    /// The history entries from `from` up to, but not including, `first` are dropped.
    HistoryDropped {
        /// The first entry to drop.
        from: u64,
        /// The first entry to keep.
        first: u64,
    },
    /// The new profile; `None` removes it.
    Profile(Option<Profile>),
    /// The progress of a restore; `None` when it has ended.
    Restoring(Option<RestoreProgress>),
    /// A backup has restored the user.
    RestoredFrom {
        /// The id of the backup.
        backup: u64,
        /// Whether the user had no record, and thus no such row.
        is_new_user: bool,
    },
    /// A part of a restore, kept until the last part comes; `None` removes it.
    Part {
        /// The number of the part.
        part: u32,
        /// The part.
        kept: Option<Box<RestorePart>>,
    },
    /// A membership began at `added`, or ended if that is `None`. There is one for every such change, whatever its cause.
    Member {
        /// The group.
        group: GroupId,
        /// When the user was added.
        added: Option<UnixMs>,
    },
    /// All groups of the user, and the mark, after any of that has changed.
    Groups(UserGroups),
    /// The user's ban and revoked tokens.
    Restrictions {
        /// Their new state.
        restrictions: Restrictions,
        /// Whether the user's connections must close, also those without a session.
        disconnects: bool,
    },
    /// What the user has edited here.
    Edits(Edits),
    /// The mark of the user's deletion.
    Deletion(DeletionMark),
}

impl ChangedRow {
    /// Whether it adds an entry to the user's contacts, blocks or groups, or removes one.
    #[must_use]
    pub fn edits_list(&self) -> bool {
        matches!(self, Self::Listed { .. } | Self::Member { .. })
    }
}

/// Everything that one command did.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The user it concerned.
    pub user: UserId,
    /// The partition's revision after the command. It rises with every command that had an effect.
    pub revision: u64,
    /// The partition's time when the command was applied. It falls only when the time is corrected.
    pub at: UnixMs,
    /// What the client gets.
    pub reply: Result<CommandReply, Rejection>,
    /// The new public presence, if it changed.
    pub presence: Option<PublicPresence>,
    /// The changed rows other than the record.
    pub rows: Vec<ChangedRow>,
    /// The [revision](crate::Revisions::lists) of the user's lists before the command, if that has changed anything.
    pub previous_lists_revision: u64,
    /// Whether the record changed and has to be stored.
    pub record_changed: bool,
    /// Whether the key table changed and has to be stored.
    pub keys_changed: bool,
    /// Whether to remove every row of the user before storing anything else. The idempotency key of the deletion itself
    /// and its group mark are stored afterwards.
    pub deleted: bool,
    /// The sessions that the command ended.
    pub ended: Vec<SessionId>,
    /// Why they ended.
    pub end_cause: EndCause,
    /// Whether a new session has displaced an idle one, which may still have its connection.
    pub has_displaced_idle: bool,
}

impl Outcome {
    /// The outcome of a `command` that changed nothing.
    #[must_use]
    pub fn unchanged(ledger: &Ledger, command: &Command, reply: Result<CommandReply, Rejection>) -> Self {
        Self {
            user: command.user.clone(),
            revision: ledger.revision,
            at: ledger.now,
            reply,
            presence: None,
            rows: Vec::new(),
            previous_lists_revision: 0,
            record_changed: false,
            keys_changed: false,
            deleted: false,
            ended: Vec::new(),
            end_cause: EndCause::Closed,
            has_displaced_idle: false,
        }
    }
}
