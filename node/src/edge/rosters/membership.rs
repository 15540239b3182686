//! Serves the calls about group membership that take more than one request to a home.

use super::member_scan::MemberScan;
use crate::{
    base::limits::{MEMBER_PAGE_SCAN_MAX, MEMBER_SCAN_STEP},
    process::service::NodeService,
    wire::{call, group_members::ClaimEffect},
};
use rollcall_api::service::{
    GroupPage, GroupScope, PresenceService, ServiceError, StatusQuery, UserPosition, VisiblePresence,
};
use rollcall_presence::{GroupId, Intent, Status, UserId, Viewer, groups::ActiveGroups};

impl NodeService {
    /// Writes a token's claim if it changes the user's groups.
    pub(crate) async fn apply_claim(
        &self,
        user: &UserId,
        mut groups: Vec<GroupId>,
        issued_at_s: u64,
    ) -> Result<(), ServiceError> {
        groups.sort_unstable();
        groups.dedup();
        if self.request(user, call::would_change_groups(user.clone(), groups.clone(), issued_at_s)).await? {
            let intent = Intent::SetGroups { groups, issued_at_s, max: self.node.limits.groups };
            self.request(user, call::write(user.clone(), intent, None)).await?;
        }
        Ok(())
    }

    /// Writes the claim of a token that names only the groups in use, if there is anything to store.
    pub(crate) async fn apply_active_claim(&self, user: &UserId, claim: ActiveGroups) -> Result<(), ServiceError> {
        let effect = self.request(user, call::claim_effect(user.clone(), claim.clone())).await?;
        if effect == ClaimEffect::None {
            return Ok(());
        }
        let intent = Intent::UseGroups { claim, max: self.node.limits.groups };
        let written = self.request(user, call::write(user.clone(), intent, None)).await;
        // The token can be served without its upkeep, which a later request repeats.
        if effect == ClaimEffect::Upkeep { Ok(()) } else { written.map(drop) }
    }

    /// One page of the members that `viewer` sees with one of the wanted statuses.
    pub(crate) async fn member_page(
        &self,
        viewer: &Viewer,
        scope: &GroupScope,
        group: &GroupId,
        wanted: StatusQuery,
    ) -> Result<GroupPage, ServiceError> {
        if !scope.includes(group)
            || !viewer.service
                && !self.request(&viewer.user, call::is_member(viewer.user.clone(), group.clone())).await?
        {
            return Err(ServiceError::NotAMember);
        }
        let StatusQuery { statuses, limit, after } = wanted;
        // A hidden member counts as offline whatever the public status is, so homes can only filter if `offline` is not wanted.
        let at_homes = (!statuses.contains(&Status::Offline)).then_some(statuses.as_slice());
        let is_filtered =
            [Status::Online, Status::Away, Status::Dnd, Status::Offline].iter().any(|s| !statuses.contains(s));
        let step = if is_filtered { MEMBER_SCAN_STEP } else { limit };
        let mut scan = MemberScan::new(&self.node.homes, group, at_homes, after);
        let (mut presences, mut candidates) = (Vec::<VisiblePresence>::new(), Vec::<UserId>::new());
        loop {
            candidates.extend(scan.step(step).await?);
            let is_last_step = scan.position.is_none() || scan.scanned >= MEMBER_PAGE_SCAN_MAX;
            while !candidates.is_empty() && (is_last_step || presences.len() + candidates.len() >= limit) {
                let count = if is_filtered { MEMBER_SCAN_STEP } else { limit - presences.len() };
                let users: Vec<UserId> = candidates.drain(..count.min(candidates.len())).collect();
                let seen = self.presences(viewer, scope, &users).await?;
                presences.extend(seen.into_iter().filter(|seen| statuses.contains(&seen.presence.status)));
                if let Some(last) = presences.get(limit - 1).map(|seen| seen.presence.user.clone()) {
                    presences.truncate(limit);
                    let next = UserPosition { partition: self.node.homes.partition_of(&last), after: Some(last) };
                    return Ok(GroupPage { presences, next: Some(next), scanned: scan.scanned });
                }
            }
            if is_last_step {
                return Ok(GroupPage { presences, next: scan.position, scanned: scan.scanned });
            }
        }
    }
}
