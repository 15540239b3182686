//! Groups and their members.

use super::NodeService;
use crate::{edge::reads::membership::Membership, requests::groups::ReadGroups};
use rollcall_api::{
    service::{Caller, GroupPage, GroupScope, GroupService, Page, ServiceFuture, StatusQuery},
    wire::GroupSize,
};
use rollcall_presence::{GroupId, UnixMs, UserId, Viewer, groups::ActiveGroups};

impl GroupService for NodeService {
    fn change_members<'a>(
        &'a self,
        group: &'a GroupId,
        add: Vec<UserId>,
        remove: Vec<UserId>,
    ) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            Membership::of(&self.node, &Caller::EXEMPT).change_members(group, add, remove).await
        })
    }

    fn delete_group<'a>(&'a self, group: &'a GroupId) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            Membership::of(&self.node, &Caller::EXEMPT).delete_group(group).await
        })
    }

    fn group_size<'a>(&'a self, group: &'a GroupId) -> ServiceFuture<'a, GroupSize> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            Ok(Membership::of(&self.node, &Caller::EXEMPT).group_size(group).await?)
        })
    }

    fn group_members<'a>(
        &'a self,
        caller: &'a Caller,
        viewer: &'a Viewer,
        scope: &'a GroupScope,
        group: &'a GroupId,
        wanted: StatusQuery,
    ) -> ServiceFuture<'a, GroupPage> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            Membership::of(&self.node, caller).member_page(viewer, scope, group, wanted).await
        })
    }

    fn user_groups<'a>(
        &'a self,
        caller: &'a Caller,
        user: &'a UserId,
        scope: &'a GroupScope,
        after: Option<GroupId>,
        limit: usize,
    ) -> ServiceFuture<'a, Page<(GroupId, UnixMs), GroupId>> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            let one_more = u32::try_from(limit + 1).unwrap_or(u32::MAX);
            let wanted = if *scope == GroupScope::All { one_more } else { u32::MAX };
            let mut items = self.request(caller, user, ReadGroups { user: user.clone(), after, limit: wanted }).await?;
            items.retain(|(group, _)| scope.includes(group));
            let more = items.len() > limit;
            items.truncate(limit);
            let next = if more { items.last().map(|(group, _)| group.clone()) } else { None };
            Ok(Page { items, next })
        })
    }

    fn sync_groups<'a>(
        &'a self,
        caller: &'a Caller,
        user: &'a UserId,
        groups: Vec<GroupId>,
        issued_at_s: u64,
    ) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            Membership::of(&self.node, caller).apply_claim(user, groups, issued_at_s).await
        })
    }

    fn use_groups<'a>(&'a self, caller: &'a Caller, user: &'a UserId, claim: ActiveGroups) -> ServiceFuture<'a, ()> {
        Box::pin(async move { Membership::of(&self.node, caller).apply_active_claim(user, claim).await })
    }
}
