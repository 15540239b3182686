//! Decides whether a live session is connected, or only kept for a reconnect.

use super::{Context, TermState};
use crate::home::sessions::{activity::Connectivity, table::Slot};
use rollcall_presence::{ConnectionRef, NodeInstance, Session, SessionKind, UserId};

/// A new home has not recovered the session yet, or not heard from its node.
const UNKNOWN: Connectivity = Connectivity { is_connected: false, is_confirmed: false };

impl TermState {
    /// The connectivity of a session. Only the `reachable` nodes would have reported a disconnect.
    pub(crate) fn connectivity(
        &self,
        user: &UserId,
        session: &Session,
        reachable: &[NodeInstance],
        cx: Context<'_>,
    ) -> Connectivity {
        if session.kind == SessionKind::Http {
            return Connectivity::confirmed(true);
        }
        let table = self.sessions.table();
        let Some(slot) = table.find(user, &session.id) else { return UNKNOWN };
        let Some(lease) = table.get(slot).and_then(|live| table.gateway_of(live)?.lease) else {
            return self.socket_connectivity(slot, reachable, cx);
        };
        let (gateway, lease) = (self.socket_connectivity(lease, reachable, cx), table.get(lease));
        let epoch = lease.and_then(|lease| lease.attachment());
        let mut held = self.connections.of(user).iter().filter_map(|connection| connection.session.as_ref());
        if !gateway.is_connected || held.any(|held| held.id == session.id && Some(held.attachment) == epoch) {
            return gateway;
        }
        // The stream may be on a later page of the node's first announcement.
        let first = lease.and_then(|lease| lease.held_by()).map(|at| ConnectionRef { number: 0, ..at.clone() });
        Connectivity {
            is_connected: false,
            is_confirmed: first.is_some_and(|at| self.subscriptions.has_announced(&at)),
        }
    }

    fn socket_connectivity(&self, slot: Slot, reachable: &[NodeInstance], cx: Context<'_>) -> Connectivity {
        if self.orphan_cause(slot, cx).is_some() {
            return Connectivity::confirmed(false);
        }
        let live = self.sessions.table().get(slot);
        let known = live.and_then(|live| live.held_by().filter(|at| self.connections.has(&live.user, at)));
        known.map_or(UNKNOWN, |at| Connectivity { is_connected: true, is_confirmed: reachable.contains(&at.instance) })
    }
}
