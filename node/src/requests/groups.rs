//! The reads of group membership. Each is short, because no entry is applied meanwhile.

use super::request::StoreRead;
use crate::{base::limits::MEMBER_SCAN_STEP, home::partition::HomePartition, wire::error::HomeError};
use rollcall_cluster::{ReadError, View};
use rollcall_presence::{GroupId, Status, UnixMs, UserId, groups::ActiveGroups, message_codec};

/// Part of the user's groups, in byte order.
#[derive(Debug, Clone)]
pub struct ReadGroups {
    pub user: UserId,
    /// Only groups after this one.
    pub after: Option<GroupId>,
    /// The most groups to return.
    pub limit: u32,
}
message_codec!(ReadGroups { user, after, limit });

impl StoreRead for ReadGroups {
    /// Each group with the time at which the user was added.
    type Reply = Vec<(GroupId, UnixMs)>;

    fn read(&self, home: &HomePartition, _: bool) -> Result<Self::Reply, HomeError> {
        let groups = home.group().read(|view| view.user_groups(&self.user))??.list.into_iter();
        Ok(groups.filter(|(group, _)| Some(group) > self.after.as_ref()).take(self.limit as usize).collect())
    }
}

#[derive(Debug, Clone)]
pub struct IsMember {
    pub user: UserId,
    pub group: GroupId,
}
message_codec!(IsMember { user, group });

impl StoreRead for IsMember {
    type Reply = bool;

    fn read(&self, home: &HomePartition, _: bool) -> Result<bool, HomeError> {
        home.group().read(|view| Ok(view.groups(&self.user)?.contains(&self.group)))?
    }
}

/// Whether the user was deleted recently, and has not returned: only the group mark that a deletion leaves is stored.
#[derive(Debug, Clone)]
pub struct IsDeleted {
    pub user: UserId,
}
message_codec!(IsDeleted { user });

impl StoreRead for IsDeleted {
    type Reply = bool;

    fn read(&self, home: &HomePartition, _: bool) -> Result<bool, HomeError> {
        home.group().read(|view| {
            if view.resident_record(&self.user)?.is_some() {
                return Ok(false);
            }
            // Any mark counts, because removing a deleted user from a group replaces the mark of the deletion.
            let groups = view.user_groups(&self.user)?;
            Ok(groups.mark.is_some() && !groups.has_expired(home.clock.unix_ms()))
        })?
    }
}

/// Whether a token's claim would change the user's groups.
#[derive(Debug, Clone)]
pub struct WouldChangeGroups {
    pub user: UserId,
    /// The claimed groups, in byte order.
    pub groups: Vec<GroupId>,
    /// The token's `iat`.
    pub issued_at_s: u64,
}
message_codec!(WouldChangeGroups { user, groups, issued_at_s });

impl StoreRead for WouldChangeGroups {
    type Reply = bool;
    const MAY_BE_STALE: bool = true;

    fn read(&self, home: &HomePartition, _: bool) -> Result<bool, HomeError> {
        let Self { user, groups, issued_at_s } = self;
        home.group().read(|view| {
            // Nearly every token repeats the stored list.
            let (differs, now) = (*view.groups(user)? != **groups, home.clock.unix_ms().max(view.ledger().now));
            Ok(differs && view.user_groups(user)?.after_claim(groups, *issued_at_s, now).is_some())
        })?
    }
}

/// What the claim of a token that names only the groups in use would do.
#[derive(Debug, Clone)]
pub struct CheckClaim {
    pub user: UserId,
    pub claim: ActiveGroups,
}
message_codec!(CheckClaim { user, claim });

/// What writing a claim would do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClaimEffect {
    /// Nothing.
    None,
    /// It would only renew memberships, or drop expired ones.
    Upkeep,
    /// The user would join a group.
    Join,
}
message_codec!(enum ClaimEffect {
    0 => None,
    1 => Upkeep,
    2 => Join,
});

impl StoreRead for CheckClaim {
    type Reply = ClaimEffect;
    const MAY_BE_STALE: bool = true;

    fn read(&self, home: &HomePartition, _: bool) -> Result<ClaimEffect, HomeError> {
        home.group().read(|view| {
            let stored = view.user_groups(&self.user)?;
            Ok(match stored.after_active_claim(&self.claim, home.clock.unix_ms().max(view.ledger().now)) {
                None => ClaimEffect::None,
                Some(after) if after.ids().all(|group| stored.added_at(group).is_some()) => ClaimEffect::Upkeep,
                Some(_) => ClaimEffect::Join,
            })
        })?
    }
}

/// One step through the partition's members of a group, in byte order.
#[derive(Debug, Clone)]
pub struct ScanMembers {
    pub group: GroupId,
    /// Only members after this one.
    pub after: Option<UserId>,
    /// The most members to look at. The home may look at fewer.
    pub limit: u32,
    /// If given, only members with one of these public statuses are returned. Offline members never are.
    pub statuses: Option<Vec<Status>>,
}
message_codec!(ScanMembers { group, after, limit, statuses });

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScannedMembers {
    /// The members that match.
    pub matching: Vec<UserId>,
    /// How many members were looked at.
    pub scanned: u32,
    /// The last of those; `None` if there are no others.
    pub last: Option<UserId>,
}
message_codec!(ScannedMembers { matching, scanned, last });

impl StoreRead for ScanMembers {
    type Reply = ScannedMembers;

    fn read(&self, home: &HomePartition, _: bool) -> Result<ScannedMembers, HomeError> {
        Ok(home.group().read(|view| self.scan(view))??)
    }
}

impl ScanMembers {
    fn scan(&self, view: &View<'_>) -> Result<ScannedMembers, ReadError> {
        let (after, limit) = (self.after.as_ref(), (self.limit as usize).clamp(1, MEMBER_SCAN_STEP));
        let members = view.group_members(&self.group, after, limit)?;
        let last = members.last().filter(|_| members.len() == limit).cloned();
        let scanned = u32::try_from(members.len()).unwrap_or(u32::MAX);
        let Some(statuses) = self.statuses.as_ref().filter(|_| !members.is_empty()) else {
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
}
