//! Passes on what only a home knows: when sessions were last seen. Its replicas get the times regularly, and its successor before a planned
//! transfer.

use super::{homes::Homes, to_home::HomeServer};
use crate::{
    base::limits::TRANSFER_TIMEOUT_MS,
    home::partition::HomePartition,
    wire::{
        message::{PeerMessage, SessionSeen},
        peer::PeerRequest,
    },
};
use rollcall_presence::{NodeInstance, NodeName, PartitionId, message_codec};
use std::time::Duration;

/// Gives the next home of a partition the times that only the current one knows.
#[derive(Debug)]
pub(crate) struct TransferLastSeen {
    partition: PartitionId,
    last_seen: Vec<SessionSeen>,
}
message_codec!(TransferLastSeen { partition, last_seen });

impl PeerRequest for TransferLastSeen {
    type Reply = ();
    type Server = HomeServer;

    async fn serve(self, server: &HomeServer, _: &NodeInstance) -> Option<()> {
        if let Some(home) = server.partition(self.partition) {
            home.merge_last_seen(self.last_seen, true);
        }
        Some(())
    }
}

impl Homes {
    /// Sends `next` all times of `partition`, which it is about to lead.
    pub(crate) async fn transfer_last_seen(&self, partition: PartitionId, next: &NodeName) {
        let Some(home) = self.partition(partition) else { return };
        for last_seen in home.last_seen(true).await {
            let transfer = TransferLastSeen { partition, last_seen };
            if self.peers().request(next, &transfer, Duration::from_millis(TRANSFER_TIMEOUT_MS)).await.is_err() {
                tracing::warn!(%partition, %next, "failed to transfer session timers to the next leader; their TTLs restart there");
                return;
            }
        }
    }

    /// Tells the replicas of the partitions that this node leads until when those were alive, even if no session was seen.
    pub async fn replicate_last_seen(&self) {
        for home in self.partitions().iter().filter(|home| home.leader_term().is_some()) {
            home.guard_async("replicating last-seen times", self.replicate_last_seen_of(home)).await;
            tokio::task::yield_now().await;
        }
    }

    async fn replicate_last_seen_of(&self, home: &HomePartition) {
        let (peers, partition) = (self.peers(), home.id());
        let placement = peers.placement();
        let replicas: Vec<_> = placement.replicas_of(partition).filter(|node| **node != peers.this().node).collect();
        if replicas.is_empty() {
            return;
        }
        for last_seen in home.last_seen(false).await {
            for node in &replicas {
                peers.send(node, &PeerMessage::LastSeen { partition, last_seen: last_seen.clone() });
            }
        }
    }
}
