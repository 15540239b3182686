//! Begins this node's leader term as the home of a partition, and returns the current one.

use super::{partition::HomePartition, rooms::PartitionRooms};
use crate::messages::tenure::Tenure;

impl HomePartition {
    /// The current leader term; `None` if another node is the home, or if this node has not begun its leader term yet.
    #[must_use]
    pub fn tenure(&self) -> Option<Tenure> {
        let term = self.term()?;
        self.current_tenure.lock().current.clone().filter(|tenure| tenure.term == term)
    }

    /// Whether a leader term has begun here and not ended since. The node may have lost the leadership already.
    pub(super) fn is_taken_up(&self) -> bool {
        self.current_tenure.lock().current.is_some()
    }

    /// Begins the leader term of `term`, and notifies all nodes. Returns `false` if it has begun before.
    pub(super) fn take_up(&self, term: u64) -> bool {
        let known = self.current_tenure.lock().current.clone();
        if known.is_some_and(|tenure| tenure.term != term) {
            // Another node may have been the home in between, so what nodes announced to this one may be outdated.
            self.retire();
        }
        let Some(tenure) = self.current_tenure.lock().take_up(self.nodes.this(), term) else { return false };
        let waits_until = self.clock.monotonic_ms() + self.rules.grace_ms;
        *self.rooms.lock() = PartitionRooms::begin(tenure.clone(), waits_until);
        self.nodes.taken_up(self.id(), &tenure);
        true
    }
}
