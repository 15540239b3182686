//! One watch of a connection: the viewer's relation to the subject, what was sent, and what the viewer may see now.

use super::{
    held_view::HeldView,
    slot_table::{Slot, tag_of},
    subject::Subject,
    viewer_lists::ViewerLists,
};
use rollcall_api::wire::EncodedPresence;
use rollcall_presence::{
    PublicPresence, UserId, Viewer, Visibility,
    visibility::{Access, Relation, access, shares_group},
};
use std::sync::Arc;

/// The sent version while the client has nothing of the subject.
const NOTHING_SENT: u64 = u64::MAX;

/// Why a user is watched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatchReason {
    /// The client watches the user explicitly.
    Explicit,
    /// The user is a contact.
    Contact,
    Both,
}

impl WatchReason {
    pub(super) fn includes(self, other: Self) -> bool {
        self == other || self == Self::Both
    }

    /// What remains without `other`.
    pub(super) fn without(self, other: Self) -> Option<Self> {
        match (self, other) {
            (Self::Both, Self::Explicit) => Some(Self::Contact),
            (Self::Both, Self::Contact) => Some(Self::Explicit),
            _ => (!other.includes(self)).then_some(self),
        }
    }
}

/// Whether a slot's changes are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Not before the snapshot that is the response to the watch.
    AwaitsSnapshot,
    Idle,
    /// It is in the outbox's queue.
    Pending,
}

/// What a viewer may be sent of a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Content {
    NeverSeen,
    Latest,
    LatestThroughGroup,
    /// What a group permitted before the viewer's lease ran out.
    LastShown,
}

/// The presence that a viewer may be sent now, before it is encoded.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sight {
    content: Content,
    pub(super) version: u64,
    pub(super) stale: bool,
}

impl Sight {
    /// The never-seen user, sent as stale while the view or the permission is unknown.
    pub(super) const UNKNOWN: Self = Self { content: Content::NeverSeen, version: 0, stale: true };
}

#[derive(Debug)]
pub(crate) struct WatchSlot {
    pub(super) subject: Arc<Subject>,
    pub(super) reason: WatchReason,
    /// Where the viewer stands on the lists of the subject's held view; `None` while that is not known.
    pub(super) relation: Option<Relation>,
    /// Whether the watch began without an answer from the subject's home, so that the view may be older than the watch.
    pub(super) is_unconfirmed: bool,
    pub(super) phase: Phase,
    /// What the client was last sent, or says that it has.
    sent_version: u64,
    sent_stale: bool,
    tag: u8,
}

// A node has tens of millions.
const _: () = assert!(size_of::<Option<WatchSlot>>() <= 24);

impl Slot for WatchSlot {
    fn user(&self) -> &UserId {
        self.subject.user()
    }

    fn tag(&self) -> u8 {
        self.tag
    }
}

impl WatchSlot {
    pub(super) fn new(subject: Arc<Subject>, reason: WatchReason) -> Self {
        Self {
            tag: tag_of(subject.user()),
            subject,
            reason,
            relation: None,
            is_unconfirmed: false,
            phase: Phase::AwaitsSnapshot,
            sent_version: NOTHING_SENT,
            sent_stale: false,
        }
    }

    /// Whether the viewer may see the subject's `view`; `None` while something that decides it is not known.
    fn access(&self, viewer: &Viewer, lists: &ViewerLists, view: &HeldView) -> Option<Access> {
        if viewer.service {
            return Some(Access::Direct);
        }
        let (subject, relation) = (self.subject.user(), self.relation.filter(|_| lists.lists_revision().is_some())?);
        let shares_group = || shares_group(&view.groups, lists.groups());
        Some(access(self.subject.status.visibility(), subject, viewer, relation, lists.blocks(subject), shares_group))
    }

    /// Whether a shared group could matter. That holds for every hidden user, so that none differs from an unknown one.
    pub(super) fn depends_on_groups(&self, lists: &ViewerLists) -> bool {
        let is_contact =
            || self.relation == Some(Relation { is_contact: true, is_blocked: false }) && !lists.blocks(self.user());
        lists.lease().is_some() && self.subject.status.visibility() == Visibility::Contacts && !is_contact()
    }

    /// What the viewer may be sent now in the slot with this `number`. With `None`, the client keeps what it has.
    pub(super) fn sight(&self, number: u32, viewer: &Viewer, lists: &ViewerLists, view: &HeldView) -> Option<Sight> {
        let (presence, is_unconfirmed) = (view.presence()?, self.is_unconfirmed || lists.is_unconfirmed);
        let status = &self.subject.status;
        // Barriers show whether the subject's partition responds. Until they do, its flag counts.
        let is_silent = || status.lease.is_silent() || (presence.is_stale() && !status.lease.is_valid());
        let (content, version, stale) = match self.access(viewer, lists, view)? {
            // An unknown user and a hidden one must turn stale and fresh together.
            access
                if status.visibility() == Visibility::Everyone
                    && (access == Access::Denied || presence.version == 0) =>
            {
                (Content::NeverSeen, 0, status.stale_flag.mark().is_stale())
            }
            Access::Direct => (Content::Latest, presence.version, presence.is_stale()),
            Access::ThroughGroup if !lists.lacks_lease() => {
                (Content::LatestThroughGroup, presence.version, is_silent())
            }
            // The viewer may have left the group.
            Access::ThroughGroup => {
                let is_silent = lists.lease()?.is_silent();
                let Some(shown) = lists.shown(number) else {
                    return (is_silent && self.sent_version > 0 && !self.sent_stale).then_some(Sight::UNKNOWN);
                };
                (Content::LastShown, shown.version, self.sent_stale || is_silent)
            }
            // Either of the two may have joined a group of the other unnoticed. That does not reopen a denial that the client has.
            Access::Denied => {
                let may_share_group = || lists.lease().is_some() && (lists.lacks_lease() || status.lease.is_silent());
                (Content::NeverSeen, 0, (self.sent_version, self.sent_stale) != (0, false) && may_share_group())
            }
        };
        Some(Sight { content, version, stale: stale || is_unconfirmed })
    }

    /// Whether the client must be sent `sight`. One that says it has a newer version is sent no older stale one.
    pub(super) fn is_news(&self, sight: Sight) -> bool {
        let is_older = self.sent_version().is_some_and(|sent| (1..sent).contains(&sight.version));
        (sight.version, sight.stale) != (self.sent_version, self.sent_stale) && !(is_older && sight.stale)
    }

    /// Encodes `sight`, and records it as sent.
    pub(super) fn send(
        &mut self,
        number: u32,
        sight: Sight,
        lists: &mut ViewerLists,
        view: &mut HeldView,
    ) -> Option<Arc<EncodedPresence>> {
        let user = self.subject.user();
        let presence = match sight.content {
            Content::NeverSeen => {
                Arc::new(EncodedPresence::new(&PublicPresence::never_seen(user.clone()), sight.stale))
            }
            Content::Latest | Content::LatestThroughGroup => view.encode(user)?,
            Content::LastShown => lists.shown(number)?.clone(),
        };
        let is_through_group = matches!(sight.content, Content::LatestThroughGroup | Content::LastShown);
        lists.set_shown(number, is_through_group.then_some(&presence));
        self.set_sent(sight.version, sight.stale);
        Some(if presence.stale == sight.stale { presence } else { Arc::new(presence.with_stale(sight.stale)) })
    }

    /// Keeps what the client has as a contact, if only a group permits it now, so that it can be marked as stale without the lease.
    pub(super) fn keep_shown(&self, number: u32, sight: Sight, lists: &mut ViewerLists, view: &mut HeldView) {
        if sight.content == Content::LatestThroughGroup
            && sight.version == self.sent_version
            && lists.shown(number).is_none()
        {
            lists.set_shown(number, view.encode(self.subject.user()).as_ref());
        }
    }

    /// Records what the client has.
    pub(super) fn set_sent(&mut self, version: u64, stale: bool) {
        (self.sent_version, self.sent_stale) = (version, stale);
    }

    pub(super) fn sent_version(&self) -> Option<u64> {
        Some(self.sent_version).filter(|version| *version != NOTHING_SENT)
    }

    pub(super) fn is_sent_stale(&self) -> bool {
        self.sent_stale
    }
}
