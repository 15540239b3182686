//! The contacts with nodes that have the cluster key, but belong to another cluster.
//!
//! That happens when a node without `cluster.join` loses its data directory: it founds an empty cluster under its old name, in which no
//! block or invisibility holds. Its former peers keep calling it.

use crate::base::limits::{FINDING_TTL, FOREIGN_SUSPENSION};
use parking_lot::Mutex;
use rollcall_presence::{ClusterEvent, EventDetail, NodeName, limits::MEMBERS_MAX};
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};
use tokio::time::Instant;

/// A node of another cluster, where one side counts the other as its member.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ForeignPeer {
    pub name: NodeName,
    pub cluster_id: String,
    /// Whether it calls this node as its member. Otherwise it runs at the address of a member of this cluster.
    pub is_caller: bool,
}

/// The recent contacts with other clusters.
#[derive(Debug, Default)]
pub(crate) struct ForeignPeers {
    /// Until when each counts, and whether it suspends this node.
    contacts: Mutex<BTreeMap<ForeignPeer, (Instant, bool)>>,
    suspended: AtomicBool,
}

impl ForeignPeers {
    /// Records a contact. With `suspends`, this node rejects clients for a while.
    pub(super) fn record(&self, peer: ForeignPeer, suspends: bool) {
        let until = Instant::now() + if suspends { FOREIGN_SUSPENSION } else { FINDING_TTL };
        let mut contacts = self.contacts.lock();
        if contacts.len() < 2 * MEMBERS_MAX || contacts.contains_key(&peer) {
            contacts.insert(peer, (until, suspends));
        }
        drop(contacts);
        self.expire(|| true);
    }

    /// Forgets the contacts that are too old. Ends a suspension early unless this node `is_lone_founder`.
    pub(super) fn expire(&self, is_lone_founder: impl FnOnce() -> bool) {
        let may_last = !self.is_suspended() || is_lone_founder();
        let (mut contacts, now) = (self.contacts.lock(), Instant::now());
        contacts.retain(|_, (until, suspends)| now < *until && (may_last || !*suspends));
        let is_suspended = contacts.values().any(|(_, suspends)| *suspends);
        self.suspended.store(is_suspended, Ordering::Release);
    }

    pub(super) fn list(&self) -> Vec<ForeignPeer> {
        self.contacts.lock().keys().cloned().collect()
    }

    /// A peer whose calls suspend this node.
    pub(super) fn suspended_by(&self) -> Option<ForeignPeer> {
        self.contacts.lock().iter().find(|(_, (_, suspends))| *suspends).map(|(peer, _)| peer.clone())
    }

    /// Whether this node must reject clients and new members.
    pub(crate) fn is_suspended(&self) -> bool {
        self.suspended.load(Ordering::Acquire)
    }
}

/// Whether these are the events of a cluster that nobody has joined, restored or recovered since it was created.
pub(super) fn is_untouched(events: &[ClusterEvent]) -> bool {
    use EventDetail::{ClusterCreated, ClusterRecovered, NodeJoined, RestoreCompleted, RestoreStarted};
    let has = |is: fn(&EventDetail) -> bool| events.iter().any(|event| is(&event.detail));
    has(|it| *it == ClusterCreated)
        && !has(|it| matches!(it, NodeJoined | ClusterRecovered | RestoreStarted { .. } | RestoreCompleted))
}
