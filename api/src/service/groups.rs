//! Groups and their members.

use super::{
    caller::Caller,
    error::ServiceError,
    group_scope::GroupScope,
    page::{Page, UserPosition},
    presences::{StatusQuery, VisiblePresence},
};
use crate::model::wire::GroupSize;
use async_trait::async_trait;
use rollcall_presence::{GroupId, UnixMs, UserId, Viewer, groups::ActiveGroups};

/// One page of a group's members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupPage {
    /// The members, as the viewer sees them.
    pub presences: Vec<VisiblePresence>,
    /// Where the next page begins; `None` on the last page.
    pub next: Option<UserPosition>,
    /// How many members were looked at for this page.
    pub scanned: usize,
}

/// Groups and their members.
#[async_trait]
pub trait GroupService: Send + Sync {
    /// Adds and removes members of a group, and returns once all changes are durable. After an error some may be applied.
    async fn change_members(&self, group: &GroupId, add: Vec<UserId>, remove: Vec<UserId>) -> Result<(), ServiceError>;

    /// Removes all members of a group. The time this takes grows with their number. After an error some may be removed.
    async fn delete_group(&self, group: &GroupId) -> Result<(), ServiceError>;

    /// Counts the members of a group.
    async fn group_size(&self, group: &GroupId) -> Result<GroupSize, ServiceError>;

    /// One page of a group's members, paged like [`users_by_status`](Self::users_by_status). `NotAMember` unless the viewer is a member
    /// or a service.
    async fn group_members(
        &self,
        caller: &Caller,
        viewer: &Viewer,
        scope: &GroupScope,
        group: &GroupId,
        wanted: StatusQuery,
    ) -> Result<GroupPage, ServiceError>;

    /// One page of a user's groups within `scope`, in byte order, starting after `after`.
    async fn user_groups(
        &self,
        caller: &Caller,
        user: &UserId,
        scope: &GroupScope,
        after: Option<GroupId>,
        limit: usize,
    ) -> Result<Page<(GroupId, UnixMs), GroupId>, ServiceError>;

    /// Sets a user's groups to the claim of a token, as far as the user's mark permits. It writes only if the list changes. If the home is
    /// unreachable, a replica may confirm that it does not.
    ///
    /// # Errors
    /// `LimitExceeded`; `Unavailable` without a quorum for a needed change, and while a node runs a version without groups.
    async fn sync_groups(
        &self,
        caller: &Caller,
        user: &UserId,
        groups: Vec<GroupId>,
        issued_at_s: u64,
    ) -> Result<(), ServiceError>;

    /// Joins or renews the groups that a token names, and drops those that have expired. Most calls write nothing.
    ///
    /// # Errors
    /// `LimitExceeded`; `Unavailable` if a group has to be joined without a quorum.
    async fn use_groups(&self, caller: &Caller, user: &UserId, claim: ActiveGroups) -> Result<(), ServiceError>;
}
