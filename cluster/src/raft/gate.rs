//! Lets Raft messages pass only between nodes that have verified each other, and records how far each peer has synced.
//!
//! Every request and response carries its sender's [`SyncPosition`]. A node that has acknowledged an entry is
//! therefore known to have it. The verifier of the control plane decides which runs of which peers may pass.
//! [`GateState`] has the rules, and this file makes messages wait for them.

use super::gate_state::{Closure, GateState, Message};
use crate::{
    base::limits::VERIFICATION_WAIT,
    protocol::messages::{RaftRequest, SyncPosition},
};
use parking_lot::{Mutex, MutexGuard};
use rollcall_presence::{NodeName, PartitionId};
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

/// The gate of a node. By default it is not enforced.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    /// The id of this node's run.
    run: u64,
    state: Mutex<GateState>,
    /// Wakes the messages that wait.
    opened: Notify,
    /// Wakes the verifier.
    needs_attention: Notify,
}

impl Gate {
    pub(crate) fn new(run: u64, state: GateState) -> Self {
        Self { run, state: Mutex::new(state), ..Self::default() }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, GateState> {
        self.state.lock()
    }

    /// Changes the state so that waiting messages may pass.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut GateState) -> T) -> T {
        let result = change(&mut self.state());
        self.opened.notify_waiters();
        result
    }

    /// Returns once a message waits for a verification, or the gate has closed.
    pub(crate) async fn needs_attention(&self) {
        self.needs_attention.notified().await;
    }

    /// Closes the gate for good. The first reason counts.
    pub(crate) fn close(&self, closure: Closure) {
        self.state().close(closure);
        self.needs_attention.notify_one();
    }

    /// Closes the gate because `witness` has seen this node further on, unless the node has already taken part in a group.
    pub(crate) fn fence(&self, witness: NodeName) {
        self.state().fence(witness);
        self.needs_attention.notify_one();
    }

    /// The position of this node, which has synced the batch `synced`.
    pub(crate) fn sync_position(&self, synced: u64) -> SyncPosition {
        SyncPosition { run: self.run, batch: synced }
    }

    /// The same for Raft messages; `None` if the gate is not enforced.
    pub(crate) fn position(&self, synced: u64) -> Option<SyncPosition> {
        self.state().is_enforced().then(|| self.sync_position(synced))
    }

    /// Waits until a request of `group` may go to the peer `to`. Returns whether it may.
    pub(crate) async fn pass_outgoing(&self, to: (&NodeName, u64), group: PartitionId, request: &RaftRequest) -> bool {
        self.pass(to, Message::Request(group, request, None)).await
    }

    /// Waits until a request with this `position` may come in from a peer. Returns whether it may.
    pub(crate) async fn pass_incoming(
        &self,
        from: (&NodeName, u64),
        position: Option<SyncPosition>,
        group: PartitionId,
        request: &RaftRequest,
    ) -> bool {
        match position {
            Some(position) => self.state().observe(from.1, position, Instant::now()),
            // The sender has not learned of the new protocol version yet, or is a copy from before it.
            None => self.state().revoke(from.1),
        }
        self.pass(from, Message::Request(group, request, position)).await
    }

    /// Waits until a response with this `position` may come in from a peer. Returns whether it may.
    pub(crate) async fn pass_response(&self, from: (&NodeName, u64), position: SyncPosition) -> bool {
        self.state().observe(from.1, position, Instant::now());
        self.pass(from, Message::Response(position)).await
    }

    /// Waits until a snapshot of `group` may come in from this generation of a peer. Returns whether it may.
    pub(crate) async fn pass_snapshot(&self, from: (&NodeName, u64), generation: u64, group: PartitionId) -> bool {
        // A snapshot carries no position, and an old copy can have the generation of the run that was verified.
        self.state().revoke(from.1);
        self.pass(from, Message::Snapshot(group, generation)).await
    }

    /// Waits until it is decided whether `message` may pass, and returns that.
    async fn pass(&self, peer: (&NodeName, u64), message: Message<'_>) -> bool {
        let attempt = || {
            let decision = self.state().decide(peer, message, Instant::now());
            if decision.is_none() {
                self.needs_attention.notify_one();
            }
            decision
        };
        if let Some(passes) = attempt() {
            return passes;
        }
        // Boxed, because nearly every message passes at once, and its future should stay small.
        let waiting = Box::pin(timeout(VERIFICATION_WAIT, async {
            loop {
                let opened = self.opened.notified();
                match attempt() {
                    Some(passes) => return passes,
                    None => opened.await,
                }
            }
        }));
        waiting.await.unwrap_or(false)
    }
}
