//! Finds out whether a repair has declared this node lost.
//!
//! Survivors accept no link from a fenced node. But several fenced nodes may form a quorum of the old cluster among themselves. So a node
//! queries the other members by address before its groups start, and keeps querying those to which it has no link.

use super::{
    Control,
    message::{JoinRefusal, MembershipAnswer, MembershipQuestion},
};
use crate::{
    limits::{FENCE_ANSWER_MS, FENCE_CHECK_MS, FENCE_LINK_POLL_MS},
    links::interface::PeerLink,
    planted::{self, PlantedClusterFault},
};
use futures::{StreamExt, stream::FuturesUnordered};
use rollcall_presence::{Member, Placement};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// The members to which the node `raft_id` has no link.
fn unlinked_members<'a>(link: &dyn PeerLink, placement: &'a Placement, raft_id: u64) -> Vec<&'a Member> {
    let others = placement.members.iter().filter(|(_, member)| member.raft_id != raft_id);
    others.filter(|(name, member)| !link.reaches(name, member.raft_id)).map(|(_, member)| member).collect()
}

/// Decides when to check for a fence: as soon as a link drops, and then every [`FENCE_CHECK_MS`].
struct CheckSchedule {
    /// The Raft ids of the members that had no link at the last poll.
    unlinked: BTreeSet<u64>,
    checked_at: Instant,
}

impl CheckSchedule {
    /// Records which members have no link at `now`, and returns whether to check.
    fn poll(&mut self, unlinked: BTreeSet<u64>, now: Instant) -> bool {
        let has_dropped_link = !unlinked.is_subset(&self.unlinked);
        let is_due = has_dropped_link || now >= self.checked_at + Duration::from_millis(FENCE_CHECK_MS);
        self.unlinked = unlinked;
        if is_due {
            self.checked_at = now;
        }
        is_due
    }
}

/// Whether the node `raft_id` is fenced, according to the members without a link and the addresses in `join`. Waits up to `patience`.
pub(crate) async fn is_fenced(
    link: &dyn PeerLink,
    placement: &Placement,
    raft_id: u64,
    join: &[String],
    patience: Duration,
) -> bool {
    let mut addresses: BTreeSet<&String> =
        unlinked_members(link, placement, raft_id).into_iter().map(|member| &member.peer).collect();
    if addresses.is_empty() || planted::is(PlantedClusterFault::FenceNeverChecked) {
        return false;
    }
    // The survivors may have moved to other addresses.
    addresses.extend(join);
    let question = MembershipQuestion::IsFenced { raft_id }.sealed();
    let mut answers = FuturesUnordered::new();
    for address in addresses {
        answers.push(link.join(address, question.clone()));
    }
    let fenced = async {
        while let Some(answer) = answers.next().await {
            let answer = answer.ok().and_then(|bytes| MembershipAnswer::opened(&bytes));
            if answer == Some(MembershipAnswer::NotWelcome(JoinRefusal::Removed)) {
                return true;
            }
        }
        false
    };
    timeout(patience, fenced).await.unwrap_or(false)
}

impl Control {
    /// Checks for a fence until the task is aborted.
    pub(crate) async fn watch_for_fence(self: Arc<Self>) {
        let mut schedule = CheckSchedule { unlinked: self.unlinked_ids(), checked_at: Instant::now() };
        while !self.is_removed() {
            sleep(Duration::from_millis(FENCE_LINK_POLL_MS)).await;
            if !schedule.poll(self.unlinked_ids(), Instant::now()) {
                continue;
            }
            let (placement, patience) = (self.placement_now(), Duration::from_millis(FENCE_ANSWER_MS));
            if is_fenced(&*self.base.link, &placement, self.base.about.raft_id, &self.base.join, patience).await {
                self.note_removal();
            }
        }
    }

    fn unlinked_ids(&self) -> BTreeSet<u64> {
        let placement = self.placement_now();
        let unlinked = unlinked_members(&*self.base.link, &placement, self.base.about.raft_id);
        unlinked.into_iter().map(|member| member.raft_id).collect()
    }

    /// The response to a node without a link, if it is fenced or sends a fence check. A fence is final, so it needs no leader.
    pub(super) fn answer_fenced(&self, question: &MembershipQuestion) -> Option<MembershipAnswer> {
        let (raft_id, otherwise) = match question {
            MembershipQuestion::IsFenced { raft_id } => (*raft_id, Some(MembershipAnswer::Unsure)),
            MembershipQuestion::Join { newcomer, .. } | MembershipQuestion::Announce { newcomer, .. } => {
                (newcomer.raft_id, None)
            }
            _ => return None,
        };
        let is_fenced = self.placement_now().is_fenced(raft_id);
        is_fenced.then_some(MembershipAnswer::NotWelcome(JoinRefusal::Removed)).or(otherwise)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_link_triggers_one_immediate_fence_check() {
        let start = Instant::now();
        let mut schedule = CheckSchedule { unlinked: BTreeSet::new(), checked_at: start };
        let mut poll =
            |ids: &[u64], ms| schedule.poll(ids.iter().copied().collect(), start + Duration::from_millis(ms));
        assert!(poll(&[1], 50), "a link dropped");
        assert!(!poll(&[1], 100), "it is still down");
        assert!(poll(&[1, 2], 150), "another link dropped");
        assert!(!poll(&[2], 200), "a link came back");
        assert!(poll(&[2], 150 + FENCE_CHECK_MS), "the interval has passed");
    }
}
