//! Tracks whether the presence lanes to and from a peer exist, and notifies the layer above.
//!
//! Each node dials its own lane, and the peer counts as linked while both exist. Every loss of a message ends one of the lanes, on both
//! sides. What a node sends after it learned of a link arrives after the other node has learned of the link, too. A replaced lane delivers
//! nothing anymore.

use super::interface::{Peer, PresenceLane};
use parking_lot::Mutex;
use std::sync::Arc;

/// The lanes with one peer. At most one in each direction counts, identified by its serial number.
#[derive(Debug, Default)]
struct Lanes {
    outgoing: Option<(u64, Peer)>,
    incoming: Option<(u64, Peer)>,
    linked: Option<Peer>,
}

impl Lanes {
    fn update_link_state(&mut self, presence: &dyn PresenceLane) {
        let now = match (&self.outgoing, &self.incoming) {
            (Some((_, to)), Some((_, from))) if to == from => Some(to.clone()),
            _ => None,
        };
        if self.linked == now {
            return;
        }
        if let Some(before) = self.linked.take() {
            presence.on_unlinked(&before);
        }
        if let Some(peer) = now {
            presence.on_linked(&peer);
            self.linked = Some(peer);
        }
    }
}

/// The presence lanes with one peer, shared by the tasks that keep them.
pub(crate) struct LanePair {
    presence: Arc<dyn PresenceLane>,
    lanes: Mutex<Lanes>,
}

impl LanePair {
    /// A pair without a link yet.
    #[must_use]
    pub(crate) fn new(presence: Arc<dyn PresenceLane>) -> Arc<Self> {
        Arc::new(Self { presence, lanes: Mutex::default() })
    }

    /// Sets the lane to the peer, and replaces an earlier one. `open` lets messages onto the lane. No message from the
    /// peer is delivered between that and the report of the link to the layer above.
    pub(crate) fn outgoing(self: &Arc<Self>, serial: u64, peer: &Peer, open: impl FnOnce()) -> OutgoingLane {
        let mut lanes = self.lanes.lock();
        lanes.outgoing = None;
        lanes.update_link_state(&*self.presence);
        open();
        lanes.outgoing = Some((serial, peer.clone()));
        lanes.update_link_state(&*self.presence);
        OutgoingLane { pair: Arc::clone(self), serial }
    }

    /// Sets the lane from the peer, and replaces an earlier one.
    pub(crate) fn incoming(self: &Arc<Self>, serial: u64, peer: &Peer) -> IncomingLane {
        let mut lanes = self.lanes.lock();
        for lane in [None, Some((serial, peer.clone()))] {
            lanes.incoming = lane;
            lanes.update_link_state(&*self.presence);
        }
        IncomingLane { pair: Arc::clone(self), serial }
    }
}

/// The lane to the peer, until it is dropped.
pub(crate) struct OutgoingLane {
    pair: Arc<LanePair>,
    serial: u64,
}

impl Drop for OutgoingLane {
    fn drop(&mut self) {
        let mut lanes = self.pair.lanes.lock();
        if lanes.outgoing.as_ref().is_some_and(|(serial, _)| *serial == self.serial) {
            lanes.outgoing = None;
            lanes.update_link_state(&*self.pair.presence);
        }
    }
}

/// The lane from the peer, until it is dropped.
pub(crate) struct IncomingLane {
    pair: Arc<LanePair>,
    serial: u64,
}

impl IncomingLane {
    /// Runs `deliver` unless the lane was replaced; returns whether it ran. No newer lane delivers meanwhile.
    pub(crate) fn deliver(&self, deliver: impl FnOnce(&dyn PresenceLane)) -> bool {
        let lanes = self.pair.lanes.lock();
        let current = lanes.incoming.as_ref().is_some_and(|(serial, _)| *serial == self.serial);
        if current {
            deliver(&*self.pair.presence);
        }
        current
    }
}

impl Drop for IncomingLane {
    fn drop(&mut self) {
        let mut lanes = self.pair.lanes.lock();
        if lanes.incoming.as_ref().is_some_and(|(serial, _)| *serial == self.serial) {
            lanes.incoming = None;
            lanes.update_link_state(&*self.pair.presence);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::BoxFuture;
    use rollcall_presence::NodeName;

    #[derive(Default)]
    struct Heard(Mutex<Vec<String>>);

    impl PresenceLane for Heard {
        fn on_request<'a>(&'a self, _: &'a Peer, _: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>> {
            Box::pin(std::future::ready(None))
        }

        fn on_notification(&self, _: &Peer, message: Vec<u8>) {
            self.0.lock().push(String::from_utf8(message).unwrap());
        }

        fn on_linked(&self, peer: &Peer) {
            self.0.lock().push(format!("+{}", peer.generation));
        }

        fn on_unlinked(&self, peer: &Peer) {
            self.0.lock().push(format!("-{}", peer.generation));
        }
    }

    fn peer(generation: u64) -> Peer {
        Peer { name: NodeName::new("b").unwrap(), raft_id: 7, generation }
    }

    fn pair() -> (Arc<Heard>, Arc<LanePair>) {
        let heard = Arc::new(Heard::default());
        let presence: Arc<dyn PresenceLane> = Arc::clone(&heard) as _;
        (heard, LanePair::new(presence))
    }

    #[test]
    fn a_peer_is_linked_while_both_lanes_are_open() {
        let (heard, pair) = pair();
        let outgoing = pair.outgoing(1, &peer(1), || {});
        assert!(heard.0.lock().is_empty());
        let incoming = pair.incoming(2, &peer(1));
        drop(outgoing);
        let _outgoing = pair.outgoing(3, &peer(1), || {});
        drop(incoming);
        assert_eq!(*heard.0.lock(), ["+1", "-1", "+1", "-1"]);
    }

    #[test]
    fn replacing_a_lane_relinks_the_peer_and_the_old_lane_stops_delivering() {
        let (heard, pair) = pair();
        let _outgoing = pair.outgoing(1, &peer(1), || {});
        let old = pair.incoming(2, &peer(1));
        let new = pair.incoming(3, &peer(1));
        assert!(!old.deliver(|presence| presence.on_notification(&peer(1), b"late".to_vec())));
        assert!(new.deliver(|presence| presence.on_notification(&peer(1), b"new".to_vec())));
        drop(old);
        assert_eq!(*heard.0.lock(), ["+1", "-1", "+1", "new"]);
    }

    #[test]
    fn lanes_from_different_generations_of_a_node_form_no_link() {
        let (heard, pair) = pair();
        let _old = pair.outgoing(1, &peer(1), || {});
        let _new = pair.incoming(2, &peer(2));
        assert!(heard.0.lock().is_empty());
        let _newer = pair.outgoing(3, &peer(2), || {});
        assert_eq!(*heard.0.lock(), ["+2"]);
    }
}
