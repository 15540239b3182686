//! Puts commands into a group's log: gathers them into entries, and keeps a few entries in flight.
//!
//! A single command is proposed at once. Under load the next entry gathers commands while others are in flight. Admission is
//! limited before anything is queued. Commands keep the order in which they were proposed.

use super::partition_time::PartitionTime;
use crate::{
    limits::{ENTRIES_IN_FLIGHT, ENTRY_MAX_BYTES},
    raft::{
        machine::StateMachine,
        types::{Proposal, TypeConfig},
    },
};
use openraft::{errors::ClientWriteError, impls::ProgressResponder, raft::ClientWriteResult};
use rollcall_presence::{
    Command, Correction, Entry, Intent, NodeName, Outcome, PROTOCOL_VERSION, PROTOCOL_WITH_CORRECTION, Placement,
    Policy, limits::ENTRY_MAX_COMMANDS,
};
use std::sync::Arc;
use thiserror::Error;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch},
    task::JoinHandle,
};

/// A Raft group.
pub(crate) type Group = openraft::Raft<TypeConfig, StateMachine>;

/// Why a command has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// As many writes as allowed are in flight. Nothing happened.
    #[error("too many writes are in flight")]
    Busy,
    /// This node is not the home of the partition. Nothing happened.
    #[error("this node is not the home of the partition")]
    NotLeader {
        /// The home, if this node knows it.
        leader: Option<NodeName>,
    },
    /// No response in time, or leadership was lost meanwhile. The command may take effect later.
    #[error("the write was not confirmed; it may take effect later")]
    Unknown,
}

struct Pending {
    command: Command,
    bytes: usize,
    reply: oneshot::Sender<Result<Arc<Outcome>, ProposeError>>,
    _admitted: OwnedSemaphorePermit,
}

/// What entries are proposed with, besides their commands.
pub(crate) struct EntryContext {
    pub(crate) policy: watch::Receiver<Policy>,
    pub(crate) placement: watch::Receiver<Arc<Placement>>,
}

impl EntryContext {
    /// The protocol version that all members support, since some may run an older release.
    fn protocol(&self) -> u16 {
        PROTOCOL_VERSION.min(self.placement.borrow().protocol_version.max(1))
    }
}

/// Proposes commands to a group's log.
pub(crate) struct Proposer {
    admission: Arc<Semaphore>,
    queue: mpsc::UnboundedSender<Pending>,
    time: Arc<PartitionTime>,
    task: JoinHandle<()>,
}

impl Proposer {
    /// Starts the task that proposes to `group`. The task ends when this value is dropped. `writes_in_flight` limits what is
    /// queued.
    #[must_use]
    pub(crate) fn start(
        group: Group,
        context: EntryContext,
        time: Arc<PartitionTime>,
        writes_in_flight: usize,
    ) -> Self {
        // The channel has no limit of its own: each command takes a permit before it is queued.
        let (queue, pending) = mpsc::unbounded_channel();
        let task = tokio::spawn(propose_all(group, context, Arc::clone(&time), pending));
        Self { admission: Arc::new(Semaphore::new(writes_in_flight)), queue, time, task }
    }

    /// Whether the task that proposes still runs. It ends early only if it panics. Then no command gets into the log anymore.
    pub(crate) fn is_running(&self) -> bool {
        !self.task.is_finished()
    }

    /// Stops the task that proposes, as a panic would.
    #[cfg(test)]
    pub(crate) fn kill(&self) {
        self.task.abort();
    }

    /// The partition's time.
    pub(crate) fn time(&self) -> &PartitionTime {
        &self.time
    }

    /// Queues `command`, and returns the future of its outcome. There is no time limit: the group may apply the command late.
    ///
    /// # Errors
    /// [`ProposeError`]; each variant says what may have happened.
    pub(crate) fn propose(
        &self,
        command: Command,
    ) -> Result<impl Future<Output = Result<Arc<Outcome>, ProposeError>> + use<>, ProposeError> {
        let admitted = Arc::clone(&self.admission).try_acquire_owned().map_err(|_| ProposeError::Busy)?;
        let (reply, outcome) = oneshot::channel();
        let bytes = size_of_command(&command);
        let pending = Pending { command, bytes, reply, _admitted: admitted };
        self.queue.send(pending).map_err(|_| ProposeError::NotLeader { leader: None })?;
        Ok(async move { outcome.await.unwrap_or(Err(ProposeError::Unknown)) })
    }
}

/// The approximate length of a command in its stored form, bytes.
fn size_of_command(command: &Command) -> usize {
    /// Ids, times, tags, a key with its digest.
    const FIXED: usize = 512;
    FIXED
        + match &command.intent {
            Intent::ChangeList(changes) => changes.add.iter().chain(&changes.remove).map(|id| id.len() + 2).sum(),
            Intent::ChangeGroups { add, remove, .. } => add.iter().chain(remove).map(|id| id.len() + 2).sum(),
            Intent::SetGroups { groups, .. } => groups.iter().map(|id| id.len() + 2).sum(),
            Intent::UseGroups { claim, .. } => claim.groups.iter().map(|id| id.len() + 2).sum(),
            Intent::PutStatus { text, meta, .. } => text.as_ref().map_or(0, |t| t.len()) + meta.as_json().len(),
            Intent::OpenSessionWithStatus { session_status, .. } | Intent::SetSessionStatus { session_status, .. } => {
                session_status.text.as_ref().map_or(0, |t| t.len())
            }
            Intent::PutProfile(profile) => profile.name.as_ref().map_or(0, |n| n.len()) + profile.meta.as_json().len(),
            Intent::Restore(part) => rollcall_presence::codec::encode(part).len(),
            Intent::UpdateWebhook { update, .. } => rollcall_presence::codec::encode(update).len(),
            Intent::UpdateOccupancy(update) => rollcall_presence::codec::encode(update).len(),
            _ => 0,
        }
}

async fn propose_all(
    group: Group,
    context: EntryContext,
    time: Arc<PartitionTime>,
    mut queue: mpsc::UnboundedReceiver<Pending>,
) {
    let slots = Arc::new(Semaphore::new(ENTRIES_IN_FLIGHT));
    let mut held: Option<Pending> = None;
    loop {
        // The slot comes before the commands, so commands that arrive while all slots are taken share one entry.
        let Ok(slot) = Arc::clone(&slots).acquire_owned().await else { return };
        let first = match held.take() {
            Some(first) => first,
            None => tokio::select! {
                first = queue.recv() => match first {
                    Some(first) => first,
                    None => return,
                },
                () = time.due() => {
                    submit(&group, &context, &time, Vec::new(), slot).await;
                    continue;
                }
            },
        };
        let mut bytes = first.bytes;
        let mut batch = vec![first];
        while batch.len() < ENTRY_MAX_COMMANDS
            && let Ok(next) = queue.try_recv()
        {
            if bytes + next.bytes > ENTRY_MAX_BYTES {
                held = Some(next);
                break;
            }
            bytes += next.bytes;
            batch.push(next);
        }
        submit(&group, &context, &time, batch, slot).await;
    }
}

type OutcomeSender = (oneshot::Sender<Result<Arc<Outcome>, ProposeError>>, OwnedSemaphorePermit);

/// The commands that an entry may hold under `protocol`, with their waiting callers. A command that some member could not decode is
/// rejected as busy. Its caller tries again later, when all members may have been updated.
fn filter_supported(protocol: u16, batch: Vec<Pending>) -> (Vec<Command>, Vec<OutcomeSender>) {
    let mut commands = Vec::with_capacity(batch.len());
    let mut replies = Vec::with_capacity(batch.len());
    for Pending { command, reply, _admitted, .. } in batch {
        if command.intent.min_protocol_version() <= protocol {
            commands.push(command);
            replies.push((reply, _admitted));
        } else {
            let _ = reply.send(Err(ProposeError::Busy));
        }
    }
    (commands, replies)
}

/// Submits an entry to Raft in order, unless there is nothing to propose. A task of its own waits for the outcome.
async fn submit(
    group: &Group,
    context: &EntryContext,
    time: &PartitionTime,
    batch: Vec<Pending>,
    slot: OwnedSemaphorePermit,
) {
    let protocol = context.protocol();
    let (mut commands, replies) = filter_supported(protocol, batch);
    let correction =
        if protocol < PROTOCOL_WITH_CORRECTION { Correction::None } else { time.correction(&mut commands) };
    if commands.is_empty() && correction == Correction::None {
        return;
    }
    let policy = context.policy.borrow().for_protocol_version(protocol);
    let entry = Entry { protocol_version: protocol, policy, correction, commands };
    let (responder, written) = ProgressResponder::complete_only();
    let sent = group.client_write_ff(Proposal::Presence(Arc::new(entry)), Some(responder)).await;
    tokio::spawn(async move {
        let outcome = match sent {
            Ok(()) => written.await.map_err(|_| ProposeError::Unknown).and_then(outcomes),
            Err(_) => Err(ProposeError::Unknown),
        };
        drop(slot);
        match outcome {
            Ok(outcomes) => {
                for ((reply, _admitted), outcome) in replies.into_iter().zip(outcomes) {
                    // A proposer may have stopped waiting; that is not an error.
                    let _ = reply.send(Ok(outcome));
                }
            }
            Err(error) => {
                for (reply, _admitted) in replies {
                    let _ = reply.send(Err(error.clone()));
                }
            }
        }
    });
}

fn outcomes(written: ClientWriteResult<TypeConfig>) -> Result<Vec<Arc<Outcome>>, ProposeError> {
    match written {
        Ok(response) => Ok(response.data.outcomes),
        Err(ClientWriteError::ForwardToLeader(forward)) => {
            Err(ProposeError::NotLeader { leader: forward.leader_node.map(|member| member.name) })
        }
        Err(_) => Err(ProposeError::Unknown),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_carry_the_rules_that_all_members_know() {
        let (placement, seen) = watch::channel(Arc::new(Placement::default()));
        let context = EntryContext { policy: watch::channel(Policy::default()).1, placement: seen };
        assert_eq!(context.protocol(), 1, "there were never older ones");
        let at = |protocol| {
            placement.send_replace(Arc::new(Placement { protocol_version: protocol, ..Placement::default() }))
        };
        at(PROTOCOL_VERSION);
        assert_eq!(context.protocol(), PROTOCOL_VERSION);
        at(PROTOCOL_VERSION + 1);
        assert_eq!(context.protocol(), PROTOCOL_VERSION, "never newer than this program's");
    }

    #[tokio::test]
    async fn what_some_member_cannot_read_is_not_proposed() {
        let permits = Arc::new(Semaphore::new(3));
        let pending = |intent| {
            let (reply, outcome) = oneshot::channel();
            let user = rollcall_presence::UserId::new("alice").unwrap();
            let command = Command { user, term: 1, at: 1, key: None, intent };
            let _admitted = Arc::clone(&permits).try_acquire_owned().unwrap();
            (Pending { command, bytes: 1, reply, _admitted }, outcome)
        };
        let ((newer, rejected), (older, _waits)) = (pending(Intent::DropExpired), pending(Intent::ClearStatus));
        let (commands, replies) = filter_supported(1, vec![newer, older]);
        assert_eq!((commands.len(), replies.len()), (1, 1));
        assert_eq!(commands[0].intent, Intent::ClearStatus);
        assert_eq!(rejected.await.unwrap(), Err(ProposeError::Busy));
        let (newer, _waits) = pending(Intent::DropExpired);
        assert_eq!(filter_supported(rollcall_presence::PROTOCOL_WITH_HISTORY_AGE, vec![newer]).0.len(), 1);
    }
}
