//! Applies the response to an announcement to the watched users of a partition.

use super::connections::ConnectionRegistry;
use crate::{
    edge::outboxes::{latest::KnownDecisions, subject::Subject},
    wire::{
        announcement::{Corrections, SubjectEntry},
        resume::PageChanges,
    },
};
use rollcall_presence::PartitionId;
use std::{
    collections::HashMap,
    sync::{Arc, atomic::Ordering},
};

impl ConnectionRegistry {
    /// Notes that a presence of the partition's users was stored without confirmation of a home. This causes another announcement.
    pub fn flag_unconfirmed(&self, partition: PartitionId) {
        if let Some(flag_unconfirmed) = self.unconfirmed.get(usize::from(partition.0)) {
            flag_unconfirmed.store(true, Ordering::Release);
        }
    }

    /// Whether there was such a presence since the last call.
    #[must_use]
    pub fn take_unconfirmed(&self, partition: PartitionId) -> bool {
        self.unconfirmed
            .get(usize::from(partition.0))
            .is_some_and(|flag_unconfirmed| flag_unconfirmed.swap(false, Ordering::AcqRel))
    }

    /// Called when a home knows all connections and watches here, so that its decisions arrive complete and in order from now on. The
    /// latest presences are then shown to all watchers that may see the users.
    pub fn complete_decisions(&self, partition: PartitionId) {
        self.subjects().of_partition(partition).iter().for_each(|subject| subject.complete_decisions());
    }

    /// Applies the response to a page of a resumed announcement. Returns the subjects that must be announced with their viewers.
    #[must_use]
    pub fn apply_changes(&self, changes: &PageChanges) -> Vec<Arc<Subject>> {
        for presence in &changes.presences {
            if let Some(subject) = self.subjects().get(&presence.user) {
                // The user's lists have not changed since the resume point, so no decision is missing.
                subject.set_presence(presence, changes.revision, changes.stale, KnownDecisions::Complete);
            }
        }
        changes.recheck.iter().filter_map(|user| self.subjects().get(user)).collect()
    }

    /// Applies the home's corrections to the watched users that a page of an announcement has `announced`.
    pub fn correct_subjects(&self, announced: Vec<SubjectEntry>, corrections: Corrections) {
        let revision = corrections.revision;
        let mut differing: HashMap<_, _> =
            corrections.subjects.into_iter().map(|correction| (correction.user.clone(), correction)).collect();
        for entry in announced {
            let Some(subject) = self.subjects().get(&entry.user) else { continue };
            let mut viewers: HashMap<_, _> =
                entry.viewers.into_iter().map(|viewer| (viewer.user, viewer.allowed)).collect();
            let correction = differing.remove(&entry.user);
            let (presence, decisions) =
                correction.map(|correction| (correction.presence, correction.decisions)).unwrap_or_default();
            viewers.extend(decisions.into_iter().map(|viewer| (viewer.user, viewer.allowed)));
            if presence.is_some() {
                subject.mark_unconfirmed(); // a viewer that is allowed only now must not see the previous presence
            }
            // Apply the decisions before the presence, even if none has changed: this makes older ones that come later ineffective.
            subject.correct(revision, !corrections.stale, |outbox| {
                if outbox.viewer().service { None } else { viewers.get(&outbox.viewer().user).copied() }
            });
            match presence {
                Some(presence) => subject.set_presence(&presence, revision, corrections.stale, KnownDecisions::Partial),
                None => subject.confirm(entry.version, revision),
            }
        }
    }
}
