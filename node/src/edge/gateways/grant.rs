//! Gets a connection its epoch from a majority of the partitions. Each accepts one claim per epoch, so no two connections get the same.

use crate::{
    base::limits::{EPOCH_CLAIM_JITTER_MS, EPOCH_CLAIMS_MAX},
    edge::{
        connections::{connection::LiveConnection, opening::ConnectionGuard},
        gateway_link::link::REPLACED,
        node::Node,
    },
    requests::{
        connections::Open,
        gateways::{ReadLease, ReadStreams},
        sessions::ReadSessions,
    },
    routing::{
        homes::Homes,
        majority::{self, is_majority},
    },
    wire::error::HomeError,
};
use futures::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, MaybeDone, maybe_done, try_join},
    stream::FuturesUnordered,
};
use rollcall_api::{admission::gate::Priority, service::ServiceError};
use rollcall_cluster::spawn_boxed;
use rollcall_presence::{
    ConnectionRef, GatewayId, Intent, PartitionId, UnixMs, Viewer,
    gateway::{Grant, Lease, LeaseCommand},
};
use std::{pin::Pin, sync::Arc, time::Duration};
use tokio::time::sleep;

/// A request for the lease of one partition.
type Attempt = BoxFuture<'static, Result<LiveConnection, ServiceError>>;
/// The same with its result, once it has one.
pub(super) type Claim = MaybeDone<Attempt>;

/// An epoch that belongs to this connection.
pub(super) struct Granted {
    pub(super) grant: Grant,
    /// One for each partition. A minority may have failed, or still be running.
    pub(super) claims: Vec<Claim>,
}

/// Runs in a task of its own, so that a lease for which no one waits anymore is reported as lost.
pub(super) fn open_lease(
    node: &Arc<Node>,
    gateway: GatewayId,
    partition: PartitionId,
    command: impl FnOnce(ConnectionRef) -> LeaseCommand,
) -> Attempt {
    let admitted = ConnectionGuard::new(node, Viewer { user: gateway.lease_holder(partition.0), service: true }, false);
    let prepared = admitted.map(|admitted| (Intent::Lease(command(admitted.at.clone())), admitted));
    let opening = spawn_boxed(async move {
        let (intent, admitted) = prepared?;
        let request = Open { intent: Some(intent), ..admitted.request() };
        Ok(admitted.open(request, Priority::Resume, None).await?.0)
    });
    opening.map(|result| result.unwrap_or(Err(ServiceError::Internal))).boxed()
}

pub(super) async fn create(node: &Arc<Node>, gateway: GatewayId) -> Result<Granted, ServiceError> {
    claim(node, gateway, Grant::FIRST).await
}

/// Fails with `UnknownSession` if there is nothing to resume.
pub(super) async fn resume(node: &Arc<Node>, gateway: GatewayId) -> Result<Granted, ServiceError> {
    let homes = &*node.homes;
    let mut lost_epoch = None;
    for _ in 0..EPOCH_CLAIMS_MAX {
        let mut found = majority::search(homes, |partition| read(homes, gateway, partition)).await?;
        let newest = Lease::newest(found.iter().map(|(lease, _)| lease)).ok_or(ServiceError::UnknownSession)?.clone();
        if !is_majority(homes, found.len()) && !has_streams(homes, gateway).await? {
            return Err(ServiceError::UnknownSession);
        }
        found.retain(|(lease, _)| lease.epoch == newest.epoch);
        // A winner installs its lease everywhere. Claims that have split the partitions name several nodes.
        let of_one_node = found.iter().filter(|(lease, _)| lease.held_by.instance == newest.held_by.instance).count();
        if lost_epoch.is_some_and(|lost| lost <= newest.epoch)
            && is_majority(homes, of_one_node)
            && (newest.held_by.instance != *node.registry.instance() || is_held_here(node, &found))
        {
            break;
        }
        // The median, because a home that has just taken over knows the time only roughly.
        found.sort_unstable_by_key(|(_, last_seen)| *last_seen);
        let grant = newest.resume(found[found.len() / 2].1, node.clock.unix_ms());
        lost_epoch = Some(grant.epoch);
        match claim(node, gateway, grant).await {
            Err(error) if error == REPLACED => {
                sleep(Duration::from_millis(rand::random_range(0..EPOCH_CLAIM_JITTER_MS))).await
            }
            result => return result,
        }
    }
    Err(REPLACED)
}

/// Whether a connection of this node still holds one of the leases. Claims that have lost hold none.
fn is_held_here(node: &Node, leases: &[(Lease, UnixMs)]) -> bool {
    leases.iter().any(|(lease, _)| {
        lease.held_by.instance == *node.registry.instance() && node.registry.outbox(lease.held_by.number).is_some()
    })
}

/// The lease of a partition, and the gateway's last sign of life.
async fn read(homes: &Homes, gateway: GatewayId, partition: PartitionId) -> Result<Option<(Lease, UnixMs)>, HomeError> {
    let sessions = homes.request_partition(partition, ReadSessions { user: gateway.lease_holder(partition.0) });
    let (lease, sessions) = try_join(homes.request_partition(partition, ReadLease { gateway }), sessions).await?;
    Ok(lease.zip(sessions.first().map(|listed| listed.last_seen)))
}

/// Whether any lease still keeps a session alive.
async fn has_streams(homes: &Homes, gateway: GatewayId) -> Result<bool, HomeError> {
    let read = |partition| async move {
        if homes.request_partition(partition, ReadLease { gateway }).await?.is_none() {
            return Ok(None);
        }
        Ok(homes.request_partition(partition, ReadStreams { gateway, from: i64::MIN }).await?.pop())
    };
    Ok(!majority::search(homes, read).await?.is_empty())
}

/// Fails with [`REPLACED`] if another claim was in the way.
async fn claim(node: &Arc<Node>, gateway: GatewayId, grant: Grant) -> Result<Granted, ServiceError> {
    let attempt = |id| maybe_done(open_lease(node, gateway, id, |at| LeaseCommand::Claim(at, grant.clone())));
    let mut claims = Vec::from_iter(node.homes.partitions().iter().map(|home| attempt(home.id())));
    let mut results = FuturesUnordered::from_iter(claims.iter_mut().map(error_of));
    let (mut accepted, mut failure) = (0, ServiceError::Internal);
    while !is_majority(&node.homes, accepted) {
        if !is_majority(&node.homes, accepted + results.len()) {
            return Err(failure);
        }
        match results.next().await.flatten() {
            None => accepted += 1,
            Some(error) if failure != REPLACED => failure = error,
            Some(_) => {}
        }
    }
    drop(results);
    Ok(Granted { grant, claims })
}

async fn error_of(claim: &mut Claim) -> Option<ServiceError> {
    (&mut *claim).await;
    Pin::new(claim).output_mut()?.as_ref().err().cloned()
}
