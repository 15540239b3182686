//! Puts commands into a group's log: gathers them into entries, and keeps a few entries in flight.
//!
//! A single command is proposed at once. Under load the next entry gathers commands while others are in flight. Admission is
//! limited before anything is queued. Commands keep the order in which they were proposed.

use super::{partition_time::PartitionTime, pipeline::PipelineDepth};
use crate::{
    base::limits::{ENTRIES_IN_FLIGHT, ENTRY_MAX_BYTES},
    protocol::types::{Proposal, TypeConfig},
    raft::machine::StateMachine,
};
use futures::{StreamExt, stream::FuturesUnordered};
use openraft::{errors::ClientWriteError, impls::ProgressResponder, raft::ClientWriteResult};
use rollcall_presence::{
    Command, Correction, Entry, Intent, NodeName, Outcome, PROTOCOL_VERSION, Placement, Policy, SessionSpec,
    SessionStatus, gateway::StreamCommand, limits::ENTRY_MAX_COMMANDS,
};
use std::{sync::Arc, time::Duration};
use thiserror::Error;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch},
    task::JoinHandle,
    time::Instant,
};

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
rollcall_presence::message_codec!(enum ProposeError {
    0 => Busy,
    1 => NotLeader { leader },
    2 => Unknown,
});

/// Takes the result of a proposal. It runs on the task that proposes, and must not block.
pub type OnOutcome = Box<dyn FnOnce(Result<Arc<Outcome>, ProposeError>) + Send>;

/// The caller of an admitted command. If this is dropped without a result, the caller gets [`ProposeError::Unknown`].
struct Reply(Option<(OnOutcome, OwnedSemaphorePermit)>);

impl Reply {
    fn send(&mut self, result: Result<Arc<Outcome>, ProposeError>) {
        if let Some((then, admitted)) = self.0.take() {
            drop(admitted);
            then(result);
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        self.send(Err(ProposeError::Unknown));
    }
}

struct Pending {
    command: Command,
    bytes: usize,
    reply: Reply,
}

/// What entries are proposed with, besides their commands.
pub(crate) struct EntryContext {
    pub(crate) policy: watch::Receiver<Policy>,
    pub(crate) placement: watch::Receiver<Arc<Placement>>,
    /// The protocol version for as long as no placement is known.
    pub(crate) oldest_protocol: u16,
}

impl EntryContext {
    /// The protocol version that all members support, since some may run an older release.
    fn protocol(&self) -> u16 {
        PROTOCOL_VERSION.min(self.placement.borrow().protocol_version.max(self.oldest_protocol))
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

    pub(crate) fn time(&self) -> &PartitionTime {
        &self.time
    }

    /// Queues `command`, and calls `then` exactly once. There is no time limit: the group may apply the command late.
    pub(crate) fn propose(&self, command: Command, then: OnOutcome) {
        let Ok(admitted) = Arc::clone(&self.admission).try_acquire_owned() else {
            return then(Err(ProposeError::Busy));
        };
        let pending = Pending { bytes: size_of_command(&command), command, reply: Reply(Some((then, admitted))) };
        if let Err(mut unsent) = self.queue.send(pending) {
            unsent.0.reply.send(Err(ProposeError::NotLeader { leader: None }));
        }
    }
}

/// The approximate length of a command in its stored form, bytes.
fn size_of_command(command: &Command) -> usize {
    /// Ids, times, tags, a key with its digest.
    const FIXED: usize = 512;
    let text_bytes = |status: Option<&SessionStatus>| status.and_then(|it| it.text.as_deref()).map_or(0, str::len);
    FIXED
        + match &command.intent {
            Intent::ChangeList(changes) => changes.add.iter().chain(&changes.remove).map(|id| id.len() + 2).sum(),
            Intent::ChangeGroups { add, remove, .. } => add.iter().chain(remove).map(|id| id.len() + 2).sum(),
            Intent::SetGroups { groups, .. } => groups.iter().map(|id| id.len() + 2).sum(),
            Intent::UseGroups { claim, .. } => claim.groups.iter().map(|id| id.len() + 2).sum(),
            Intent::ChangeDnd(change, _) => rollcall_presence::codec::encode(change).len(),
            Intent::PutScheduledStatus { content, .. } => rollcall_presence::codec::encode(content).len(),
            Intent::SyncCalendar(calendar) => rollcall_presence::codec::encode(calendar).len(),
            Intent::PutStatus(write) => write.text.as_ref().map_or(0, |t| t.len()) + write.meta.as_json().len(),
            Intent::OpenSession(opening) => text_bytes(opening.session.session_status()),
            Intent::UpdateSession(_, update) => text_bytes(update.session_status.as_ref()),
            Intent::PutProfile(profile) => profile.name.as_ref().map_or(0, |n| n.len()) + profile.meta.as_json().len(),
            Intent::Restore(part, _) => rollcall_presence::codec::encode(part).len(),
            Intent::RestoreDeletions(marks) => rollcall_presence::codec::encode(marks).len(),
            Intent::UpdateWebhook { update, .. } => rollcall_presence::codec::encode(update).len(),
            Intent::UpdateOccupancy(update) => rollcall_presence::codec::encode(update).len(),
            _ => 0,
        }
}

/// Whether `intent` opens or resumes the session of a socket or a stream.
fn is_connect(intent: &Intent) -> bool {
    match intent {
        Intent::Stream(_, command) => matches!(**command, StreamCommand::Open(_)),
        Intent::OpenSession(opening) => !matches!(opening.session, SessionSpec::Http(..)),
        other => matches!(other, Intent::AttachSession { .. }),
    }
}

async fn propose_all(
    group: Group,
    context: EntryContext,
    time: Arc<PartitionTime>,
    mut queue: mpsc::UnboundedReceiver<Pending>,
) {
    let (mut in_flight, mut depth) = (FuturesUnordered::new(), PipelineDepth::new(Instant::now()));
    let mut held: Option<Pending> = None;
    loop {
        // Commands that arrive while the pipeline is full share one entry. A full entry gains nothing by waiting.
        let is_backlogged = held.is_some() || queue.len() >= ENTRY_MAX_COMMANDS;
        let has_room = in_flight.len() < if is_backlogged { ENTRIES_IN_FLIGHT } else { depth.get() };
        let mut batch = tokio::select! {
            biased;
            Some(latency) = in_flight.next() => {
                if let Some(latency) = latency {
                    depth.record(latency, Instant::now());
                }
                continue;
            }
            first = async { if held.is_some() { held.take() } else { queue.recv().await } }, if has_room => match first {
                Some(first) => vec![first],
                None => break,
            },
            () = time.due(), if has_room => Vec::new(),
        };
        if batch.first().is_some_and(|first| is_connect(&first.command.intent)) {
            // Connections are admitted in batches, and the first command wakes this task ahead of the actors that propose the others.
            tokio::task::yield_now().await;
        }
        let mut bytes: usize = batch.iter().map(|first| first.bytes).sum();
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
        in_flight.extend(submit(&group, &context, &time, batch).await);
    }
    while in_flight.next().await.is_some() {}
}

/// Submits an entry to Raft in order, unless there is nothing to propose. The returned future passes the outcomes on, and
/// returns the latency of a committed entry.
async fn submit(
    group: &Group,
    context: &EntryContext,
    time: &PartitionTime,
    batch: Vec<Pending>,
) -> Option<impl Future<Output = Option<Duration>> + use<>> {
    let (mut commands, mut replies): (Vec<_>, Vec<_>) =
        batch.into_iter().map(|pending| (pending.command, pending.reply)).unzip();
    let correction = time.correction(&mut commands);
    if commands.is_empty() && correction == Correction::None {
        return None;
    }
    let entry = Entry { protocol_version: context.protocol(), policy: *context.policy.borrow(), correction, commands };
    let (responder, written) = ProgressResponder::complete_only();
    let began = Instant::now();
    group.client_write_ff(Proposal::Presence(Arc::new(entry)), Some(responder)).await.ok()?;
    Some(async move {
        match outcomes(written.await.ok()?) {
            Ok(outcomes) => {
                replies.iter_mut().zip(outcomes).for_each(|(reply, outcome)| reply.send(Ok(outcome)));
                Some(began.elapsed())
            }
            Err(error) => {
                replies.iter_mut().for_each(|reply| reply.send(Err(error.clone())));
                None
            }
        }
    })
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
    fn entries_carry_the_protocol_version_that_all_members_support() {
        let (placement, seen) = watch::channel(Arc::new(Placement::default()));
        let context = EntryContext { policy: watch::channel(Policy::default()).1, placement: seen, oldest_protocol: 7 };
        assert_eq!(context.protocol(), 7);
        let at = |protocol| {
            placement.send_replace(Arc::new(Placement { protocol_version: protocol, ..Placement::default() }))
        };
        at(PROTOCOL_VERSION);
        assert_eq!(context.protocol(), PROTOCOL_VERSION);
        at(PROTOCOL_VERSION + 1);
        assert_eq!(context.protocol(), PROTOCOL_VERSION, "never newer than this program's");
    }
}
