//! What a node knows about a user that it subscribes to, and the update that a home sends when that changes.
//!
//! A view is read at one revision, so its presence always comes with the revision of the lists that apply to it. Contact lists are not
//! copied: a node keeps only the [`Relation`] of each of its viewers.

use super::user_state::UserState;
use rollcall_presence::{GroupId, ListKind, PublicPresence, UserId, message_codec, visibility::Relation};

/// A user at one revision of the partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserView {
    /// The presence, which names its user.
    pub presence: PublicPresence,
    /// The revision at which this was read. It orders the views of one user.
    pub revision: u64,
    /// The revision of the last change of the contacts, blocks or groups; 0 for a user without a record. Equal values mean equal lists.
    pub lists_revision: u64,
    /// Sorted.
    pub groups: Vec<GroupId>,
}
message_codec!(UserView { presence, revision, lists_revision, groups });

impl UserView {
    pub(crate) fn user(&self) -> &UserId {
        &self.presence.user
    }
}

/// A view with the user's blocks, which rosters and the user's own connections need.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViewWithBlocks {
    pub view: UserView,
    /// The [fingerprints](rollcall_presence::ring::fingerprint) of the blocked users, sorted. A collision can only hide a user.
    pub blocks: Vec<u64>,
}
message_codec!(ViewWithBlocks { view, blocks });

/// `other` was added to one of the user's lists, or removed from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListEdit {
    pub list: ListKind,
    pub other: UserId,
    /// Where `other` stands on both lists now.
    pub relation: Relation,
}
message_codec!(ListEdit { list, other, relation });

/// All that one log entry has changed about a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserUpdate {
    /// The user after the entry.
    pub view: UserView,
    /// The revision of the lists that `edits` apply to. With 0 they apply to empty lists, because the user is new or was deleted.
    pub previous_lists_revision: u64,
    pub edits: Vec<ListEdit>,
    pub left_groups: Vec<GroupId>,
    /// As in [`ViewWithBlocks`], for a node that follows one of the user's groups, and for the user's own nodes if a list has changed.
    pub blocks: Option<Vec<u64>>,
    /// For a node that subscribes to the user's private state.
    pub private: Option<Box<UserState>>,
}
message_codec!(UserUpdate { view, previous_lists_revision, edits, left_groups, blocks, private });

impl UserUpdate {
    pub(crate) fn has_new_lists(&self) -> bool {
        self.previous_lists_revision != self.view.lists_revision || self.previous_lists_revision == 0
    }
}
