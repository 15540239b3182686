//! The envelopes that carry requests to the homes and replicas on another node, and their handlers there.

use super::peers::{PeerError, PeerNodes};
use crate::{
    base::limits::{HOME_ATTEMPT_MS, OPENS_PER_REQUEST},
    home::partition::HomePartition,
    requests::table::AnyHomeRequest,
    wire::{
        error::{HomeError, NotLeader},
        peer::PeerRequest,
        subscription::response_weight,
    },
};
use futures::future::join_all;
use rollcall_cluster::Role;
use rollcall_presence::{NodeInstance, NodeName, PartitionId, message_codec, restrictions::UserToken};
use std::{sync::Arc, time::Duration};

/// The encoded reply of a home. Only the sender of the request decodes it.
pub type EncodedReply = Result<Vec<u8>, HomeError>;

/// The partitions of this node, as other nodes reach them.
pub struct HomeServer {
    pub(super) partitions: Vec<Arc<HomePartition>>,
    pub(super) peers: Arc<PeerNodes>,
}

impl HomeServer {
    pub(super) fn partition(&self, id: PartitionId) -> Option<&Arc<HomePartition>> {
        self.partitions.get(usize::from(id.0))
    }

    /// The partition, if this node leads it.
    pub(super) fn led(&self, partition: PartitionId) -> Result<&Arc<HomePartition>, NotLeader> {
        let home = self.partition(partition).ok_or(NotLeader { leader: None })?;
        match home.role() {
            Role::Leader { .. } => Ok(home),
            Role::Follower { leader } => Err(NotLeader { leader }),
        }
    }
}

/// A request, and the token that the home must check first.
#[derive(Debug)]
pub struct HomeCall {
    pub token: Option<UserToken>,
    pub request: AnyHomeRequest,
}
message_codec!(HomeCall { token, request });

impl HomeCall {
    async fn serve(self, home: &Arc<HomePartition>) -> EncodedReply {
        self.request.serve(home, self.token.as_ref()).await
    }
}

/// Who is to serve a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// The receiver, if it is the home.
    Home,
    /// The receiver's replica, which marks its reply as stale.
    Replica,
    /// This home, which the sender cannot reach. The receiver passes the request on, once.
    Relay(NodeName),
}
message_codec!(enum Target {
    0 => Home,
    1 => Replica,
    2 => Relay(home),
});

/// One request for a partition.
#[derive(Debug)]
pub struct ToHome {
    pub partition: PartitionId,
    pub target: Target,
    pub call: HomeCall,
}
message_codec!(ToHome { partition, target, call });

impl PeerRequest for ToHome {
    type Reply = Result<EncodedReply, NotLeader>;
    type Server = HomeServer;

    async fn serve(self, server: &HomeServer, _: &NodeInstance) -> Option<Self::Reply> {
        let Self { partition, target, call } = self;
        Some(match target {
            Target::Replica => {
                let replica = server.partition(partition).ok_or(HomeError::NoHome);
                Ok(replica.and_then(|replica| call.request.serve_stale(replica, call.token.as_ref())))
            }
            Target::Relay(home) if home != server.peers.this().node => {
                let request = Self { partition, target: Target::Home, call };
                match server.peers.request(&home, &request, Duration::from_millis(HOME_ATTEMPT_MS)).await {
                    Ok(reply) => reply,
                    Err(PeerError::NoResponse) => Ok(Err(HomeError::OutcomeUnknown)),
                    Err(PeerError::Unreachable | PeerError::Busy) => Err(NotLeader { leader: None }),
                }
            }
            Target::Home | Target::Relay(_) => match server.led(partition) {
                Ok(home) => Ok(call.serve(home).await),
                Err(not_leader) => Err(not_leader),
            },
        })
    }

    fn subscribed_users(&self) -> usize {
        if let AnyHomeRequest::Subscribe(request) = &self.call.request {
            response_weight(&request.questions)
        } else {
            0
        }
    }
}

/// The opens of several connections, for the home of one partition.
#[derive(Debug)]
pub struct Opens {
    pub partition: PartitionId,
    pub calls: Vec<HomeCall>,
}
message_codec!(Opens { partition, calls });

impl PeerRequest for Opens {
    /// In request order.
    type Reply = Result<Vec<EncodedReply>, NotLeader>;
    type Server = HomeServer;

    async fn serve(self, server: &HomeServer, _: &NodeInstance) -> Option<Self::Reply> {
        Some(match server.led(self.partition) {
            Ok(home) => Ok(join_all(self.calls.into_iter().map(|call| call.serve(home))).await),
            Err(not_leader) => Err(not_leader),
        })
    }

    fn is_within_limits(&self) -> bool {
        self.calls.len() <= OPENS_PER_REQUEST
    }
}
