//! Which partitions one connection of a gateway can use. Requests for the others fail at once, so that they hold up no healthy stream.

use rollcall_presence::PartitionId;
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct PartitionState {
    /// Whether the connection holds the lease and knows its streams, and the home responds.
    pub(crate) is_available: bool,
    /// Whether the lease waits for no `synced`.
    pub(crate) is_synced: bool,
    /// When it records a `synced` that it has missed. Its streams get a grace period to join their rooms again.
    pub(crate) rejoin_by: Option<Instant>,
}

/// What a connection shares with the keepers of its leases.
pub(crate) struct Partitions {
    states: watch::Sender<Vec<PartitionState>>,
    /// Wakes a keeper after a request has failed.
    failures: Vec<Notify>,
    /// Whether the gateway has named all its streams.
    pub(crate) synced: watch::Sender<bool>,
}

impl Partitions {
    pub(super) fn new(count: usize) -> Self {
        Self {
            states: watch::Sender::new(vec![PartitionState::default(); count]),
            failures: (0..count).map(|_| Notify::new()).collect(),
            synced: watch::Sender::new(false),
        }
    }

    pub(crate) fn get(&self, id: PartitionId) -> PartitionState {
        self.states.borrow()[usize::from(id.0)]
    }

    pub(crate) fn update(&self, id: PartitionId, change: impl FnOnce(&mut PartitionState)) {
        self.states.send_modify(|states| change(&mut states[usize::from(id.0)]));
    }

    pub(crate) fn failure(&self, id: PartitionId) -> &Notify {
        &self.failures[usize::from(id.0)]
    }

    pub(crate) async fn until(&self, wanted: impl Fn(&[PartitionState]) -> bool) {
        let _ = self.states.subscribe().wait_for(|states| wanted(states)).await; // `self` holds the sender
    }
}
