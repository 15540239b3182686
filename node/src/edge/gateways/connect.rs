//! Connects a gateway: creates or resumes its lease in every partition.
//!
//! Each lease has a connection of its own, so announcements, grace periods and replacement work as they do for a socket. Partition 0 goes
//! first and decides the epoch. Of two concurrent resumes, the same one therefore wins everywhere.

use super::{link::GatewayLink, table};
use crate::{
    base::{
        limits::{HOME_POLL_MS, STREAMS_PER_PAGE},
        token,
    },
    edge::{
        connections::{connection::LiveConnection, gate::Priority, opening::ConnectionGuard, outbox::OutboxItem},
        node::Node,
    },
    wire::{
        call,
        request::{HomeError, Open},
        stats::GatewayReport,
    },
};
use async_trait::async_trait;
use futures::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, join_all, try_join_all},
    stream::FuturesUnordered,
};
use rollcall_api::service::{
    ConnectedGateway, Connection, Delivery, Disconnect, GatewayLease, GatewayRequest, GoodbyeReason, ServiceError,
};
use rollcall_presence::{ConnectionRef, GatewayId, Intent, PartitionId, UnixMs, UserId, Viewer, gateway::LeaseCommand};
use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

/// Only the same subject with the same resume token arrives at the same id.
fn gateway_id(subject: &UserId, resume: &str) -> GatewayId {
    GatewayId(token::hash(&format!("{subject} {resume}")).iter().fold(0, |id, byte| id << 8 | u64::from(*byte)))
}

pub(crate) async fn connect(node: &Arc<Node>, request: GatewayRequest) -> Result<ConnectedGateway, ServiceError> {
    node.admission.admit_connection()?;
    if let Some(resume) = &request.resume {
        match attach(node, &request, resume.clone(), true).await {
            // A lease has expired. The others follow, because a lease is never created twice.
            Err(ServiceError::UnknownSession) => {}
            result => return result,
        }
    }
    attach(node, &request, token::generate().map_err(|_| ServiceError::Internal)?.resume, false).await
}

async fn attach(
    node: &Arc<Node>,
    request: &GatewayRequest,
    resume: String,
    resumed: bool,
) -> Result<ConnectedGateway, ServiceError> {
    node.admit_growth(resumed)?;
    let gateway = gateway_id(&request.subject, &resume);
    let command = |epoch| move |at| if resumed { LeaseCommand::Attach(at, epoch) } else { LeaseCommand::Create(at) };
    let first = open_lease(node, gateway, 0, command(None)).await?;
    let epoch = first.session.as_ref().ok_or(ServiceError::Internal)?.attachment;
    let others =
        node.homes.partitions().iter().skip(1).map(|home| open_lease(node, gateway, home.id().0, command(Some(epoch))));
    let connections: Vec<LiveConnection> =
        [Ok(first)].into_iter().chain(join_all(others).await).collect::<Result<_, _>>()?;
    let (kept, unsynced_since) = if resumed {
        (
            open_streams(node, gateway).await?,
            table::lease(&node.homes, gateway).await?.and_then(|lease| lease.unsynced_since),
        )
    } else {
        (Vec::new(), None)
    };
    let since = node.clock.unix_ms();
    node.gateways.insert((gateway, epoch), GatewayReport { name: request.name.clone(), streams: 0, since });
    let link = Arc::new(GatewayLink { node: node.clone(), gateway, epoch, members: Default::default() });
    Ok(ConnectedGateway {
        gateway,
        resumed,
        resume,
        kept,
        node: node.registry.instance().node.clone(),
        unsynced_for: unsynced_since.map(|at| Duration::from_millis(since.saturating_sub(at))),
        streams: link.clone(),
        lease: Box::new(Leases { link, goodbyes: connections.iter().map(goodbye).collect(), connections }),
    })
}

async fn open_lease(
    node: &Arc<Node>,
    gateway: GatewayId,
    partition: u16,
    command: impl FnOnce(ConnectionRef) -> LeaseCommand,
) -> Result<LiveConnection, ServiceError> {
    let admitted =
        ConnectionGuard::new(node, Viewer { user: gateway.lease_holder(partition), service: true }, partition == 0)?;
    let request = Open { intent: Some(Intent::Lease(command(admitted.at.clone()))), ..admitted.request() };
    Ok(admitted.open(request, Priority::Resume, None).await?.0)
}

/// The streams of a gateway that have a session.
async fn open_streams(node: &Node, gateway: GatewayId) -> Result<Vec<(i64, UserId)>, HomeError> {
    let pages = node.homes.partitions().iter().map(|home| streams_in(node, gateway, home.id()));
    Ok(try_join_all(pages).await?.into_iter().flatten().collect())
}

async fn streams_in(node: &Node, gateway: GatewayId, partition: PartitionId) -> Result<Vec<(i64, UserId)>, HomeError> {
    let (mut streams, mut next) = (Vec::new(), Some(i64::MIN));
    while let Some(from) = next {
        let page = node.homes.request_partition(partition, call::streams(gateway, from)).await?;
        next = page.get(STREAMS_PER_PAGE - 1).map(|(last, _)| last + 1);
        streams.extend(page);
    }
    Ok(streams)
}

fn goodbye(lease: &LiveConnection) -> BoxFuture<'static, (GoodbyeReason, u64)> {
    let outbox = lease.outbox.clone();
    poll_fn(move |cx| match outbox.poll(cx, false) {
        // No one can revoke a lease. It has expired, and the gateway must reconnect.
        Poll::Ready(OutboxItem::Delivery(Delivery::Goodbye { reason: GoodbyeReason::Revoked, .. })) => {
            Poll::Ready((GoodbyeReason::Isolated, 0))
        }
        Poll::Ready(OutboxItem::Delivery(Delivery::Goodbye { reason, after_ms })) => Poll::Ready((reason, after_ms)),
        _ => Poll::Pending,
    })
    .boxed()
}

/// The leases of a connected gateway.
struct Leases {
    link: Arc<GatewayLink>,
    connections: Vec<LiveConnection>,
    goodbyes: FuturesUnordered<BoxFuture<'static, (GoodbyeReason, u64)>>,
}

#[async_trait]
impl GatewayLease for Leases {
    fn poll_goodbye(&mut self, cx: &mut Context<'_>) -> Poll<(GoodbyeReason, u64)> {
        self.goodbyes.poll_next_unpin(cx).map(|goodbye| goodbye.unwrap_or((GoodbyeReason::Isolated, 0)))
    }

    fn record_contact(&mut self, at: UnixMs) {
        self.connections.iter_mut().for_each(|lease| lease.record_contact(at));
    }

    async fn close(mut self: Box<Self>, ending: Disconnect) {
        let (connections, link) = (std::mem::take(&mut self.connections), self.link.clone());
        drop(self);
        join_all(connections.into_iter().map(|lease| Box::new(lease).close(ending))).await;
        if ending == Disconnect::Closed && table::lease(&link.node.homes, link.gateway).await == Ok(None) {
            for home in link.node.homes.partitions() {
                while streams_in(&link.node, link.gateway, home.id()).await.is_ok_and(|left| !left.is_empty()) {
                    tokio::time::sleep(Duration::from_millis(HOME_POLL_MS)).await;
                }
            }
        }
    }
}

impl Drop for Leases {
    fn drop(&mut self) {
        self.link.node.gateways.remove(&(self.link.gateway, self.link.epoch));
    }
}
