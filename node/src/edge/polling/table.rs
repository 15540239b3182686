//! The mailboxes on this node.

use super::{
    mailbox::{MailboxState, Woken},
    wakes::Wakes,
};
use crate::{
    base::{
        limits::{FULL_RETRY_AFTER_MS, MAILBOX_WINDOW_BYTES, MAILBOXES_PER_CONNECTION},
        token,
    },
    routing::peers::PeerNodes,
    wire::{
        message::PeerMessage,
        polling::{MailboxReply, MailboxRequest},
    },
};
use parking_lot::Mutex;
use rollcall_api::service::{Incoming, Mailbox, ServiceError};
use rollcall_cluster::Pressure;
use rollcall_presence::{NodeName, UserId};
use std::{
    collections::HashMap,
    sync::Arc,
    task::{Context, Poll, Waker},
};
use tokio::sync::Semaphore;

/// The WebSocket close code of a connection that has ended without one.
const CLOSE_ABNORMAL: u16 = 1_006;

/// A mailbox, and the task of its connection.
type Shared = Arc<Mutex<(MailboxState, Option<Waker>)>>;

#[derive(Default)]
struct Table {
    by_key: HashMap<String, Shared>,
    per_user: HashMap<UserId, u32>,
}

pub(crate) struct Polls {
    pub(super) peers: Arc<PeerNodes>,
    pub(super) wakes: Wakes,
    /// Limits the requests in flight to each member.
    pub(super) forwards: Mutex<HashMap<NodeName, Arc<Semaphore>>>,
    table: Mutex<Table>,
    connections_max: u32,
    per_user_max: u32,
}

impl Polls {
    pub(crate) fn new(peers: Arc<PeerNodes>, limits: &rollcall_config::Limits) -> Arc<Self> {
        let (wakes, forwards, table) = Default::default();
        let (connections_max, per_user_max) = (limits.connections, limits.connections_per_user);
        Arc::new(Self { peers, wakes, forwards, table, connections_max, per_user_max })
    }

    pub(crate) fn open(self: &Arc<Self>, user: &UserId) -> Result<Box<dyn Mailbox>, ServiceError> {
        let key = token::generate().map_err(|_| ServiceError::Internal)?.resume;
        let shared = Arc::new(Mutex::new((MailboxState::new(user.clone()), None)));
        let mut table = self.table.lock();
        if table.by_key.len() >= self.connections_max.saturating_mul(MAILBOXES_PER_CONNECTION) as usize {
            let why = "this node has too many polling connections; retry later, or use another node";
            return Err(ServiceError::Unavailable { why, after_ms: FULL_RETRY_AFTER_MS });
        }
        let count = table.per_user.entry(user.clone()).or_default();
        if *count >= self.per_user_max.saturating_mul(MAILBOXES_PER_CONNECTION) {
            return Err(ServiceError::LimitExceeded { what: "connections", max: self.per_user_max.into() });
        }
        *count += 1;
        let id = format!("{}.{key}", self.peers.this().node);
        table.by_key.insert(key, shared.clone());
        Ok(Box::new(OpenMailbox { polls: self.clone(), id, user: user.clone(), shared }))
    }

    /// Serves a request of a client that is connected to the node `from`.
    pub(crate) fn serve(&self, from: &NodeName, request: MailboxRequest) -> MailboxReply {
        let MailboxRequest { key, ticket, is_new, operation } = request;
        let Some(shared) = self.table.lock().by_key.get(&key).cloned() else { return MailboxReply::Unknown };
        self.change(&shared, None, |state| state.serve(operation, is_new, (from.clone(), ticket)))
    }

    /// Makes a request that waits on this node try again.
    pub(crate) fn wake(&self, ticket: u64) {
        self.wakes.wake(ticket);
    }

    /// Responds to all polls at once from now on, so that they do not hold up a stop.
    pub(crate) fn stop_waiting(&self) {
        self.wakes.stop();
    }

    /// Changes a mailbox, and wakes the affected tasks and requests. `task` is the connection's waker, if the connection is the caller.
    fn change<R>(&self, shared: &Shared, task: Option<&Waker>, change: impl FnOnce(&mut MailboxState) -> R) -> R {
        let mut guard = shared.lock();
        let (state, known) = &mut *guard;
        if task.is_some_and(|task| known.as_ref().is_none_or(|known| !known.will_wake(task))) {
            *known = task.cloned();
        }
        let result = change(state);
        let Woken { waiters, connection } = std::mem::take(&mut state.woken);
        let task = known.take_if(|_| connection);
        drop(guard);
        task.into_iter().for_each(Waker::wake);
        for (node, ticket) in waiters {
            if node == self.peers.this().node {
                self.wake(ticket);
            } else {
                self.peers.send(&node, &PeerMessage::WakePoll(ticket)); // if it is lost, the client polls again after its wait
            }
        }
        result
    }
}

/// Splits the id of a mailbox into its node and its key.
pub(super) fn split_id(id: &str) -> Option<(NodeName, &str)> {
    let (node, key) = id.rsplit_once('.')?;
    Some((NodeName::new(node).ok()?, key))
}

struct OpenMailbox {
    polls: Arc<Polls>,
    id: String,
    user: UserId,
    shared: Shared,
}

impl OpenMailbox {
    fn poll<R>(&self, cx: &Context<'_>, ready: impl FnOnce(&mut MailboxState) -> Option<R>) -> Poll<R> {
        self.polls.change(&self.shared, Some(cx.waker()), ready).map_or(Poll::Pending, Poll::Ready)
    }
}

impl Mailbox for OpenMailbox {
    fn id(&self) -> &str {
        &self.id
    }

    fn poll_started(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.poll(cx, |state| state.was_polled.then_some(()))
    }

    fn poll_closed(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.poll(cx, |state| state.is_closed_by_client.then_some(()))
    }

    fn poll_incoming(&self, cx: &mut Context<'_>) -> Poll<Incoming> {
        self.poll(cx, MailboxState::take_incoming)
    }

    fn poll_push(&self, cx: &mut Context<'_>, frame: &[u8]) -> Poll<()> {
        // While memory is short, a client gets one frame at a time.
        let has_memory = self.polls.peers.links().memory().pressure() == Pressure::Normal;
        self.poll(cx, |state| state.push(frame, if has_memory { MAILBOX_WINDOW_BYTES } else { 1 }).then_some(()))
    }

    fn ping(&self) {
        self.shared.lock().0.is_pinged = true;
    }

    fn close(&self, code: u16) {
        self.polls.change(&self.shared, None, |state| state.close(code));
    }
}

impl Drop for OpenMailbox {
    fn drop(&mut self) {
        let mut table = self.polls.table.lock();
        split_id(&self.id).map(|(_, key)| table.by_key.remove(key));
        let count = table.per_user.entry(self.user.clone()).or_insert(1);
        *count -= 1;
        if *count == 0 {
            table.per_user.remove(&self.user);
        }
        drop(table);
        // A request that has just found the mailbox must not begin to wait.
        self.polls.change(&self.shared, None, |state| state.close(CLOSE_ABNORMAL));
    }
}
