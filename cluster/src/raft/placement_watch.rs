//! The placement as applied on this node, for all tasks that follow it, and how often it declared this node instance dead.
//!
//! A node that was declared dead is declared up again as soon as its next heartbeat arrives, so a task that only polls occasionally may
//! never see it down. The count rises before the placement that records the death is published.

use parking_lot::Mutex;
use rollcall_presence::{EventSummary, NodeName, Placement};
use std::sync::Arc;
use tokio::sync::watch;

/// The local placement. All clones share it.
#[derive(Clone)]
pub(crate) struct PlacementWatch {
    sender: watch::Sender<Arc<Placement>>,
    me: Arc<(NodeName, u64)>,
    oldest_protocol: u16,
    awaits_upgrade: watch::Sender<bool>,
    death_count: Arc<Mutex<u64>>,
    summary: Arc<Mutex<Arc<EventSummary>>>,
}

impl PlacementWatch {
    /// Creates the watch for the node `name` in the incarnation `generation`, without a placement yet. The node does not serve below
    /// `oldest_protocol`.
    pub(crate) fn new(name: NodeName, generation: u64, oldest_protocol: u16) -> Self {
        let (sender, awaits_upgrade, death_count, summary) = Default::default();
        Self { sender, me: Arc::new((name, generation)), oldest_protocol, awaits_upgrade, death_count, summary }
    }

    /// The placement as it changes; the default one until a placement is known.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Placement>> {
        self.sender.subscribe()
    }

    /// Whether the placement has a protocol version that is too old to serve with, as that changes.
    pub(crate) fn awaits_upgrade(&self) -> watch::Receiver<bool> {
        self.awaits_upgrade.subscribe()
    }

    /// How often this node instance was declared dead, or may have been.
    pub(crate) fn death_count(&self) -> u64 {
        *self.death_count.lock()
    }

    /// The summary of the cluster's events. Its changes wake no task.
    pub(crate) fn event_summary(&self) -> Arc<EventSummary> {
        Arc::clone(&self.summary.lock())
    }

    /// Replaces the summary of the events, unless a newer one is known.
    pub(crate) fn publish_summary(&self, summary: EventSummary) {
        let mut known = self.summary.lock();
        if summary.revision > known.revision {
            *known = Arc::new(summary);
        }
    }

    fn is_down(&self, placement: &Placement) -> bool {
        let (name, generation) = &*self.me;
        placement.members.get(name).is_some_and(|member| member.generation == *generation && member.is_down())
    }

    /// Publishes `placement`, unless a newer one is known. A replica that is rebuilt applies old entries again.
    pub(crate) fn publish(&self, placement: Arc<Placement>) {
        self.sender.send_if_modified(|known| {
            if placement.epoch <= known.epoch {
                return false;
            }
            // Changes were skipped, as by a snapshot. This node may have been declared dead in one of them, so that counts as a death.
            let has_missed = known.is_bootstrapped() && placement.epoch > known.epoch + 1;
            if has_missed || (self.is_down(&placement) && !self.is_down(known)) {
                *self.death_count.lock() += 1;
            }
            let is_too_old = placement.protocol_version < self.oldest_protocol;
            self.awaits_upgrade.send_if_modified(|was| std::mem::replace(was, is_too_old) != is_too_old);
            *known = placement;
            true
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::{JoiningNode, PlacementCommand, apply_placement};

    #[test]
    fn being_declared_down_is_counted_even_if_no_watcher_observed_it() {
        let name = |n: u64| NodeName::new(&format!("n{n}")).unwrap();
        let newcomer = |n, generation| JoiningNode {
            name: name(n),
            raft_id: n,
            generation,
            http: "h:1".into(),
            peer: "p:1".into(),
            version: "0".into(),
            protocol_version: 1,
        };
        let board = PlacementWatch::new(name(2), 3, 1);
        let mut placement = Placement::default();
        let mut deaths_after = |command| {
            apply_placement(&mut placement, &command).unwrap();
            board.publish(Arc::new(placement.clone()));
            board.death_count()
        };
        let first = newcomer(1, 1);
        deaths_after(PlacementCommand::Bootstrap { cluster_id: "c".into(), partitions: 2, replication: 3, first });
        deaths_after(PlacementCommand::Admit(newcomer(2, 2)));
        deaths_after(PlacementCommand::DeclareUp { name: name(2), generation: 2 });
        let down = |n, generation| PlacementCommand::DeclareDown { name: name(n), generation };
        assert_eq!(deaths_after(down(2, 2)), 0, "of an earlier start");
        assert_eq!(deaths_after(PlacementCommand::Admit(newcomer(2, 3))), 0);
        assert_eq!(deaths_after(down(1, 1)), 0, "of another node");
        assert_eq!(deaths_after(down(2, 3)), 1);
        assert_eq!(deaths_after(PlacementCommand::DeclareUp { name: name(2), generation: 3 }), 1);
        placement.epoch += 5;
        board.publish(Arc::new(placement));
        assert_eq!(board.death_count(), 2, "nobody knows what was left out");
    }
}
