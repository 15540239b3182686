//! Decides which users may see which others.
//!
//! The decision has two halves, and both must allow it. One depends on the subject's contacts, groups and blocks, and the other on the
//! viewer's.

use crate::id::{GroupId, UserId};
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// Which viewers may see a presence, in the whole cluster (`presence.visibility`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Visibility {
    /// The users in the subject's contacts, and those who share a group with the subject.
    #[default]
    Contacts = 0,
    /// Every user.
    Everyone = 1,
}

/// The user who requests a presence.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Viewer {
    /// The user's id.
    pub user: UserId,
    /// Whether the request comes from a service, which may see every user.
    pub service: bool,
}

/// Whether two sorted lists of groups have one in common.
#[must_use]
pub fn shares_group(one: &[GroupId], other: &[GroupId]) -> bool {
    one.iter().any(|group| other.binary_search(group).is_ok())
}

/// The subject's half of the decision. `related` says whether the viewer is in the subject's contacts or [shares a group](shares_group)
/// with the subject, and `blocked` whether it is in the subject's blocks.
#[must_use]
pub fn subject_allows(visibility: Visibility, subject: &UserId, viewer: &Viewer, related: bool, blocked: bool) -> bool {
    (!blocked && (related || visibility == Visibility::Everyone)) || viewer.service || viewer.user == *subject
}

/// The viewer's half of the decision. `blocks_subject` says whether the subject is in the viewer's blocks.
#[must_use]
pub fn viewer_allows(subject: &UserId, viewer: &Viewer, blocks_subject: bool) -> bool {
    !blocks_subject || viewer.service || viewer.user == *subject
}

/// Where a viewer stands on a subject's lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub struct Relation {
    /// Whether the viewer is in the subject's contacts.
    pub is_contact: bool,
    /// Whether the viewer is in the subject's blocks.
    pub is_blocked: bool,
}

/// Why a viewer may see a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// It may not.
    Denied,
    /// It may, whatever groups the two are in.
    Direct,
    /// It may only while the two share a group.
    ThroughGroup,
}

/// The whole decision. `blocks_subject` says whether the subject is in the viewer's blocks.
#[must_use]
pub fn access(
    visibility: Visibility,
    subject: &UserId,
    viewer: &Viewer,
    relation: Relation,
    blocks_subject: bool,
    shares_group: impl FnOnce() -> bool,
) -> Access {
    let allows = |related| subject_allows(visibility, subject, viewer, related, relation.is_blocked);
    if !viewer_allows(subject, viewer, blocks_subject) {
        Access::Denied
    } else if allows(relation.is_contact) {
        Access::Direct
    } else if allows(shares_group()) {
        Access::ThroughGroup
    } else {
        Access::Denied
    }
}
