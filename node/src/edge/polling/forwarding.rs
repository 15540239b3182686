//! Takes a client's request to its mailbox, and waits on this node until the mailbox has a response.

use super::table::{Polls, split_id};
use crate::{
    base::limits::{MAILBOX_DEADLINE_MS, MAILBOX_REQUESTS_MAX, RETRY_AFTER_MS},
    wire::{
        peer::PeerRequest,
        polling::{MailboxOperation, MailboxReply, MailboxRequest},
    },
};
use rollcall_api::service::ServiceError;
use rollcall_presence::{NodeInstance, NodeName};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout, timeout_at},
};

const NO_RESPONSE: ServiceError =
    ServiceError::Unavailable { why: "the node of this connection does not respond", after_ms: RETRY_AFTER_MS };

impl PeerRequest for MailboxRequest {
    type Reply = MailboxReply;
    type Server = Polls;

    async fn serve(self, polls: &Polls, from: &NodeInstance) -> Option<MailboxReply> {
        Some(polls.serve(&from.node, self))
    }
}

impl Polls {
    /// The reply is [`MailboxReply::Wait`] only once `wait` is over.
    pub(crate) async fn exchange(
        &self,
        id: &str,
        operation: MailboxOperation,
        wait: Duration,
    ) -> Result<MailboxReply, ServiceError> {
        let Some((node, key)) = split_id(id) else { return Ok(MailboxReply::Unknown) };
        let (deadline, mut accepted) = (Instant::now() + wait, None);
        loop {
            let (ticket, is_new) = (self.wakes.ticket(), accepted.is_none());
            let request =
                MailboxRequest { key: key.into(), ticket: ticket.number, is_new, operation: operation.clone() };
            match (self.visit(&node, request).await?, accepted) {
                (MailboxReply::Wait(number), _) => {
                    if timeout_at(deadline, ticket.woken()).await != Ok(true) {
                        return Ok(MailboxReply::Wait(number));
                    }
                    accepted = Some(number);
                }
                // The connection has ended meanwhile, usually by the client's close. Otherwise its next request learns that.
                (MailboxReply::Unknown, Some(number)) => return Ok(MailboxReply::Wait(number)),
                (reply, _) => return Ok(reply),
            }
        }
    }

    async fn visit(&self, node: &NodeName, request: MailboxRequest) -> Result<MailboxReply, ServiceError> {
        if *node == self.peers.this().node {
            return Ok(self.serve(node, request));
        }
        // A node that has just started may not know the members.
        if !self.peers.is_admitted() {
            return Err(NO_RESPONSE);
        }
        let is_live = self.peers.placement().members.get(node).is_some_and(|member| !member.is_down());
        if !is_live {
            return Ok(MailboxReply::Unknown);
        }
        let new = || Arc::new(Semaphore::new(MAILBOX_REQUESTS_MAX));
        let forwards = self.forwards.lock().entry(node.clone()).or_insert_with(new).clone();
        let deadline = Duration::from_millis(MAILBOX_DEADLINE_MS);
        let forwarding = async {
            let _permit = forwards.acquire().await;
            self.peers.request(node, &request, deadline).await
        };
        match timeout(deadline, Box::pin(forwarding)).await {
            Ok(Ok(reply)) => Ok(reply),
            _ => Err(NO_RESPONSE),
        }
    }
}
