//! What a user has written and removed in this cluster. A restore that merges a backup into the user must not undo that.

use crate::{
    UnixMs,
    command::{Intent, ListKind},
    dnd::DndChange,
    gateway::StreamCommand,
    id::{GroupId, UserId},
    limits::{EDITS_RETENTION_MS, REMOVALS_MAX},
    origin::Parts,
    ring::removal_fingerprint,
};
use alloc::collections::BTreeSet;
use bincode::{Decode, Encode};

impl Parts {
    /// The parts that `intent` writes. What a token claims does not count, because an app sends that unasked.
    pub(crate) fn written_by(intent: &Intent) -> Self {
        match intent {
            Intent::PutStatus(_) | Intent::ClearStatus => Self::STATUS,
            Intent::Stream(_, command) => {
                Self::STATUS.only_if(matches!(**command, StreamCommand::PutStatus(_) | StreamCommand::ClearStatus))
            }
            Intent::PutPrivacy { last_seen, devices } => Self::LAST_SEEN_AUDIENCE
                .only_if(last_seen.is_some())
                .with(Self::DEVICES_AUDIENCE.only_if(devices.is_some())),
            Intent::PutProfile(_) | Intent::DeleteProfile => Self::PROFILE,
            Intent::ChangeDnd(change, _) => match **change {
                DndChange::Snooze { .. } | DndChange::End => Self::SNOOZE,
                DndChange::PutSchedule(_) | DndChange::DeleteSchedule => Self::QUIET_HOURS,
            },
            Intent::PutScheduledStatus { .. } | Intent::DeleteScheduledStatus(_) | Intent::SyncCalendar(_) => {
                Self::SCHEDULED_STATUSES
            }
            _ => Self::default(),
        }
    }
}

/// Something that was removed from a user.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Removal<'a> {
    Listed(ListKind, &'a UserId),
    Group(&'a GroupId),
    /// A contact who was deleted. Even a restore that overwrites the user leaves that one out.
    DeletedContact(&'a UserId),
}

impl Removal<'_> {
    fn fingerprint(self) -> u64 {
        match self {
            Self::Listed(list, other) => removal_fingerprint(other, list as u32),
            Self::Group(group) => removal_fingerprint(group, 2),
            Self::DeletedContact(other) => removal_fingerprint(other, 3),
        }
    }
}

/// A token's claim that has changed a user's groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AppliedClaim {
    pub(crate) issued_at_s: u64,
    pub(crate) applied_at: UnixMs,
    /// Whether it names all groups, and not just those in use.
    pub(crate) is_complete: bool,
}

/// The edits that a user's record does not show. The default is not stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Edits {
    /// What was written while the user had no record, such as a status that was cleared.
    pub(crate) written: Parts,
    /// The fingerprints of the removals, also of those that found nothing to remove.
    removed: BTreeSet<u64>,
    /// Whether there were more than [`REMOVALS_MAX`].
    pub(crate) is_incomplete: bool,
    /// The latest one.
    pub(crate) claim: Option<AppliedClaim>,
    pub(crate) changed_at: UnixMs,
}

impl Edits {
    pub(crate) fn add(&mut self, removal: Removal<'_>) {
        if self.removed.len() < REMOVALS_MAX {
            self.removed.insert(removal.fingerprint());
        } else if !self.has(removal) {
            self.is_incomplete = true;
        }
    }

    pub(crate) fn has(&self, removal: Removal<'_>) -> bool {
        self.removed.contains(&removal.fingerprint())
    }

    /// Whether they are old enough to be dropped, if the user has no record.
    #[must_use]
    pub fn has_expired(&self, now: UnixMs) -> bool {
        *self != Self::default() && self.changed_at.abs_diff(now) >= EDITS_RETENTION_MS
    }
}
