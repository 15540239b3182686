//! Groups and their members.

use super::NodeService;
use crate::{edge::rosters::membership::Membership, wire::call};
use async_trait::async_trait;
use rollcall_api::{
    service::{Caller, GroupPage, GroupScope, GroupService, Page, ServiceError, StatusQuery},
    wire::GroupSize,
};
use rollcall_presence::{GroupId, UnixMs, UserId, Viewer, groups::ActiveGroups};

#[async_trait]
impl GroupService for NodeService {
    async fn change_members(&self, group: &GroupId, add: Vec<UserId>, remove: Vec<UserId>) -> Result<(), ServiceError> {
        self.node.admission.admit_request()?;
        Membership::of(&self.node, &Caller::EXEMPT).change_members(group, add, remove).await
    }

    async fn delete_group(&self, group: &GroupId) -> Result<(), ServiceError> {
        self.node.admission.admit_request()?;
        Membership::of(&self.node, &Caller::EXEMPT).delete_group(group).await
    }

    async fn group_size(&self, group: &GroupId) -> Result<GroupSize, ServiceError> {
        self.node.admission.admit_request()?;
        Ok(Membership::of(&self.node, &Caller::EXEMPT).group_size(group).await?)
    }

    async fn group_members(
        &self,
        caller: &Caller,
        viewer: &Viewer,
        scope: &GroupScope,
        group: &GroupId,
        wanted: StatusQuery,
    ) -> Result<GroupPage, ServiceError> {
        self.node.admission.admit_request()?;
        Membership::of(&self.node, caller).member_page(viewer, scope, group, wanted).await
    }

    async fn user_groups(
        &self,
        caller: &Caller,
        user: &UserId,
        scope: &GroupScope,
        after: Option<GroupId>,
        limit: usize,
    ) -> Result<Page<(GroupId, UnixMs), GroupId>, ServiceError> {
        self.node.admission.admit_request()?;
        let one_more = u32::try_from(limit + 1).unwrap_or(u32::MAX);
        let wanted = if *scope == GroupScope::All { one_more } else { u32::MAX };
        let mut items = self.request(caller, user, call::user_groups(user.clone(), after, wanted)).await?;
        items.retain(|(group, _)| scope.includes(group));
        let more = items.len() > limit;
        items.truncate(limit);
        let next = if more { items.last().map(|(group, _)| group.clone()) } else { None };
        Ok(Page { items, next })
    }

    async fn sync_groups(
        &self,
        caller: &Caller,
        user: &UserId,
        groups: Vec<GroupId>,
        issued_at_s: u64,
    ) -> Result<(), ServiceError> {
        self.node.admission.admit_request()?;
        Membership::of(&self.node, caller).apply_claim(user, groups, issued_at_s).await
    }

    async fn use_groups(&self, caller: &Caller, user: &UserId, claim: ActiveGroups) -> Result<(), ServiceError> {
        Membership::of(&self.node, caller).apply_active_claim(user, claim).await
    }
}
