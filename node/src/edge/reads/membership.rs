//! Serves the calls about group membership that take more than one request to a home.

use super::{
    member_scan::{MemberScan, partition_ids, scan_members},
    presences::Reads,
};
use crate::{
    base::limits::{MEMBER_PAGE_SCAN_MAX, MEMBER_SCAN_CONCURRENCY, MEMBER_SCAN_STEP, MEMBER_WRITE_CONCURRENCY},
    edge::node::Node,
    requests::{
        groups::{CheckClaim, ClaimEffect, IsMember, WouldChangeGroups},
        writes::Write,
    },
    routing::homes::Homes,
    wire::error::HomeError,
};
use futures::{StreamExt, TryStreamExt, stream};
use rollcall_api::{
    service::{Caller, GroupPage, GroupScope, ServiceError, StatusQuery, UserPosition, VisiblePresence},
    wire::GroupSize,
};
use rollcall_presence::{GroupId, Intent, PartitionId, Rejection, Status, UserId, Viewer, groups::ActiveGroups};

/// The stored members of groups. A group has no home: each partition indexes its own members.
pub(crate) struct Membership<'a> {
    homes: &'a Homes,
    reads: Reads<'a>,
    /// The most groups of one user.
    max: u32,
}

impl<'a> Membership<'a> {
    pub(crate) fn of(node: &'a Node, caller: &'a Caller) -> Self {
        Self { homes: &node.homes, reads: Reads::of(node, caller), max: node.limits.groups }
    }

    /// Writes a token's claim if it changes the user's groups.
    pub(crate) async fn apply_claim(
        &self,
        user: &UserId,
        mut groups: Vec<GroupId>,
        issued_at_s: u64,
    ) -> Result<(), ServiceError> {
        groups.sort_unstable();
        groups.dedup();
        if self
            .reads
            .request(user, WouldChangeGroups { user: user.clone(), groups: groups.clone(), issued_at_s })
            .await?
        {
            let intent = Intent::SetGroups { groups, issued_at_s, max: self.max };
            self.reads.request(user, Write { user: user.clone(), intent, key: None }).await?;
        }
        Ok(())
    }

    /// Writes the claim of a token that names only the groups in use, if there is anything to store.
    pub(crate) async fn apply_active_claim(&self, user: &UserId, claim: ActiveGroups) -> Result<(), ServiceError> {
        let effect = self.reads.request(user, CheckClaim { user: user.clone(), claim: claim.clone() }).await?;
        if effect == ClaimEffect::None {
            return Ok(());
        }
        let intent = Intent::UseGroups { claim, max: self.max };
        let written = self.reads.request(user, Write { user: user.clone(), intent, key: None }).await;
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
                && !self
                    .reads
                    .request(&viewer.user, IsMember { user: viewer.user.clone(), group: group.clone() })
                    .await?
        {
            return Err(ServiceError::NotAMember);
        }
        let StatusQuery { statuses, limit, after } = wanted;
        // A hidden member counts as offline whatever the public status is, so homes can only filter if `offline` is not wanted.
        let at_homes = (!statuses.contains(&Status::Offline)).then_some(statuses.as_slice());
        let is_filtered =
            [Status::Online, Status::Away, Status::Dnd, Status::Offline].iter().any(|s| !statuses.contains(s));
        let step = if is_filtered { MEMBER_SCAN_STEP } else { limit };
        let mut scan = MemberScan::new(self.homes, group, at_homes, after);
        let (mut presences, mut candidates) = (Vec::<VisiblePresence>::new(), Vec::<UserId>::new());
        loop {
            candidates.extend(scan.step(step).await?);
            let is_last_step = scan.position.is_none() || scan.scanned >= MEMBER_PAGE_SCAN_MAX;
            while !candidates.is_empty() && (is_last_step || presences.len() + candidates.len() >= limit) {
                let count = if is_filtered { MEMBER_SCAN_STEP } else { limit - presences.len() };
                let users: Vec<UserId> = candidates.drain(..count.min(candidates.len())).collect();
                let seen = self.reads.read_presences(viewer, scope, &users).await?;
                presences.extend(seen.into_iter().filter(|seen| statuses.contains(&seen.presence.status)));
                if let Some(last) = presences.get(limit - 1).map(|seen| seen.presence.user.clone()) {
                    presences.truncate(limit);
                    let next = UserPosition { partition: self.homes.partition_of(&last), after: Some(last) };
                    return Ok(GroupPage { presences, next: Some(next), scanned: scan.scanned });
                }
            }
            if is_last_step {
                return Ok(GroupPage { presences, next: scan.position, scanned: scan.scanned });
            }
        }
    }

    /// Adds and removes members, each with a write at their own home.
    ///
    /// # Errors
    /// `TooManyGroups` names the first user who could not be added; all other changes are durable then. After `Unavailable` any of them
    /// may be.
    pub(crate) async fn change_members(
        &self,
        group: &GroupId,
        add: Vec<UserId>,
        remove: Vec<UserId>,
    ) -> Result<(), ServiceError> {
        let max = self.max;
        let removal = Intent::ChangeGroups { add: Vec::new(), remove: vec![group.clone()], max };
        let addition = Intent::ChangeGroups { add: vec![group.clone()], remove: Vec::new(), max };
        let mut changes: Vec<_> = remove.into_iter().map(|user| (user, removal.clone())).collect();
        changes.extend(add.into_iter().map(|user| (user, addition.clone())));
        // Writes to one partition that are in flight together share log entries.
        changes.sort_by_cached_key(|(user, _)| self.homes.partition_of(user));
        let writes = stream::iter(changes).map(|(user, intent)| async move {
            match self.homes.request(&user, Write { user: user.clone(), intent, key: None }).await {
                Ok(_) => Ok(None),
                Err(HomeError::Rejected(Rejection::LimitExceeded { .. })) => Ok(Some(user)),
                Err(error) => Err(error),
            }
        });
        let rejected: Vec<Option<UserId>> = writes.buffer_unordered(MEMBER_WRITE_CONCURRENCY).try_collect().await?;
        rejected.into_iter().flatten().min().map_or(Ok(()), |user| Err(ServiceError::TooManyGroups { user, max }))
    }

    /// Removes all members. One who is added meanwhile may stay.
    ///
    /// # Errors
    /// `Unavailable`; some members may be removed then.
    pub(crate) async fn delete_group(&self, group: &GroupId) -> Result<(), ServiceError> {
        let mut scan = MemberScan::new(self.homes, group, None, None);
        while scan.position.is_some() {
            let members = scan.step(MEMBER_SCAN_STEP).await?;
            self.change_members(group, Vec::new(), members).await?;
        }
        Ok(())
    }

    /// Counts the members, and those who are not shown offline.
    ///
    /// # Errors
    /// [`HomeError`] if a home does not respond.
    pub(crate) async fn group_size(&self, group: &GroupId) -> Result<GroupSize, HomeError> {
        let partitions: Vec<_> = partition_ids(self.homes).collect();
        let counting = stream::iter(partitions).map(|partition| self.count_members(partition, group));
        let counts: Vec<(u64, u64)> = counting.buffer_unordered(MEMBER_SCAN_CONCURRENCY).try_collect().await?;
        let (members, online) = counts.into_iter().fold((0, 0), |sum, count| (sum.0 + count.0, sum.1 + count.1));
        Ok(GroupSize { group: group.clone(), members, online })
    }

    async fn count_members(&self, partition: PartitionId, group: &GroupId) -> Result<(u64, u64), HomeError> {
        const NOT_OFFLINE: &[Status] = &[Status::Online, Status::Away, Status::Dnd];
        let (mut members, mut online, mut after) = (0, 0, None);
        loop {
            let step = scan_members(self.homes, partition, group, after, MEMBER_SCAN_STEP, Some(NOT_OFFLINE)).await?;
            members += u64::from(step.scanned);
            online += step.matching.len() as u64;
            after = step.last;
            if after.is_none() {
                return Ok((members, online));
            }
        }
    }
}
