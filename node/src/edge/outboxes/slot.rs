//! One watch of a connection: the viewer's relation to the subject, what was sent, and what the viewer may see now.

use super::{
    held_view::HeldView,
    slot_state::{SlotState, WatchReason},
    slot_table::Slot,
    subject::Subject,
    viewer_lists::ViewerLists,
};
use rollcall_api::wire::EncodedPresence;
use rollcall_presence::{
    PublicPresence, UserId, Viewer, Visibility,
    visibility::{Access, Relation, access, shares_group},
};
use std::sync::Arc;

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
    pub(super) state: SlotState,
}

// A node has tens of millions.
const _: () = assert!(size_of::<Option<WatchSlot>>() <= 16);

impl Slot for WatchSlot {
    fn user(&self) -> &UserId {
        self.subject.user()
    }
}

impl WatchSlot {
    pub(super) fn new(subject: Arc<Subject>, reason: WatchReason) -> Self {
        Self { subject, state: SlotState::new().with_reason(reason) }
    }

    /// Whether the viewer may see the subject's `view`; `None` while something that decides it is not known.
    fn access(&self, viewer: &Viewer, lists: &ViewerLists, view: &HeldView) -> Option<Access> {
        if viewer.service {
            return Some(Access::Direct);
        }
        let (subject, relation) =
            (self.subject.user(), self.state.relation().filter(|_| lists.lists_revision().is_some())?);
        let shares_group = || shares_group(&view.groups, lists.groups());
        Some(access(self.subject.status.visibility(), subject, viewer, relation, lists.blocks(subject), shares_group))
    }

    /// Whether a shared group could matter. That holds for every hidden user, so that none differs from an unknown one.
    pub(super) fn depends_on_groups(&self, lists: &ViewerLists) -> bool {
        let is_contact = || {
            self.state.relation() == Some(Relation { is_contact: true, is_blocked: false })
                && !lists.blocks(self.user())
        };
        lists.lease().is_some() && self.subject.status.visibility() == Visibility::Contacts && !is_contact()
    }

    /// What the viewer may be sent now in the slot with this `number`. With `None`, the client keeps what it has.
    pub(super) fn sight(&self, number: u32, viewer: &Viewer, lists: &ViewerLists, view: &HeldView) -> Option<Sight> {
        let (presence, is_unconfirmed) = (view.presence()?, self.state.is_unconfirmed() || lists.is_unconfirmed);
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
                    return (is_silent && self.state.sent_version() != Some(0) && !self.state.is_sent_stale())
                        .then_some(Sight::UNKNOWN);
                };
                (Content::LastShown, shown.version, self.state.is_sent_stale() || is_silent)
            }
            // Either of the two may have joined a group of the other unnoticed. That does not reopen a denial that the client has.
            Access::Denied => {
                let may_share_group = || lists.lease().is_some() && (lists.lacks_lease() || status.lease.is_silent());
                (Content::NeverSeen, 0, !self.state.has_sent(0, false) && may_share_group())
            }
        };
        Some(Sight { content, version, stale: stale || is_unconfirmed })
    }

    /// Whether the client must be sent `sight`. One that says it has a newer version is sent no older stale one.
    pub(super) fn is_news(&self, sight: Sight) -> bool {
        let is_older = self.state.sent_version().is_some_and(|sent| (1..sent).contains(&sight.version));
        !self.state.has_sent(sight.version, sight.stale) && !(is_older && sight.stale)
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
        self.state.record_sent(sight.version, sight.stale);
        Some(if presence.stale == sight.stale { presence } else { Arc::new(presence.with_stale(sight.stale)) })
    }

    /// Keeps what the client has as a contact, if only a group permits it now, so that it can be marked as stale without the lease.
    pub(super) fn keep_shown(&self, number: u32, sight: Sight, lists: &mut ViewerLists, view: &mut HeldView) {
        if sight.content == Content::LatestThroughGroup
            && self.state.sent_version() == Some(sight.version)
            && lists.shown(number).is_none()
        {
            lists.set_shown(number, view.encode(self.subject.user()).as_ref());
        }
    }
}
