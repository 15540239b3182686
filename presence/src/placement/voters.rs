//! Chooses the voters of the placement group. All other members are learners.

use super::{
    member::{Member, MemberState},
    state::Placement,
};
use crate::{
    id::{NodeName, ZoneName},
    limits::PLACEMENT_VOTERS_MAX,
};
use alloc::{collections::BTreeMap, vec::Vec};

/// The voters that the placement group should have, sorted: up to five of the members that stay, from as many zones as possible. Their
/// number is odd, or two if the partitions are replicated.
///
/// Within a zone, present voters (`current`) keep their vote. A voter that is down loses it only to a member that is up. Failures alone
/// never shrink the group.
#[must_use]
pub fn placement_voters(placement: &Placement, current: &[NodeName]) -> Vec<NodeName> {
    let Placement { members, zones, replication, .. } = placement;
    let rank = |(name, member): &(&NodeName, &Member)| match (current.contains(name), member.state) {
        (true, _) if !member.keeps_replicas() => None,
        (true, _) if !member.is_down() => Some(0),
        (true, _) => Some(2),
        (false, MemberState::Up) => Some(1),
        (false, _) => None,
    };
    let mut ranked: Vec<(u8, &NodeName)> =
        members.iter().filter_map(|entry| rank(&entry).map(|rank| (rank, entry.0))).collect();
    ranked.sort_unstable();
    // The first of each zone comes before the second of any.
    let mut in_zone: BTreeMap<Option<&ZoneName>, usize> = BTreeMap::new();
    let mut turns: Vec<(bool, usize, u8, &NodeName)> = ranked
        .into_iter()
        .map(|(rank, name)| {
            let turn = in_zone.entry(zones.get(name)).or_default();
            *turn += 1;
            (rank == 2, *turn, rank, name)
        })
        .collect();
    turns.sort_unstable();
    let most = turns.len().min(PLACEMENT_VOTERS_MAX);
    let is_pair = most == 2 && *replication > 1 && (current.len() > 1 || !placement.has_joining_member());
    turns.truncate(most.saturating_sub(usize::from(most.is_multiple_of(2) && !is_pair)));
    let mut voters: Vec<NodeName> = turns.into_iter().map(|(.., name)| name.clone()).collect();
    voters.sort_unstable();
    voters
}
