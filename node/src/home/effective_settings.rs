//! The settings of a home that depend on all members of the cluster, and what the home does when they change.

use super::partition::HomePartition;
use crate::messages::request::HomeRequest;
use rollcall_presence::{Visibility, command::HISTORY_AGE_NEVER};

/// The strictest visibility and the longest history age of all members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EffectiveSettings {
    /// Who may see a presence. `None` while it is unknown, because another member may be stricter.
    pub visibility: Option<Visibility>,
    /// How long history entries are kept, ms.
    pub history_age_ms: u64,
}

impl EffectiveSettings {
    /// What is safe for a node that knows only its own visibility.
    #[must_use]
    pub fn initial(own: Visibility) -> Self {
        Self { visibility: (own == Visibility::Contacts).then_some(own), history_age_ms: HISTORY_AGE_NEVER }
    }
}

impl HomePartition {
    pub(super) fn visibility(&self) -> Visibility {
        self.effective.read().visibility.unwrap_or(Visibility::Contacts)
    }

    pub(super) fn knows_visibility(&self) -> bool {
        self.effective.read().visibility.is_some()
    }

    pub(super) fn history_age_ms(&self) -> u64 {
        self.effective.read().history_age_ms
    }

    /// Whether `request` depends on a visibility that is not known yet. Guessing would leak a presence, or hide a public one.
    pub(super) fn lacks_visibility_for(&self, request: &HomeRequest) -> bool {
        match request {
            HomeRequest::Presences { viewer, .. }
            | HomeRequest::Subscribe { viewer, .. }
            | HomeRequest::Profile { viewer, .. } => !viewer.service && !self.knows_visibility(),
            _ => false,
        }
    }

    /// Applies new settings. A known visibility stays until another one is known. Returns `true` if this is the home and its decisions
    /// are outdated: other nodes then announce their watches again, and the caller must make this node do the same.
    pub fn set_effective(&self, new: EffectiveSettings) -> bool {
        let changed = {
            let mut effective = self.effective.write();
            let before = effective.visibility;
            *effective = EffectiveSettings { visibility: new.visibility.or(before), ..new };
            before.is_some() && before != effective.visibility
        };
        if !changed || !self.has_leader_term() {
            return false;
        }
        for node in self.watch_table.all_nodes().iter().filter(|node| *node != self.nodes.this()) {
            // A node that sees a gap in the batch numbers withholds newer presences until its watches have been checked again.
            self.watch_table.send_in_order(node, |_skipped| {});
            self.send_updates(node, Vec::new());
        }
        true
    }
}
