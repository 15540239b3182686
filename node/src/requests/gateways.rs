//! The reads of a gateway's lease and streams in one partition.

use super::request::{HomeRequest, StoreRead};
use crate::{home::partition::HomePartition, wire::error::HomeError};
use rollcall_presence::{GatewayId, UserId, gateway::Lease, message_codec};
use std::sync::Arc;

#[derive(Debug, Clone)]
pub struct ReadLease {
    pub gateway: GatewayId,
}
message_codec!(ReadLease { gateway });

impl StoreRead for ReadLease {
    type Reply = Option<Lease>;

    fn read(&self, home: &HomePartition, _: bool) -> Result<Option<Lease>, HomeError> {
        Ok(home.group().read(|view| view.lease(self.gateway))??)
    }
}

/// A page of a gateway's open streams.
#[derive(Debug, Clone)]
pub struct ReadStreams {
    pub gateway: GatewayId,
    /// Only streams from this number on.
    pub from: i64,
}
message_codec!(ReadStreams { gateway, from });

impl HomeRequest for ReadStreams {
    /// In the order of their numbers.
    type Reply = Vec<(i64, UserId)>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Self::Reply, HomeError> {
        home.confirm_lease().await?;
        home.mailbox
            .ask(move |state, _| state.sessions.streams(self.gateway, self.from))
            .await?
            .ok_or(HomeError::NoHome)
    }
}
