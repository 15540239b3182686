//! Sends requests to the placement leader, and finds out which node that is.
//!
//! Every request is idempotent, so it is retried until it gets a response or times out.

use super::{
    Control,
    message::{MembershipAnswer, MembershipQuestion},
};
use crate::{
    limits::ASK_AGAIN_MS,
    links::interface::{LinkError, Peer},
};
use rollcall_presence::NodeName;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// Why there is no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoAnswer {
    /// No placement leader was reached. Nothing was changed.
    NoLeader,
    /// A placement leader was reached, but the result is unknown.
    Unsure,
}

impl Control {
    /// Sends a request to the placement leader, and retries for up to `patience`.
    ///
    /// # Errors
    /// [`NoAnswer`].
    pub(crate) async fn ask_leader(
        &self,
        question: &MembershipQuestion,
        patience: Duration,
    ) -> Result<MembershipAnswer, NoAnswer> {
        let deadline = Instant::now() + patience;
        let mut sent = false;
        let mut hint = None;
        loop {
            let leader = hint.take().or_else(|| self.placement_leader());
            if let Some(leader) = leader.clone() {
                match timeout_at(deadline, self.ask_node(&leader, question, deadline)).await {
                    Ok(Ok(MembershipAnswer::NotLeader { leader: other })) => {
                        hint = other.filter(|other| *other != leader);
                    }
                    Ok(Ok(MembershipAnswer::Unsure)) | Ok(Err(LinkError::Unanswered(_))) | Err(_) => sent = true,
                    Ok(Ok(MembershipAnswer::Busy)) | Ok(Err(LinkError::Unreachable(_))) => {}
                    Ok(Ok(answer)) => return Ok(answer),
                }
            }
            if Instant::now() >= deadline {
                return Err(if sent { NoAnswer::Unsure } else { NoAnswer::NoLeader });
            }
            if hint.is_none() {
                // No leader is known, or the request went to the wrong node. Wait for a new role, or for the link to come up.
                let mut role = self.base.hosting.placement_role_watch();
                let changed = timeout(Duration::from_millis(ASK_AGAIN_MS), role.changed());
                let _ = timeout_at(deadline, changed).await;
            }
        }
    }

    /// Sends a request to one node, which may be this one.
    async fn ask_node(
        &self,
        node: &NodeName,
        question: &MembershipQuestion,
        deadline: Instant,
    ) -> Result<MembershipAnswer, LinkError> {
        if node == self.me() {
            let me = &self.base.about;
            let from = Peer { name: me.name.clone(), raft_id: me.raft_id, generation: me.generation };
            return Ok(self.answer_as_leader(Some(&from), question.clone()).await);
        }
        let left = deadline.saturating_duration_since(Instant::now());
        let answer = self.base.link.control(node, question.sealed(), left).await?;
        MembershipAnswer::opened(&answer).ok_or_else(|| LinkError::Unanswered(node.clone()))
    }
}
