//! Reconciles the replicas of this node with the placement: opens those that it assigns to this node, and drops the others.
//!
//! The local placement may be outdated, and the latest one may assign the replica back to this node. So a replica is first closed to peers.
//! Then a quorum has to confirm the placement. The replica is dropped only if the confirmed placement does not name this node either. This
//! way no group ever counts on a dropped replica: a leader that adds this node again does so after the confirmation, and has had no
//! response from the replica since it was closed.

use super::{
    address_book::AddressBook,
    extra_peers::ExtraPeers,
    local_node::LocalNode,
    quorum_contact::{Confirmed, Contact},
    removal::Removal,
    survivor::Survivor,
};
use crate::base::{
    group_ids::name_of,
    limits::{REMOVED_LINGER_MS, SWEEP_MS},
    tasks::spawn_boxed,
};
use rollcall_presence::{NodeName, PartitionId, Placement};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, timeout};

/// What this node remembers between two checks.
#[derive(Default)]
struct LastCheck {
    /// Replicas that are closed to peers and will be dropped, with the time at which they were closed.
    closed: BTreeMap<PartitionId, Instant>,
    /// The members in the previous placement.
    members: BTreeSet<NodeName>,
    /// Whether the placement has ever named this node instance.
    was_member: bool,
}

/// Opens and drops this node's replicas.
pub(super) struct ReplicaManager {
    pub(super) node: Arc<LocalNode>,
    pub(super) contact: Arc<Contact>,
    pub(super) removal: Arc<Removal>,
    pub(super) addresses: Arc<AddressBook>,
    pub(super) survivor: Arc<Survivor>,
    pub(super) extra_peers: Arc<ExtraPeers>,
}

impl ReplicaManager {
    /// Runs until the node is removed.
    pub(super) async fn run(self) {
        let mut placement = self.node.placement();
        let mut confirmed = self.contact.confirmations();
        let mut removed = self.removal.subscribe();
        let mut last_check = LastCheck::default();
        let mut lingering: Vec<(Instant, NodeName)> = Vec::new();
        loop {
            let now = placement.borrow_and_update().clone();
            let fresh = *confirmed.borrow_and_update();
            if *removed.borrow_and_update() || (last_check.was_member && !now.members.contains_key(self.node.me())) {
                self.stop_after_removal().await;
                return;
            }
            if now.is_bootstrapped() {
                last_check.was_member |= self.node.is_registered(&now);
                for gone in last_check.members.iter().filter(|name| !now.members.contains_key(*name)) {
                    lingering.push((Instant::now() + Duration::from_millis(REMOVED_LINGER_MS), gone.clone()));
                }
                last_check.members = now.members.keys().cloned().collect();
                self.extra_peers.observe_placement(&now, self.node.is_registered(&now) && !self.contact.is_behind());
                self.update_leader_hints(&now);
            }
            lingering.retain(|(until, name)| {
                let is_over = *until <= Instant::now() || now.members.contains_key(name);
                if is_over {
                    self.extra_peers.forget(name);
                }
                !is_over
            });
            self.addresses.update_peers();
            let done = self.sync_replicas(&now, fresh, &mut last_check).await;
            self.survivor.restart_repaired(&now).await;
            let max_wait = if done && lingering.is_empty() { Duration::MAX } else { Duration::from_millis(SWEEP_MS) };
            let changed = async {
                tokio::select! {
                    _ = placement.changed() => {}
                    _ = confirmed.changed(), if !last_check.closed.is_empty() => {}
                    _ = removed.changed() => {}
                }
            };
            let _ = timeout(max_wait, changed).await;
        }
    }

    /// Opens, closes and drops replicas. Returns whether all of them are as they should be.
    async fn sync_replicas(&self, now: &Placement, fresh: Option<Confirmed>, last_check: &mut LastCheck) -> bool {
        if !now.is_bootstrapped() {
            return true;
        }
        let replica_set = &self.node.replica_set;
        let runs: BTreeSet<PartitionId> = now.partitions_hosted_by(self.node.me()).collect();
        let held: BTreeSet<PartitionId> = replica_set.held().into_iter().collect();
        let mut done = true;
        for id in runs.difference(&held) {
            match replica_set.open(*id).await {
                Ok(()) => drop(last_check.closed.remove(id)),
                Err(error) => {
                    tracing::warn!(%error, "failed to open a replica");
                    done = false;
                }
            }
        }
        for id in runs.intersection(&held).filter(|id| last_check.closed.remove(id).is_some()) {
            self.set_closed(*id, false);
        }
        // A replica whose group did not end in time is no longer held, but must still be dropped.
        let left: BTreeSet<PartitionId> = held.iter().chain(last_check.closed.keys()).copied().collect();
        for id in left.difference(&runs) {
            let Some(since) = last_check.closed.get(id).copied() else {
                self.set_closed(*id, true);
                last_check.closed.insert(*id, Instant::now());
                self.contact.request_heartbeat();
                continue;
            };
            if !fresh.is_some_and(|fresh| fresh.sent_at > since && now.epoch >= fresh.epoch)
                || now.needs_former_replicas(*id)
            {
                continue;
            }
            match replica_set.drop_replica(*id).await {
                Ok(()) => {
                    last_check.closed.remove(id);
                }
                Err(error) => {
                    tracing::warn!(group = name_of(*id), %error, "failed to drop a replica");
                    done = false;
                }
            }
        }
        done
    }

    fn set_closed(&self, id: PartitionId, closed: bool) {
        if let Some(replica) = self.node.replica_set.replica(id) {
            replica.set_closed(closed);
        }
    }

    fn update_leader_hints(&self, placement: &Placement) {
        for partition in self.node.replica_set.partitions() {
            let leader = placement.assignment(partition.id()).and_then(|at| at.leader.clone());
            partition.set_leader_hint(leader.filter(|leader| leader != self.node.me()));
        }
    }

    async fn stop_after_removal(&self) {
        tracing::error!(
            "this node was removed from the cluster and has stopped serving. To reuse the machine, move its data \
             directory away and start it with the address of a member in cluster.join"
        );
        self.removal.record();
        self.contact.mark_isolated();
        // In a task of its own: a stopping node aborts this one, and openraft panics later if a shutdown is cancelled.
        let replica_set = Arc::clone(&self.node.replica_set);
        let _ = spawn_boxed(async move { replica_set.stop().await }).await;
        // The replicas are of no use anymore. The data stays on disk.
        for partition in self.node.replica_set.partitions() {
            partition.detach();
        }
    }
}
