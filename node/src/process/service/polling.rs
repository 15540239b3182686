//! Long polling.

use super::NodeService;
use crate::wire::polling::{MailboxOperation, MailboxReply};
use rollcall_api::service::{Mailbox, PollService, PolledFrames, SentFrames, ServiceError, ServiceFuture};
use rollcall_presence::UserId;
use std::time::Duration;

fn out_of_step() -> ServiceError {
    ServiceError::Conflict(
        "after: does not match the frames of this connection; open a new one, and resume the session".into(),
    )
}

impl PollService for NodeService {
    fn is_healthy(&self) -> bool {
        let peers = self.node.homes.peers();
        self.node.admission.admit_connection().is_ok()
            && self.node.admit_growth(false).is_ok()
            && self.node.registry.free_sockets() > 0
            && *peers.links().reaches_majority().borrow()
            && peers.reachable() == peers.live()
    }

    fn open(&self, user: &UserId) -> Result<Box<dyn Mailbox>, ServiceError> {
        self.node.admission.admit_connection()?;
        self.node.admit_growth(true)?;
        self.node.polls.open(user)
    }

    fn owner<'a>(&'a self, id: &'a str) -> ServiceFuture<'a, Option<UserId>> {
        Box::pin(async move {
            match self.node.polls.exchange(id, MailboxOperation::Owner, Duration::ZERO).await? {
                MailboxReply::Owner(user) => Ok(Some(user)),
                _ => Ok(None),
            }
        })
    }

    fn receive<'a>(&'a self, id: &'a str, after: u64, wait: Duration) -> ServiceFuture<'a, Option<PolledFrames>> {
        Box::pin(async move {
            match self.node.polls.exchange(id, MailboxOperation::Receive { after }, wait).await? {
                MailboxReply::Unknown => Ok(None),
                MailboxReply::Frames(frames, close) => Ok(Some(PolledFrames { frames, close })),
                MailboxReply::Wait(_) => Ok(Some(PolledFrames::default())),
                MailboxReply::OutOfStep | MailboxReply::Accepted(_) | MailboxReply::Owner(_) => Err(out_of_step()),
            }
        })
    }

    fn send<'a>(&'a self, id: &'a str, sent: SentFrames, wait: Duration) -> ServiceFuture<'a, Option<u64>> {
        Box::pin(async move {
            let SentFrames { after, frames, close } = sent;
            match self.node.polls.exchange(id, MailboxOperation::Send { after, frames, close }, wait).await? {
                MailboxReply::Unknown => Ok(None),
                MailboxReply::Accepted(accepted) | MailboxReply::Wait(accepted) => Ok(Some(accepted)),
                MailboxReply::OutOfStep | MailboxReply::Frames(..) | MailboxReply::Owner(_) => Err(out_of_step()),
            }
        })
    }
}
