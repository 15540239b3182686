//! An online member of a group. Its presence comes with the blocks that applied to it, so no lost message can separate the two.

use crate::wire::user_view::UserView;
use rollcall_api::wire::EncodedPresence;
use rollcall_presence::{
    UserId, Viewer, Visibility,
    ring::fingerprint,
    visibility::{Access, Relation, access},
};
use std::sync::Arc;

#[derive(Debug, Clone)]
pub(super) struct Member {
    /// Encoded once for all connections.
    pub(super) presence: Arc<EncodedPresence>,
    /// The fingerprints of the blocked users, sorted.
    pub(super) blocks: Box<[u64]>,
    fingerprint: u64,
}

impl Member {
    pub(super) fn new(view: &UserView, blocks: &[u64], stale: bool) -> Arc<Self> {
        let presence = Arc::new(EncodedPresence::new(&view.presence, stale));
        Arc::new(Self { presence, blocks: blocks.into(), fingerprint: fingerprint(view.user()) })
    }

    pub(super) fn user(&self) -> &UserId {
        &self.presence.user
    }

    pub(super) fn to_stale(&self) -> Arc<Self> {
        Arc::new(Self { presence: Arc::new(self.presence.with_stale(true)), ..self.clone() })
    }

    pub(super) fn has_same_presence(&self, other: &Self) -> bool {
        (self.presence.version, self.presence.stale) == (other.presence.version, other.presence.stale)
    }

    /// Whether another member of the group, who has `viewer_blocks`, may see this one.
    pub(super) fn is_visible_to(&self, viewer: &Viewer, viewer_blocks: &[u64]) -> bool {
        let is_blocked = !self.blocks.is_empty() && self.blocks.binary_search(&fingerprint(&viewer.user)).is_ok();
        let (relation, blocks_subject) =
            (Relation { is_contact: false, is_blocked }, viewer_blocks.binary_search(&self.fingerprint).is_ok());
        access(Visibility::Contacts, self.user(), viewer, relation, blocks_subject, || true) != Access::Denied
    }
}
