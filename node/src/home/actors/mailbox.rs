//! The way to a partition's actor, and what that actor publishes about its leader term. Messages are handled in the order of these calls.

use super::messages::{Condition, Envelope, LeaderMsg, PartitionMsg, Query, WatchChange};
use crate::{
    base::limits::PARTITION_REQUESTS_MAX,
    home::term::{Context, TermEffect, TermEvent, TermState},
    wire::{error::HomeError, leader_term::LeaderTerm, subscription::StreamPosition},
};
use parking_lot::{Mutex, RwLock};
use ractor::ActorRef;
use rollcall_presence::{NodeInstance, UserId};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// Only the actor writes this.
#[derive(Default)]
struct Published {
    actor: Option<ActorRef<PartitionMsg>>,
    /// The leader term that the actor runs. The node may have lost the leadership already.
    leader_term: Option<LeaderTerm>,
    /// The nodes that have a place in that term's subscription table, each with the number of its last batch.
    subscribers: Vec<(NodeInstance, Arc<AtomicU64>)>,
}

/// The mailbox of a partition's actor. It outlives the actors that fail.
pub(crate) struct Mailbox {
    published: RwLock<Published>,
    /// Limits the requests that wait.
    admission: Arc<Semaphore>,
    /// Changes of watches do not wake the actor. They are sent together, ahead of the next message, which is a tick at the latest.
    watches: Mutex<Vec<WatchChange>>,
}

impl Mailbox {
    pub(crate) fn new() -> Self {
        Self {
            published: RwLock::default(),
            watches: Mutex::default(),
            admission: Arc::new(Semaphore::new(PARTITION_REQUESTS_MAX)),
        }
    }

    pub(super) fn set_actor(&self, actor: ActorRef<PartitionMsg>) {
        self.published.write().actor = Some(actor);
    }

    pub(super) fn set_leader_term(&self, leader_term: Option<LeaderTerm>) {
        let mut published = self.published.write();
        published.leader_term = leader_term;
        published.subscribers.clear();
    }

    pub(super) fn set_subscribers(&self, nodes: Vec<(NodeInstance, Arc<AtomicU64>)>) {
        self.published.write().subscribers = nodes;
    }

    /// How far the batches to `instance` have come. A write is published before it is acknowledged, so they have every acknowledged one.
    pub(crate) fn stream_position(&self, instance: &NodeInstance) -> Option<StreamPosition> {
        let published = self.published.read();
        let (_, sent) = published.subscribers.iter().find(|(node, _)| node == instance)?;
        Some(StreamPosition { term: published.leader_term.as_ref()?.id(), number: sent.load(Ordering::SeqCst) })
    }

    /// The leader term that the actor runs.
    pub(crate) fn leader_term(&self) -> Option<LeaderTerm> {
        self.published.read().leader_term.clone()
    }

    /// Whether changes of watches wait for the next message.
    pub(crate) fn has_watch_changes(&self) -> bool {
        !self.watches.lock().is_empty()
    }

    /// If the actor has failed, the message is dropped. Its successor begins a new leader term.
    pub(crate) fn post(&self, message: PartitionMsg) {
        let mut watches = self.watches.lock();
        let changes = std::mem::take(&mut *watches);
        if let Some(actor) = &self.published.read().actor {
            if !changes.is_empty() {
                // Not a request: a leader term may survive a moment without leadership, and must not lose a watch then.
                let envelope = Envelope { condition: Condition::AnyTerm, message: LeaderMsg::Watches(changes) };
                let _undelivered = actor.send_message(PartitionMsg::Leader(envelope));
            }
            drop(watches);
            let _undelivered = actor.send_message(message);
        }
    }

    fn post_if(&self, condition: Condition, message: LeaderMsg) {
        self.post(PartitionMsg::Leader(Envelope { condition, message }));
    }

    /// Sends a message to whichever leader term runs when its turn comes. The caller must limit how many it sends.
    pub(crate) fn tell(&self, message: LeaderMsg) {
        self.post_if(Condition::AnyTerm, message);
    }

    /// The same, but only to the leader term with this number.
    pub(crate) fn tell_term(&self, number: u64, message: LeaderMsg) {
        self.post_if(Condition::InTerm(number), message);
    }

    pub(crate) fn event(&self, event: TermEvent) {
        self.tell(LeaderMsg::Event(event));
    }

    fn admit(&self) -> Result<OwnedSemaphorePermit, HomeError> {
        self.admission.clone().try_acquire_owned().map_err(|_| HomeError::Busy)
    }

    /// Admits a request. It is dropped unless this node is still the home when its turn comes.
    pub(crate) fn request(&self, message: LeaderMsg) -> Result<(), HomeError> {
        self.post_if(Condition::Leading { _admitted: self.admit()? }, message);
        Ok(())
    }

    /// Runs `query` on the state of the leader term, and returns its result once its effects are executed.
    pub(crate) async fn ask_with_effects<R: Send + 'static>(
        &self,
        query: impl FnOnce(&mut TermState, Context<'_>) -> (R, Vec<TermEffect>) + Send + 'static,
    ) -> Result<R, HomeError> {
        let (reply, response) = oneshot::channel();
        let query: Query = Box::new(move |state, cx| {
            let (result, effects) = query(state, cx);
            (effects, Box::new(move || drop(reply.send(result))))
        });
        self.request(LeaderMsg::Query(query))?;
        response.await.map_err(|_| HomeError::NoHome)
    }

    /// The same for a query without effects.
    pub(crate) async fn ask<R: Send + 'static>(
        &self,
        query: impl FnOnce(&mut TermState, Context<'_>) -> R + Send + 'static,
    ) -> Result<R, HomeError> {
        self.ask_with_effects(move |state, cx| (query(state, cx), Vec::new())).await
    }

    /// Sends a node's watches without waiting: they are registered before any entry that is applied from now on is published. Returns
    /// `false`, and sends nothing, if the actor might reject them.
    pub(crate) fn try_watch(&self, instance: &NodeInstance, subjects: Vec<UserId>) -> bool {
        if self.stream_position(instance).is_none() {
            return false;
        }
        let Ok(admitted) = self.admit() else { return false };
        self.watches.lock().push(WatchChange { instance: instance.clone(), subjects, admitted: Some(admitted) });
        true
    }

    pub(crate) fn unwatch(&self, instance: NodeInstance, subjects: Vec<UserId>) {
        self.watches.lock().push(WatchChange { instance, subjects, admitted: None });
    }

    /// Registers a node's watches, as [`try_watch`](Self::try_watch) does, but waits for the actor if it has to.
    pub(crate) async fn watch(&self, instance: &NodeInstance, subjects: Vec<UserId>) -> Result<(), HomeError> {
        if subjects.is_empty() || self.try_watch(instance, subjects.clone()) {
            return Ok(());
        }
        let instance = instance.clone();
        self.ask(move |state, cx| state.watch(&instance, subjects, cx)).await?.then_some(()).ok_or(HomeError::Busy)
    }
}
