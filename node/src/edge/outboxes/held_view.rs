//! The one view that this node holds of a watched user. A view is replaced only by a newer one.

use super::stale_flag::{StaleFlag, StaleMark};
use crate::{
    base::injected_bugs::{self, InjectedBug},
    wire::{subscription::ViewStamp, user_view::UserView},
};
use rollcall_api::{packed_presence::PackedPresence, wire::EncodedPresence};
use rollcall_presence::{GroupId, UserId};
use std::sync::Arc;

/// A user with this many watchers stays encoded, which costs each of them a few bytes and speeds up their snapshots.
pub(super) const KEEP_ENCODED_FROM: u8 = 64;

/// Whether a watch of the user waits for the home's confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Doubt {
    #[default]
    None,
    Raised,
    /// An announcement has asked for the whole lists, after the last doubt was raised.
    Asked,
}

#[derive(Debug, Default)]
pub(super) struct HeldView {
    /// `None` until there is a view.
    presence: Option<PackedPresence>,
    pub(super) revision: u64,
    pub(super) lists_revision: u64,
    pub(super) groups: Box<[GroupId]>,
    /// Counts the views whose lists did not follow from the earlier ones by edits.
    pub(super) replacements: u8,
    /// Whether a home has registered the subscription, and this view is as new as its answer.
    pub(super) is_subscribed: bool,
    pub(super) doubt: Doubt,
    /// The last setting of the partition's stale flag that was applied.
    mark: StaleMark,
    /// The presence as clients get it, from the first of its readers to the last.
    encoded: Option<Arc<EncodedPresence>>,
    /// How many watchers have yet to read it. A wrong count costs only memory or another encoding.
    readers: u8,
}

impl HeldView {
    /// Takes `view`, unless it is not newer. Returns whether any watcher may have to be sent something.
    pub(super) fn install(&mut self, view: &UserView, stale: bool, flag: &StaleFlag) -> bool {
        if self.has_reached(view.revision) {
            return false;
        }
        (self.revision, self.lists_revision) = (view.revision, view.lists_revision);
        let keeps_groups =
            injected_bugs::is_active(InjectedBug::GroupKeptAfterLeaving) && view.groups.len() < self.groups.len();
        let has_new_groups = *self.groups != view.groups && !keeps_groups;
        if has_new_groups {
            self.groups = view.groups.as_slice().into();
        }
        let has_new_presence = self.stamp().is_none_or(|stamp| stamp.version != view.presence.version);
        if has_new_presence {
            self.note_exception(stale, flag);
            (self.presence, self.encoded) = (Some(PackedPresence::new(&view.presence, stale)), None);
        }
        has_new_groups || has_new_presence
    }

    /// Notes that the home has confirmed the presence, whatever the partition's flag says. Returns whether it was stale.
    pub(super) fn confirm(&mut self, flag: &StaleFlag) -> bool {
        self.note_exception(false, flag);
        self.set_stale(false)
    }

    /// Applies the partition's flag, if it was set since the last call.
    pub(super) fn apply_flag(&mut self, flag: &StaleFlag) {
        let mark = flag.mark();
        if std::mem::replace(&mut self.mark, mark) != mark {
            self.set_stale(mark.is_stale());
        }
    }

    fn note_exception(&self, stale: bool, flag: &StaleFlag) {
        if stale != self.mark.is_stale() {
            flag.note_exception();
        }
    }

    fn set_stale(&mut self, stale: bool) -> bool {
        let has_changed = self.presence.as_mut().is_some_and(|presence| presence.set_stale(stale));
        self.encoded.take_if(|_| has_changed);
        has_changed
    }

    pub(super) fn expect_readers(&mut self, count: usize) {
        self.readers = count.min(KEEP_ENCODED_FROM.into()) as u8;
    }

    /// Counts a watcher that has read the presence, or will not.
    pub(super) fn count_reader(&mut self) {
        match self.readers {
            KEEP_ENCODED_FROM => {}
            0 | 1 => (self.readers, self.encoded) = (0, None),
            _ => self.readers -= 1,
        }
    }

    /// The presence as clients get it. The caller must [count](Self::count_reader) the reader.
    pub(super) fn encode(&mut self, user: &UserId) -> Option<Arc<EncodedPresence>> {
        let presence = self.presence.as_ref()?;
        Some(self.encoded.get_or_insert_with(|| Arc::new(presence.encode(user))).clone())
    }

    pub(super) fn presence(&self) -> Option<&PackedPresence> {
        self.presence.as_ref()
    }

    pub(super) fn stamp(&self) -> Option<ViewStamp> {
        Some(ViewStamp { version: self.presence.as_ref()?.version, lists_revision: self.lists_revision })
    }

    /// Whether there is a view of `revision`, or of a later one.
    pub(super) fn has_reached(&self, revision: u64) -> bool {
        self.presence.is_some() && revision <= self.revision
    }
}
