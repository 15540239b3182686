//! Handles what other nodes send on the presence lane. It exists before the node does, and responds once the node has started.

use crate::{
    cluster_settings::ClusterSettings,
    home_sync::HomeSync,
    messages::peer::{self, PeerMessage, PeerQuestion, PeerReply},
    node::Node,
    peers::PeerNodes,
    report,
    routing::homes::Homes,
};
use futures::future::BoxFuture;
use rollcall_cluster::{BeforeTransfer, Peer, PresenceLane};
use rollcall_presence::{NodeName, PartitionId};
use std::{
    sync::{Arc, OnceLock, Weak},
    time::{Duration, Instant},
};

/// The parts of the node that handle peer requests.
pub struct LaneParts {
    /// The homes of this node, and the way to the others.
    pub homes: Arc<Homes>,
    /// Keeps homes informed about this node's connections and watches.
    pub home_sync: Arc<HomeSync>,
    /// The node, for its reports.
    pub node: Arc<Node>,
    /// When the node was started.
    pub started: Instant,
}

/// The presence lane of this node.
#[derive(Default)]
pub struct LaneServer(OnceLock<LaneParts>, OnceLock<Weak<ClusterSettings>>);

impl LaneServer {
    /// Starts to serve requests.
    pub fn begin(&self, served: LaneParts) {
        let _ = self.0.set(served);
    }

    /// Starts to serve exchanges of settings.
    pub(crate) fn begin_settings(&self, settings: &Arc<ClusterSettings>) {
        let _ = self.1.set(Arc::downgrade(settings));
    }

    /// The function that the cluster calls before a planned transfer of a partition.
    #[must_use]
    pub fn handing_over(self: &Arc<Self>) -> BeforeTransfer {
        let lane = self.clone();
        Arc::new(move |partition, next| {
            let lane = lane.clone();
            Box::pin(async move { lane.hand_over(partition, &next).await })
        })
    }

    /// Before a planned transfer of `partition`, sends `next` what only this home knows: when sessions were last seen.
    pub async fn hand_over(&self, partition: PartitionId, next: &NodeName) {
        let Some(LaneParts { homes, .. }) = self.0.get() else { return };
        let Some(home) = homes.partition(partition) else { return };
        let peers: &Arc<PeerNodes> = homes.peers();
        for heard in home.last_heard(true) {
            let handed = PeerQuestion::HandOver { partition, heard };
            let deadline = Duration::from_millis(crate::bounds::HAND_OVER_MS);
            if peers.ask(next, &handed, deadline).await.is_err() {
                tracing::warn!(%partition, %next, "failed to transfer session timers to the next leader; their TTLs restart there");
                return;
            }
        }
    }
}

impl PresenceLane for LaneServer {
    fn on_request<'a>(&'a self, from: &'a Peer, question: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>> {
        Box::pin(async move {
            let served = self.0.get()?;
            let question = peer::open_question(&question)?;
            let of = match &question {
                PeerQuestion::Announce { instance, .. } | PeerQuestion::Compare { instance, .. } => Some(instance),
                _ => None,
            };
            if of.is_some_and(|instance| instance.node != from.name || instance.generation != from.generation) {
                return None; // a node can only announce for itself
            }
            let reply = match question {
                PeerQuestion::Report => PeerReply::Report(report::of(&served.node, served.started).await),
                PeerQuestion::Recent => PeerReply::Recent(served.node.recent.all()),
                PeerQuestion::Warnings => PeerReply::Warnings(report::warnings(&served.node)),
                PeerQuestion::Settings(exchange) => {
                    PeerReply::Settings(self.1.get()?.upgrade()?.respond(exchange).await)
                }
                PeerQuestion::RemoveFromRoom { room, user } => {
                    served.node.remove_from_room(&room, &user).await;
                    PeerReply::Done
                }
                PeerQuestion::RefreshRoomDevices(user) => {
                    served.node.refresh_devices(&user).await;
                    PeerReply::Done
                }
                question => served.homes.answer(question).await,
            };
            Some(peer::seal_reply(&reply))
        })
    }

    fn on_notification(&self, from: &Peer, message: Vec<u8>) {
        let Some(served) = self.0.get() else { return };
        match peer::open_message(&message) {
            Some(PeerMessage::Request { partition, request }) => served.homes.handle_message(partition, request),
            Some(PeerMessage::UpdateBatch(batch)) if batch.tenure.instance.node == from.name => {
                served.home_sync.receive(batch)
            }
            Some(PeerMessage::TakenUp { partition, tenure }) if tenure.instance.node == from.name => {
                if let Some(home) = served.homes.partition(partition) {
                    home.group().heard_hint(Some(from.name.clone()));
                }
                served.home_sync.taken_up(partition, tenure);
            }
            Some(PeerMessage::Heard { partition, heard }) => {
                if let Some(home) = served.homes.partition(partition) {
                    home.was_heard(heard, false);
                }
            }
            Some(PeerMessage::SessionMoved { room, session }) => served.node.release_moved_session(&room, &session),
            Some(PeerMessage::Failed { partition, request_id, code }) => {
                // The other node writes no more than 30 of these lines in ten seconds, and sends no more.
                let is_home = served.homes.partition(partition).is_some_and(|home| home.tenure().is_some());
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
        if let Some(served) = self.0.get() {
            served.home_sync.linked(&peer.name, true);
        }
    }

    fn on_unlinked(&self, peer: &Peer) {
        if let Some(served) = self.0.get() {
            served.home_sync.linked(&peer.name, false);
        }
    }
}
