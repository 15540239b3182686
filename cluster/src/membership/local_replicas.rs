//! Makes the replicas of this node follow the placement: opens those that it gives to this node, and drops the others.
//!
//! The placement here may be outdated, and the latest one may give the replica back to this node. So a replica is first closed to peers.
//! Then a quorum has to confirm the placement. The replica is dropped only if the confirmed placement does not name this node either. This
//! way no group ever counts on a dropped replica: a leader that adds this node again does so after the confirmation, and has had no
//! response from the replica since it was closed.

use super::{Control, quorum_contact::Confirmed};
use crate::{
    group_ids::name_of,
    limits::{FAREWELL_MS, SWEEP_MS},
    links::interface::PeerAt,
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

impl Control {
    /// Runs until the node is removed.
    pub(crate) async fn keep_replicas(self: Arc<Self>) {
        let mut placement = self.placement();
        let mut confirmed = self.confirmed.subscribe();
        let mut removed = self.removed.subscribe();
        let mut kept = LastCheck::default();
        let mut farewells: Vec<(Instant, NodeName)> = Vec::new();
        loop {
            let now = placement.borrow_and_update().clone();
            let fresh = *confirmed.borrow_and_update();
            if *removed.borrow_and_update() || (kept.was_member && !now.members.contains_key(self.me())) {
                self.end_for_good().await;
                return;
            }
            if now.is_bootstrapped() {
                kept.was_member |= self.is_settled(&now);
                for gone in kept.members.iter().filter(|name| !now.members.contains_key(*name)) {
                    farewells.push((Instant::now() + Duration::from_millis(FAREWELL_MS), gone.clone()));
                }
                kept.members = now.members.keys().cloned().collect();
                self.base.side.look_at(&now, self.is_settled(&now) && !self.is_behind());
                self.hint(&now);
            }
            farewells.retain(|(until, name)| {
                let is_over = *until <= Instant::now() || now.members.contains_key(name);
                if is_over {
                    self.base.side.forget(name);
                }
                !is_over
            });
            self.know_members();
            let done = self.keep_once(&now, fresh, &mut kept).await;
            self.restart_repaired(&now).await;
            let patience = if done && farewells.is_empty() { Duration::MAX } else { Duration::from_millis(SWEEP_MS) };
            let changed = async {
                tokio::select! {
                    _ = placement.changed() => {}
                    _ = confirmed.changed(), if !kept.closed.is_empty() => {}
                    _ = removed.changed() => {}
                }
            };
            let _ = timeout(patience, changed).await;
        }
    }

    /// Opens, closes and drops replicas. Returns whether all of them are as they should be.
    async fn keep_once(&self, now: &Placement, fresh: Option<Confirmed>, kept: &mut LastCheck) -> bool {
        if !now.is_bootstrapped() {
            return true;
        }
        let hosting = &self.base.hosting;
        let runs: BTreeSet<PartitionId> = now.partitions_hosted_by(self.me()).collect();
        let held: BTreeSet<PartitionId> = hosting.held().into_iter().collect();
        let mut done = true;
        for id in runs.difference(&held) {
            match hosting.open(*id).await {
                Ok(()) => drop(kept.closed.remove(id)),
                Err(error) => {
                    tracing::warn!(%error, "failed to open a replica");
                    done = false;
                }
            }
        }
        for id in runs.intersection(&held).filter(|id| kept.closed.remove(id).is_some()) {
            self.close(*id, false);
        }
        // A replica whose group did not end in time is no longer held, but must still be dropped.
        let left: BTreeSet<PartitionId> = held.iter().chain(kept.closed.keys()).copied().collect();
        for id in left.difference(&runs) {
            let Some(since) = kept.closed.get(id).copied() else {
                self.close(*id, true);
                kept.closed.insert(*id, Instant::now());
                self.heartbeat_now.notify_one();
                continue;
            };
            if !fresh.is_some_and(|fresh| fresh.asked_at > since && now.epoch >= fresh.epoch) {
                continue;
            }
            match hosting.drop_replica(*id).await {
                Ok(()) => {
                    kept.closed.remove(id);
                }
                Err(error) => {
                    tracing::warn!(group = name_of(*id), %error, "failed to drop a replica");
                    done = false;
                }
            }
        }
        done
    }

    fn close(&self, id: PartitionId, closed: bool) {
        if let Some(replica) = self.base.hosting.replica(id) {
            replica.close(closed);
        }
    }

    fn hint(&self, placement: &Placement) {
        for partition in self.base.hosting.partitions() {
            let leader = placement.assignment(partition.id()).and_then(|at| at.leader.clone());
            partition.heard_hint(leader.filter(|leader| leader != self.me()));
        }
    }

    /// Sets the nodes that the links connect to.
    pub(crate) fn know_members(&self) {
        let placement = self.placement_now();
        let mut members: BTreeMap<NodeName, String> = self.base.side.guests();
        members.extend(self.base.side.members(&placement).into_iter().map(|member| (member.name, member.peer)));
        members.remove(self.me());
        if members.is_empty() && !placement.is_bootstrapped() {
            return;
        }
        let members = members.into_iter().map(|(name, address)| PeerAt { name, address }).collect();
        self.base.link.know(&self.base.cluster_id, members);
    }

    async fn end_for_good(&self) {
        tracing::error!(
            "this node was removed from the cluster and has stopped serving. To reuse the machine, move its data \
             directory away and start it with the address of a member in cluster.join"
        );
        self.note_removal();
        self.stand_alone();
        self.base.hosting.stop().await;
        // The replicas are of no use anymore. The data stays on disk.
        for partition in self.base.hosting.partitions() {
            partition.unseat();
        }
    }
}
