//! This node's contact with the rest of the cluster: with a majority of the members, and with the placement leader.
//!
//! The contact counts as confirmed only if a placement leader with a quorum has responded within the last two seconds.

use super::local_node::LocalNode;
use crate::base::limits::QUORUM_CONTACT_MS;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

/// This node's contact with the rest of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct QuorumContact {
    /// Whether this node reaches a majority of the members. If not, it is cut off. A missing placement leader alone does not cut it
    /// off.
    pub reaches_majority: bool,
    /// Whether a placement leader with a quorum has responded within the last two seconds.
    pub confirmed: bool,
    /// When the last acknowledged heartbeat was sent.
    pub last_confirmed: Option<Instant>,
}

/// The last response of the placement leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Confirmed {
    /// When the heartbeat was sent.
    pub sent_at: Instant,
    /// The epoch of the leader's placement. A placement of this epoch or later has everything that was committed before the
    /// heartbeat.
    pub epoch: u64,
}

/// Holds the [`QuorumContact`], and connects the heartbeats with the tasks that wait for them.
pub(crate) struct Contact {
    node: Arc<LocalNode>,
    quorum_contact: watch::Sender<QuorumContact>,
    confirmed: watch::Sender<Option<Confirmed>>,
    heartbeat_now: Notify,
}

impl Contact {
    pub(super) fn new(node: Arc<LocalNode>) -> Self {
        Self {
            node,
            quorum_contact: watch::Sender::new(QuorumContact::default()),
            confirmed: watch::Sender::new(None),
            heartbeat_now: Notify::new(),
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<QuorumContact> {
        self.quorum_contact.subscribe()
    }

    pub(super) fn current(&self) -> QuorumContact {
        *self.quorum_contact.borrow()
    }

    /// The last response of the placement leader.
    pub(super) fn confirmations(&self) -> watch::Receiver<Option<Confirmed>> {
        self.confirmed.subscribe()
    }

    /// Makes the next heartbeat go out at once.
    pub(super) fn request_heartbeat(&self) {
        self.heartbeat_now.notify_one();
    }

    pub(super) async fn heartbeat_requested(&self) {
        self.heartbeat_now.notified().await;
    }

    /// Records a response of the placement leader.
    pub(super) fn confirm(&self, confirmed: Confirmed) {
        self.confirmed.send_replace(Some(confirmed));
        self.update(|contact| (contact.confirmed, contact.last_confirmed) = (true, Some(confirmed.sent_at)));
    }

    /// Whether the local placement is older than the one by which this node was last confirmed. That lasts if the placement leader joined
    /// while this node was cut off: the two do not link until a third node introduces them.
    pub(super) fn is_behind(&self) -> bool {
        let epoch = self.node.current_placement().epoch;
        self.confirmed.borrow().is_some_and(|confirmed| confirmed.epoch > epoch)
    }

    /// Clears the confirmed state once the last confirmation is too old.
    pub(super) fn expire_confirmation(&self) {
        let now = *self.quorum_contact.borrow();
        let is_fresh = now.last_confirmed.is_some_and(|at| at.elapsed() < Duration::from_millis(QUORUM_CONTACT_MS));
        if now.confirmed && !is_fresh {
            self.update(|quorum_contact| quorum_contact.confirmed = false);
        }
    }

    /// Records that this node is cut off.
    pub(super) fn mark_isolated(&self) {
        self.update(|quorum_contact| (quorum_contact.confirmed, quorum_contact.reaches_majority) = (false, false));
    }

    /// Changes the quorum contact. Watchers wake only when the verdict changes, not each time that it is repeated.
    pub(super) fn update(&self, change: impl FnOnce(&mut QuorumContact)) {
        let verdict = |quorum_contact: &QuorumContact| (quorum_contact.confirmed, quorum_contact.reaches_majority);
        self.quorum_contact.send_if_modified(|known| {
            let before = verdict(known);
            change(known);
            verdict(known) != before
        });
    }
}
