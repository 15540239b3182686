//! Handles what other nodes send on the presence lane. It exists before the node does, and responds once the node has started.

use super::grace_pauses::ExchangePauses;
use crate::{
    admin::{
        backups::create::ReadSection, cluster_settings::ClusterSettings, cluster_top::ReadTop, report::Report,
        reporter::Reporter, stats_history::HistoryRequest,
    },
    edge::{node::Node, rooms::removal::RemoveFromRoom, sync::HomeSync},
    routing::{
        homes::Homes,
        last_seen::TransferLastSeen,
        to_home::{Opens, ToHome},
        watch_requests::{Announce, SubscribeMany},
    },
    wire::{
        message::{PeerMessage, decode_message},
        peer::{PeerRequest, Tagged, decode_request, encode_reply},
        polling::MailboxRequest,
        rebalance::RebalanceShare,
        settings::SettingsExchange,
    },
};
use futures::future::BoxFuture;
use rollcall_cluster::{BeforeTransfer, Peer, PresenceLane};
use rollcall_presence::{NodeInstance, NodeName, PartitionId};
use std::sync::{Arc, OnceLock, Weak};

/// The parts of the node that handle peer requests.
pub struct LaneParts {
    /// The homes of this node, and the way to the others.
    pub homes: Arc<Homes>,
    /// Keeps homes informed about this node's connections and watches.
    pub home_sync: Arc<HomeSync>,
    /// The client's node.
    pub node: Arc<Node>,
    /// The reports of this node.
    pub reporter: Arc<Reporter>,
}

/// The presence lane of this node.
///
/// The cluster needs the lane in order to start, and the node is built from the cluster's Raft groups, so the lane gets its parts later.
/// Until then, requests get no response and messages are dropped, as if the link were still down.
#[derive(Default)]
pub struct LaneServer {
    parts: OnceLock<LaneParts>,
    /// The comparison of settings, which is built from the node.
    settings: OnceLock<Weak<ClusterSettings>>,
}

impl LaneServer {
    /// Starts to serve requests.
    pub fn begin(&self, parts: LaneParts) {
        let _ = self.parts.set(parts);
    }

    /// Starts to serve exchanges of settings.
    pub(crate) fn begin_settings(&self, settings: &Arc<ClusterSettings>) {
        let _ = self.settings.set(Arc::downgrade(settings));
    }

    /// The function that the cluster calls before a planned transfer of a partition.
    #[must_use]
    pub fn transfer_hook(self: &Arc<Self>) -> BeforeTransfer {
        let lane = self.clone();
        Arc::new(move |partition, next| {
            let lane = lane.clone();
            Box::pin(async move { lane.transfer_state(partition, &next).await })
        })
    }

    /// Before a planned transfer of `partition`, sends `next` what only this home knows: when sessions were last seen.
    pub async fn transfer_state(&self, partition: PartitionId, next: &NodeName) {
        if let Some(parts) = self.parts.get() {
            parts.homes.transfer_last_seen(partition, next).await;
        }
    }
}

/// Each row has a tag, a type of request, and the part of the node that serves it. Never change a tag, or use one again.
macro_rules! peer_requests {
    (|$lane:ident, $parts:ident| $($tag:literal => $request:ty: $server:expr,)+) => {
        $(impl Tagged for $request {
            const TAG: u8 = $tag;
        })+

        /// Serves an encoded request, and encodes its reply.
        async fn serve($lane: &LaneServer, from: &NodeInstance, bytes: &[u8]) -> Option<Vec<u8>> {
            let $parts = $lane.parts.get()?;
            #[deny(unreachable_patterns)]
            match bytes.first()? {
                $($tag => Some(encode_reply(&decode_request::<$request>(bytes)?.serve($server, from).await?)),)+
                tag => {
                    tracing::warn!(tag, "received a peer message of an unknown kind");
                    None
                }
            }
        }

        /// Visits the types of all that nodes send each other.
        #[cfg(any(test, fuzzing))]
        pub(super) fn visit_types(visitor: &mut impl crate::wire::peer::TypeVisitor) {
            $(visitor.visit::<$request>(concat!("request ", $tag));
            visitor.visit::<<$request as PeerRequest>::Reply>(concat!("reply ", $tag));)+
            visitor.visit::<PeerMessage>("message");
            crate::requests::table::AnyHomeRequest::visit_types(visitor);
        }
    };
}

peer_requests! {
    |lane, parts|
    0 => ToHome: parts.homes.server(),
    1 => Opens: parts.homes.server(),
    2 => Announce: parts.homes.server(),
    3 => SubscribeMany: parts.homes.server(),
    5 => TransferLastSeen: parts.homes.server(),
    6 => ReadSection: &parts.homes,
    7 => RemoveFromRoom: &parts.node.rooms,
    8 => MailboxRequest: &parts.node.polls,
    9 => ExchangePauses: &parts.node,
    10 => RebalanceShare: &parts.node,
    11 => Report: &parts.reporter,
    12 => HistoryRequest: &parts.reporter,
    13 => ReadTop: &parts.reporter,
    14 => SettingsExchange: &*lane.settings.get()?.upgrade()?,
}

impl PresenceLane for LaneServer {
    fn on_request<'a>(&'a self, from: &'a Peer, request: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>> {
        let from = NodeInstance { node: from.name.clone(), generation: from.generation };
        Box::pin(async move { serve(self, &from, &request).await })
    }

    fn on_notification(&self, from: &Peer, message: Vec<u8>) {
        let Some(parts) = self.parts.get() else { return };
        match decode_message(&message) {
            Some(PeerMessage::ToHomes(messages)) => messages.into_iter().for_each(|it| parts.homes.handle_message(it)),
            Some(PeerMessage::UpdateBatch(batch)) if batch.leader_term.instance.node == from.name => {
                parts.home_sync.receive(batch)
            }
            Some(PeerMessage::TermStarted { partition, leader_term }) if leader_term.instance.node == from.name => {
                if let Some(home) = parts.homes.partition(partition) {
                    home.group().set_leader_hint(Some(from.name.clone()));
                }
                parts.home_sync.term_started(partition, leader_term);
            }
            Some(PeerMessage::LeaseLapsed(partition)) => parts.home_sync.lease_lapsed(partition, &from.name),
            Some(PeerMessage::WakePoll(ticket)) => parts.node.polls.wake(ticket),
            Some(PeerMessage::StormProgress) => parts.node.grace.record_progress(parts.node.clock.monotonic_ms()),
            Some(PeerMessage::LastSeen { partition, last_seen }) => {
                if let Some(home) = parts.homes.partition(partition) {
                    home.merge_last_seen(last_seen, false);
                }
            }
            Some(PeerMessage::SessionMoved { room, session }) => {
                let holder = NodeInstance { node: from.name.clone(), generation: from.generation };
                parts.node.rooms.release_moved_session(room, session, holder);
            }
            Some(PeerMessage::Failed { partition, request_id, code }) => {
                // The other node writes no more than 30 of these lines in ten seconds, and sends no more.
                let is_home = parts.homes.partition(partition).is_some_and(|home| home.leader_term().is_some());
                let (asked_by, partition) = (from.name.as_str(), partition.0);
                tracing::warn!(
                    request_id,
                    code,
                    partition,
                    asked_by,
                    is_home,
                    "a request forwarded by another node failed"
                );
            }
            Some(_) => {
                tracing::warn!(from = %from.name, "ignored a message that a peer sent on behalf of another node")
            }
            None => {}
        }
    }

    fn on_linked(&self, peer: &Peer) {
        if let Some(parts) = self.parts.get() {
            parts.home_sync.set_linked(&peer.name, true);
        }
    }

    fn on_unlinked(&self, peer: &Peer) {
        if let Some(parts) = self.parts.get() {
            parts.home_sync.set_linked(&peer.name, false);
        }
    }
}
