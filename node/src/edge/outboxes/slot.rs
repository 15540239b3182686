//! One watch of a connection: the decisions about it, what was sent, and what the viewer may see now.

use super::{
    group_watches::{GroupAccess, GroupWatches},
    latest::{NOTHING_SENT, WatcherProgress},
    slot_table::{Slot, tag_of},
    subject::Subject,
};
use crate::base::injected_bugs::{self, InjectedBug};
use rollcall_api::wire::EncodedPresence;
use rollcall_presence::{PublicPresence, UserId, Viewer};
use std::sync::Arc;

/// Flags: why a user is watched. Both may be set.
pub(crate) const EXPLICIT: u16 = 1;
pub(crate) const CONTACT: u16 = 2;
/// Flags: the state of a slot.
pub(crate) const DIRTY: u16 = 4;
pub(crate) const SUBJECT_ALLOWS: u16 = 8;
pub(crate) const VIEWER_ALLOWS: u16 = 16;
/// Changes are sent. This is set with the snapshot that is the response to the watch, and nothing is sent before.
pub(crate) const LIVE: u16 = 32;
pub(crate) const SENT_STALE: u16 = 64;
/// The viewer may always see the subject: it is the same user, or a service.
pub(crate) const ALWAYS: u16 = 128;
/// The viewer may see the presence that was the latest when all of the home's decisions were last known.
pub(super) const KEEPS_ACCESS: u16 = 256;
/// The permission comes from a replica: the home may not know of this watch, and would not report the end of the permission.
pub(crate) const UNCONFIRMED: u16 = 512;
/// Only a replica has said whether the viewer blocks the subject, so the subject is sent as stale.
pub(crate) const BLOCK_UNCONFIRMED: u16 = 1_024;
/// The viewer's home has decided. The outbox has the revision.
const VIEWER_DECIDED: u16 = 2_048;
/// The bits above the flags hold the [`tag_of`] the subject.
const TAG_SHIFT: u32 = 12;
/// The bit above a slot's sent version: the client has named that version, and this node has not sent it.
const CLAIMED: u64 = NOTHING_SENT + 1;

/// Why a user is watched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatchReason {
    /// The client watches the user explicitly.
    Explicit,
    /// The user is a contact.
    Contact,
    /// One of these reasons, or both.
    Any,
}

impl WatchReason {
    pub(crate) fn flags(self) -> u16 {
        match self {
            Self::Explicit => EXPLICIT,
            Self::Contact => CONTACT,
            Self::Any => EXPLICIT | CONTACT,
        }
    }
}

/// The decision of one of the two homes about whether a viewer may see a subject.
#[derive(Debug, Clone, Copy)]
pub struct Decision {
    /// Whether the viewer may.
    pub allowed: bool,
    /// The revision of that home's partition at which it decided.
    pub revision: u64,
}

/// A version or a revision in seven bytes. Both stay near 2^53 at most, because JSON numbers must.
#[derive(Debug, Clone, Copy)]
struct U56([u8; 7]);

impl U56 {
    fn new(value: u64) -> Self {
        let [low @ .., _] = value.min(NOTHING_SENT | CLAIMED).to_le_bytes();
        Self(low)
    }

    fn get(self) -> u64 {
        let [a, b, c, d, e, f, g] = self.0;
        u64::from_le_bytes([a, b, c, d, e, f, g, 0])
    }
}

#[derive(Debug)]
pub(crate) struct WatchSlot {
    pub(crate) subject: Arc<Subject>,
    sent_version: U56,
    subject_decided: U56,
    pub(crate) flags: u16,
}

// A node has tens of millions.
const _: () = assert!(size_of::<Option<WatchSlot>>() <= 24);

impl Slot for WatchSlot {
    fn user(&self) -> &UserId {
        self.subject.user()
    }

    fn tag(&self) -> u8 {
        (self.flags >> TAG_SHIFT) as u8
    }
}

impl WatchSlot {
    pub(crate) fn new(subject: Arc<Subject>, flags: u16) -> Self {
        let flags = flags | (u16::from(tag_of(subject.user())) << TAG_SHIFT);
        Self { subject, sent_version: U56::new(NOTHING_SENT), subject_decided: U56::new(0), flags }
    }

    pub(crate) fn sent_version(&self) -> u64 {
        self.sent_version.get() & NOTHING_SENT
    }

    /// Records that the client says it knows `version`, so that it is sent nothing older.
    pub(crate) fn claim(&mut self, version: u64) {
        self.sent_version = U56::new(version.min(NOTHING_SENT) | CLAIMED);
        self.put(SENT_STALE, false);
    }

    /// One more than the revision of the last decision of the subject's home; 0 before the first.
    pub(crate) fn subject_decided(&self) -> u64 {
        self.subject_decided.get()
    }

    pub(crate) fn set_subject_decided(&mut self, decided: u64) {
        self.subject_decided = U56::new(decided);
    }

    /// Whether what the client holds differs from the partition's stale flag, and nothing is pending for it.
    pub(crate) fn differs_from_stale_flag(&self) -> bool {
        self.is(LIVE)
            && !self.is(DIRTY)
            && self.is_allowed()
            && self.is(SENT_STALE) != self.subject.is_partition_stale()
    }

    pub(crate) fn is(&self, flag: u16) -> bool {
        self.flags & flag != 0
    }

    pub(crate) fn put(&mut self, flag: u16, on: bool) {
        if on { self.flags |= flag } else { self.flags &= !flag }
    }

    /// What the viewer may see of the subject now; `None` until the home has responded.
    pub(crate) fn visible(&self) -> Option<Arc<EncodedPresence>> {
        if self.is_allowed() {
            return self.subject.latest();
        }
        self.subject.skip_read();
        // A replica that is still catching up may deny a viewer that the home allows.
        self.subject.version().map(|_| self.hidden(self.is(UNCONFIRMED)))
    }

    /// Whether the subject's home has denied the viewer, so that only a shared group could permit the view.
    pub(crate) fn needs_group(&self) -> bool {
        self.subject_decided() > 0 && !self.is(ALWAYS) && !self.is(SUBJECT_ALLOWS)
    }

    /// What a shared group adds to the decisions of the two homes.
    pub(crate) fn group_access(&self, groups: Option<&mut GroupWatches>, viewer: &Viewer) -> GroupAccess {
        match groups.filter(|_| self.needs_group() && self.is(VIEWER_ALLOWS)) {
            Some(groups) => groups.access(viewer, self.subject.user(), self.sent_version()),
            None => GroupAccess::Denied,
        }
    }

    /// What the viewer may be sent now. If the end of its permission may have been missed, that is nothing newer than what the permission
    /// covers for certain.
    pub(crate) fn pending_presence(&self, access: GroupAccess) -> Option<Arc<EncodedPresence>> {
        match access {
            GroupAccess::Shown(presence) => return Some(presence),
            GroupAccess::Withheld => return None,
            GroupAccess::Denied => {}
        }
        if self.is(ALWAYS) || !self.is_allowed() {
            return self.visible();
        }
        self.subject.latest_for(self.progress())
    }

    /// What a snapshot shows to a client that knows version `known`. If a home has given the permission, that includes presences newer
    /// than the permission. `None` if there is nothing that the client may be sent.
    pub(crate) fn snapshot(&mut self, known: Option<u64>, access: GroupAccess) -> Option<Arc<EncodedPresence>> {
        let visible = self.visible()?;
        if !self.is(UNCONFIRMED) && matches!(access, GroupAccess::Denied) {
            return Some(visible);
        }
        let known = known.filter(|known| *known > 0);
        if let Some(known) = known.filter(|known| self.sent_version() == NOTHING_SENT || self.sent_version() < *known) {
            self.claim(known);
        }
        self.pending_presence(access).or_else(|| known.is_none().then(|| self.hidden(true)))
    }

    /// The presence as this viewer is sent it: stale while a part of the permission comes only from a replica. The presence itself may be
    /// fresh, since the home may have confirmed it for another viewer.
    pub(crate) fn as_sent(&self, presence: Arc<EncodedPresence>) -> Arc<EncodedPresence> {
        let is_unconfirmed =
            self.is(BLOCK_UNCONFIRMED) || (self.is(UNCONFIRMED) && self.is_allowed() && !self.is(ALWAYS));
        if is_unconfirmed && !presence.stale { Arc::new(presence.with_stale(true)) } else { presence }
    }

    pub(crate) fn progress(&self) -> WatcherProgress {
        WatcherProgress {
            sent: self.sent_version(),
            is_claimed: self.sent_version.get() & CLAIMED != 0,
            decided: self.subject_decided(),
            keeps_access: self.is(KEEPS_ACCESS),
            followed: !self.is(UNCONFIRMED),
        }
    }

    /// Records what the viewer may see, because decisions may be missing from now on.
    pub(crate) fn keep_access(&mut self) {
        self.put(KEEPS_ACCESS, self.is(LIVE) && self.is_allowed() && !self.is(UNCONFIRMED));
    }

    /// The presence shown if the viewer may not see the subject. `stale` means that this node does not know for certain.
    fn hidden(&self, stale: bool) -> Arc<EncodedPresence> {
        Arc::new(EncodedPresence::new(&PublicPresence::never_seen(self.subject.user().clone()), stale))
    }

    /// Whether the latest presence is newer than the permission to see it, which may have ended before.
    pub(crate) fn is_outdated(&self) -> bool {
        !self.is(ALWAYS) && self.is_allowed() && self.subject.is_after(self.subject_decided())
    }

    fn is_allowed(&self) -> bool {
        self.is(SUBJECT_ALLOWS) && self.is(VIEWER_ALLOWS)
    }

    /// Applies a decision of the subject's home. Returns `false` if it is not newer than the last one.
    pub(crate) fn subject_decides(&mut self, Decision { allowed, revision }: Decision) -> bool {
        let newer = revision >= self.subject_decided() || injected_bugs::is_active(InjectedBug::LateFrameAfterRevoke);
        if newer {
            self.set_subject_decided(revision + 1);
            self.put(SUBJECT_ALLOWS, allowed);
            self.put(KEEPS_ACCESS, allowed && self.is(KEEPS_ACCESS));
        }
        newer
    }

    /// The home itself has decided at `revision`. Returns whether the permission came only from a replica before.
    pub(crate) fn confirm(&mut self, revision: u64) -> bool {
        let confirms = self.is(UNCONFIRMED) && revision + 1 >= self.subject_decided();
        self.put(UNCONFIRMED, self.is(UNCONFIRMED) && !confirms);
        confirms
    }

    /// Applies a decision of the viewer's home. Returns `false` if it is not newer than the last one, made at the revision before `decided`.
    pub(crate) fn viewer_decides(&mut self, Decision { allowed, revision }: Decision, decided: u64) -> bool {
        let newer = !self.is(VIEWER_DECIDED)
            || revision >= decided
            || injected_bugs::is_active(InjectedBug::LateFrameAfterRevoke);
        if newer {
            self.put(VIEWER_DECIDED, true);
            self.put(VIEWER_ALLOWS, allowed);
            self.put(KEEPS_ACCESS, allowed && self.is(KEEPS_ACCESS));
        }
        newer
    }

    /// Whether the client knows a newer version than this one.
    pub(crate) fn was_sent_more_than(&self, presence: &EncodedPresence) -> bool {
        self.sent_version() != NOTHING_SENT && presence.version > 0 && presence.version < self.sent_version()
    }

    pub(crate) fn sent(&mut self, presence: &EncodedPresence) {
        self.sent_version = U56::new(presence.version.min(NOTHING_SENT));
        self.put(SENT_STALE, presence.stale);
        self.put(DIRTY, false);
    }
}
