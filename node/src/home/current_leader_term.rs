//! The leader term in which this node is the home of a partition, if it is.

use crate::messages::leader_term::LeaderTerm;
use rollcall_presence::NodeInstance;

/// The current leader term of a partition on this node, if any.
#[derive(Debug, Default)]
pub(super) struct CurrentLeaderTerm {
    pub(super) current: Option<LeaderTerm>,
    /// How many leader terms there were on this node.
    count: u64,
}

impl CurrentLeaderTerm {
    /// Begins a leader term in the Raft term `term`. Returns `None` if there is one in that term already.
    pub(super) fn begin_term(&mut self, instance: &NodeInstance, term: u64) -> Option<LeaderTerm> {
        if self.current.as_ref().is_some_and(|leader_term| leader_term.term == term) {
            return None;
        }
        self.count += 1;
        self.current = Some(LeaderTerm { instance: instance.clone(), term, number: self.count });
        self.current.clone()
    }

    /// Whether the current leader term belongs to another Raft term: the partition's actor has not handled the change of terms yet.
    pub(super) fn is_behind(&self, term: u64) -> bool {
        self.current.as_ref().is_some_and(|leader_term| leader_term.term != term)
    }

    /// Ends the leader term: another node is the home now.
    pub(super) fn reset(&mut self) {
        self.current = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::NodeName;

    #[test]
    fn what_was_taken_up_in_another_term_is_behind_until_it_is_laid_down_or_taken_up_again() {
        let instance = NodeInstance { node: NodeName::new("n1").unwrap(), generation: 1 };
        let mut current_term = CurrentLeaderTerm::default();
        assert!(!current_term.is_behind(1));
        assert!(current_term.begin_term(&instance, 1).is_some());
        assert!(!current_term.is_behind(1));
        assert!(current_term.is_behind(3));
        assert!(current_term.begin_term(&instance, 3).is_some());
        assert!(!current_term.is_behind(3));
        current_term.reset();
        assert!(!current_term.is_behind(5));
    }
}
