//! Publishes committed changes to the nodes that watch their users: in the order of the log, and in one batch for each node and log
//! entry.
//!
//! Relies on being called once per applied entry, after its rows are readable and before the response is sent.

use super::partition::HomePartition;
use crate::messages::{
    peer::UpdateBatch,
    request::{Permission, Update},
};
use rollcall_cluster::Observer;
use rollcall_presence::{
    ChangedRow, ListKind, NodeInstance, Outcome, PartitionId, UserId, Viewer,
    visibility::{Visibility, subject_allows},
};
use std::sync::{Arc, OnceLock};

/// Is called with everything that the partitions of this node apply.
#[derive(Default)]
pub struct Fanout {
    partitions: OnceLock<Vec<Arc<HomePartition>>>,
}

impl Fanout {
    /// Starts publishing. Entries that were applied earlier had no watchers: connections are accepted only after this.
    pub fn begin(&self, partitions: Vec<Arc<HomePartition>>) {
        let _ = self.partitions.set(partitions);
    }
}

impl Observer for Fanout {
    fn applied(&self, partition: PartitionId, _term: u64, outcomes: &[Arc<Outcome>]) {
        let Some(home) = self.partitions.get().and_then(|all| all.get(usize::from(partition.0))) else { return };
        // `presence/` itself writes no log.
        tracing::trace!(target: "rollcall::path", hop = "apply");
        // A panic here must not stop the Raft group. The partition's actor is restarted, and watchers learn the change from it.
        home.guard("publishing", || home.publish(outcomes));
    }
}

/// The updates for each node.
type Batches = Vec<(NodeInstance, Vec<Update>)>;

fn add(batches: &mut Batches, node: NodeInstance, updates: impl IntoIterator<Item = Update>) {
    match batches.iter_mut().find(|(of, _)| *of == node) {
        Some((_, held)) => held.extend(updates),
        None => batches.push((node, updates.into_iter().collect())),
    }
}

impl HomePartition {
    /// Sends `instance` one update.
    pub(super) fn send_update(&self, instance: &NodeInstance, update: Update) {
        self.send_updates(instance, vec![update]);
    }

    /// Sends `instance` a batch of updates, if this node is still the home. A node that counts as dead gets it too: it may be back before
    /// this home learns of that. If the batch is lost, the node notices the missing number.
    pub(super) fn send_updates(&self, instance: &NodeInstance, updates: Vec<Update>) {
        // Nodes learn what was committed between two leader terms from the next home.
        let Some(leader_term) = self.current_leader_term.lock().current.clone() else { return };
        if !self.nodes.is_current_incarnation(instance) {
            return;
        }
        let partition = self.id();
        if instance == self.nodes.this() {
            // On this node nothing gets lost, so the batch needs no number. Taking the lock for numbers could deadlock: this node's
            // sockets call homes while they hold locks of their own.
            self.nodes.send(instance, UpdateBatch { partition, leader_term, number: 0, updates });
            return;
        }
        self.watch_table.send_in_order(instance, |number| {
            self.nodes.send(instance, UpdateBatch { partition, leader_term, number, updates })
        });
    }

    /// Sends the changes of these outcomes to the nodes that watch the users: one batch for each node and log entry.
    fn publish(&self, outcomes: &[Arc<Outcome>]) {
        self.record_changes(outcomes);
        let mut batches = Batches::new();
        for (node, update) in self.manual_status_updates(outcomes) {
            add(&mut batches, node, [update]);
        }
        for outcome in outcomes {
            if !outcome.ended.is_empty() {
                self.last_seen.lock().ended(&outcome.ended);
            }
            if outcome.presence.is_none() && outcome.rows.is_empty() && !outcome.deleted {
                continue;
            }
            let nodes = self.watch_table.nodes(&outcome.user);
            if nodes.is_empty() {
                continue;
            }
            tracing::trace!(target: "rollcall::path", hop = "HomePartition::publish");
            let updates = self.updates(outcome);
            for node in nodes {
                add(&mut batches, node, updates.iter().cloned());
            }
        }
        for (node, updates) in batches {
            self.send_updates(&node, updates);
        }
    }

    /// The updates for the nodes that watch the user of an outcome.
    fn updates(&self, outcome: &Outcome) -> Vec<Update> {
        let (subject, revision) = (&outcome.user, outcome.revision);
        let mut updates = Vec::new();
        if outcome.deleted {
            let allowed = self.visibility() == Visibility::Everyone;
            updates.push(Update::SubjectDeleted { subject: subject.clone(), allowed, revision });
        }
        let viewers = self.decisions(outcome);
        if !viewers.is_empty() {
            updates.push(Update::SubjectDecision { subject: subject.clone(), viewers, revision });
        }
        if let Some(presence) = &outcome.presence {
            updates.push(Update::Presence { presence: presence.clone(), revision });
        }
        updates
    }

    /// For each viewer whose place on the user's lists has changed: whether it may see the user now.
    fn decisions(&self, outcome: &Outcome) -> Vec<Permission> {
        let changed: Vec<&UserId> = outcome
            .rows
            .iter()
            .filter_map(|row| if let ChangedRow::Listed { other, .. } = row { Some(other) } else { None })
            .collect();
        if changed.is_empty() {
            return Vec::new();
        }
        let read = self.group.read(|view| {
            let on = |list, other| view.added_at(&outcome.user, list, other);
            changed
                .into_iter()
                .map(|other| {
                    // If the store cannot be read, the viewer is not allowed.
                    let listed = on(ListKind::Contacts, other).is_ok_and(|a| a.is_some());
                    let blocked = on(ListKind::Blocks, other).map_or(true, |a| a.is_some());
                    let viewer = Viewer { user: other.clone(), service: false };
                    let allowed = subject_allows(self.visibility(), &outcome.user, &viewer, listed, blocked);
                    Permission { user: other.clone(), allowed }
                })
                .collect()
        });
        read.unwrap_or_default() // without a replica there is nothing to publish
    }
}
