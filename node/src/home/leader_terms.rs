//! Begins this node's leader term as the home of a partition, and returns the current one.

use super::{partition::HomePartition, rooms::PartitionRooms};
use crate::messages::leader_term::LeaderTerm;

impl HomePartition {
    /// The current leader term; `None` if another node is the home, or if this node has not begun its leader term yet.
    #[must_use]
    pub fn leader_term(&self) -> Option<LeaderTerm> {
        let term = self.term()?;
        self.current_leader_term.lock().current.clone().filter(|leader_term| leader_term.term == term)
    }

    /// Whether a leader term has begun here and not ended since. The node may have lost the leadership already.
    pub(super) fn has_leader_term(&self) -> bool {
        self.current_leader_term.lock().current.is_some()
    }

    /// Begins the leader term of `term`, and notifies all nodes. Returns `false` if it has begun before.
    pub(super) fn begin_term(&self, term: u64) -> bool {
        let known = self.current_leader_term.lock().current.clone();
        if known.is_some_and(|leader_term| leader_term.term != term) {
            // Another node may have been the home in between, so what nodes announced to this one may be outdated.
            self.retire();
        }
        let Some(leader_term) = self.current_leader_term.lock().begin_term(self.nodes.this(), term) else {
            return false;
        };
        let waits_until = self.clock.monotonic_ms() + self.config.grace_ms;
        *self.rooms.lock() = PartitionRooms::begin(leader_term.clone(), waits_until);
        self.nodes.term_started(self.id(), &leader_term);
        true
    }
}
