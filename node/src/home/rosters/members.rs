//! Reads group membership from a partition's store. Each read is short, because no entry is applied meanwhile.

use crate::{
    base::limits::MEMBER_SCAN_STEP,
    home::replica::Replica,
    wire::{
        group_members::{ClaimEffect, MembersReply, MembersRequest, ScannedMembers},
        request::{HomeError, HomeReply},
    },
};
use rollcall_cluster::{ReadError, View};
use rollcall_presence::{GroupId, Status, UnixMs, UserId};

/// Any mark counts, because removing a deleted user from a group replaces the mark of the deletion.
fn is_deleted(view: &View<'_>, user: &UserId, now: UnixMs) -> Result<bool, ReadError> {
    if view.resident_record(user)?.is_some() {
        return Ok(false);
    }
    let groups = view.user_groups(user)?;
    Ok(groups.mark.is_some() && !groups.has_expired(now))
}

fn read(view: &View<'_>, request: &MembersRequest, now: UnixMs) -> Result<MembersReply, ReadError> {
    Ok(match request {
        MembersRequest::Groups { user, after, limit } => {
            let groups = view.user_groups(user)?.list.into_iter().filter(|(group, _)| Some(group) > after.as_ref());
            MembersReply::Groups(groups.take(*limit as usize).collect())
        }
        MembersRequest::IsMember { user, group } => MembersReply::IsMember(view.groups(user)?.contains(group)),
        MembersRequest::WouldChange { user, groups, issued_at_s } => {
            // Nearly every token repeats the stored list.
            let (differs, now) = (*view.groups(user)? != **groups, now.max(view.ledger().now));
            MembersReply::WouldChange(
                differs && view.user_groups(user)?.after_claim(groups, *issued_at_s, now).is_some(),
            )
        }
        MembersRequest::IsDeleted(user) => MembersReply::IsDeleted(is_deleted(view, user, now)?),
        MembersRequest::ClaimEffect { user, claim } => {
            let stored = view.user_groups(user)?;
            MembersReply::ClaimEffect(match stored.after_active_claim(claim, now.max(view.ledger().now)) {
                None => ClaimEffect::None,
                Some(after) if after.ids().all(|group| stored.added_at(group).is_some()) => ClaimEffect::Upkeep,
                Some(_) => ClaimEffect::Join,
            })
        }
        MembersRequest::Scan { group, after, limit, statuses } => {
            let limit = (*limit as usize).clamp(1, MEMBER_SCAN_STEP);
            MembersReply::Scanned(scan(view, group, after.as_ref(), limit, statuses.as_deref())?)
        }
    })
}

fn scan(
    view: &View<'_>,
    group: &GroupId,
    after: Option<&UserId>,
    limit: usize,
    statuses: Option<&[Status]>,
) -> Result<ScannedMembers, ReadError> {
    let members = view.group_members(group, after, limit)?;
    let last = members.last().filter(|_| members.len() == limit).cloned();
    let scanned = u32::try_from(members.len()).unwrap_or(u32::MAX);
    let Some(statuses) = statuses.filter(|_| !members.is_empty()) else {
        return Ok(ScannedMembers { matching: members, scanned, last });
    };
    // Most members of a large group are offline. As far as an equally long scan of the live index reaches, their records are not read.
    let live = view.live_users(after, members.len())?;
    let reaches = live.last().filter(|_| live.len() == members.len());
    let mut matching = Vec::new();
    for user in members {
        let may_be_live = live.binary_search(&user).is_ok() || reaches.is_some_and(|last| user > *last);
        let status = if may_be_live { view.record(&user)?.map(|record| record.shown.status) } else { None };
        if status.is_some_and(|status| status != Status::Offline && statuses.contains(&status)) {
            matching.push(user);
        }
    }
    Ok(ScannedMembers { matching, scanned, last })
}

/// Serves a read of group membership from the local replica.
pub(crate) fn read_members(replica: &Replica, request: &MembersRequest) -> Result<HomeReply, HomeError> {
    let now = replica.clock.unix_ms();
    Ok(HomeReply::Members(Box::new(replica.group.read(|view| read(view, request, now))??)))
}
