//! The requests with which a node keeps its subscriptions at the homes of another node. It can send them only for itself.

use super::to_home::HomeServer;
use crate::{
    home::subscriptions::{announcements, subscribe::serve_subscribes},
    wire::{
        announcement_step::{AnnouncementReply, AnnouncementStep},
        batch::{self, SubscribeBatch},
        error::NotLeader,
        peer::PeerRequest,
        subscription::{Answers, response_weight},
    },
};
use rollcall_presence::{NodeInstance, PartitionId, message_codec};

/// A step of an announcement: a node sends a home all its connections and subscriptions.
#[derive(Debug, Clone)]
pub struct Announce {
    pub partition: PartitionId,
    /// The node that announces.
    pub instance: NodeInstance,
    pub step: AnnouncementStep,
}
message_codec!(Announce { partition, instance, step });

impl PeerRequest for Announce {
    type Reply = Result<AnnouncementReply, NotLeader>;
    type Server = HomeServer;

    async fn serve(self, server: &HomeServer, from: &NodeInstance) -> Option<Self::Reply> {
        if self.instance != *from {
            return None;
        }
        let Some(home) = server.partition(self.partition) else { return Some(Err(NotLeader { leader: None })) };
        Some(announcements::handle(home, self.instance, self.step).await)
    }
}

/// For the homes of several partitions, a batch for each viewer.
#[derive(Debug)]
pub struct SubscribeMany {
    pub batches: Vec<SubscribeBatch>,
}
message_codec!(SubscribeMany { batches });

impl PeerRequest for SubscribeMany {
    /// The partitions of one batch after the other. `None` for one that the node cannot serve at once.
    type Reply = Vec<Option<Answers>>;
    type Server = HomeServer;

    async fn serve(self, server: &HomeServer, from: &NodeInstance) -> Option<Self::Reply> {
        if self.batches.iter().any(|batch| batch.instance != *from) {
            return None;
        }
        Some(serve_subscribes(&server.partitions, &self.batches).await)
    }

    fn is_within_limits(&self) -> bool {
        batch::fits(&self.batches)
    }

    fn subscribed_users(&self) -> usize {
        response_weight(self.batches.iter().flat_map(|batch| &batch.partitions).flat_map(|of| &of.questions))
    }
}
