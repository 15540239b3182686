//! Finds out whether a repair has declared this node lost.
//!
//! Survivors accept no link from a fenced node. But several fenced nodes may form a quorum of the old cluster among themselves. So a node
//! asks the other members by address before its groups start, and keeps asking those to which it has no link.

use super::{
    Control,
    message::{JoinRefusal, MembershipAnswer, MembershipQuestion},
};
use crate::{
    limits::{FENCE_ANSWER_MS, FENCE_CHECK_MS},
    links::interface::PeerLink,
    planted::{self, PlantedClusterFault},
};
use futures::{StreamExt, stream::FuturesUnordered};
use rollcall_presence::Placement;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// Whether the node `raft_id` is fenced, according to the members without a link and the addresses in `join`. Waits up to `patience`.
pub(crate) async fn is_fenced(
    link: &dyn PeerLink,
    placement: &Placement,
    raft_id: u64,
    join: &[String],
    patience: Duration,
) -> bool {
    let unlinked =
        placement.members.iter().filter(|(name, it)| it.raft_id != raft_id && !link.reaches(name, it.raft_id));
    let mut addresses: BTreeSet<&String> = unlinked.map(|(_, member)| &member.peer).collect();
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
        while !self.is_removed() {
            sleep(Duration::from_millis(FENCE_CHECK_MS)).await;
            let (placement, patience) = (self.placement_now(), Duration::from_millis(FENCE_ANSWER_MS));
            if is_fenced(&*self.base.link, &placement, self.base.about.raft_id, &self.base.join, patience).await {
                self.note_removal();
            }
        }
    }

    /// The response to a node without a link, if it is fenced or asks whether it is. A fence is final, so it needs no leader.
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
