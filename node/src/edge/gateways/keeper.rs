//! The task that keeps the lease of one partition up to date for a connection, however late that partition becomes available.
//!
//! Each lease has a connection of its own, so announcements, grace periods and replacement work as they do for a socket.

use super::grant::{Claim, open_lease};
use crate::{
    base::limits::{EPOCH_CONFIRMED_MS, HOME_POLL_MS, STREAMS_PER_PAGE},
    edge::{
        connections::connection::LiveConnection,
        gateway_link::link::GatewayLink,
        outboxes::outbox::{Outbox, OutboxItem},
    },
    requests::gateways::{ReadLease, ReadStreams},
    wire::error::HomeError,
};
use parking_lot::Mutex;
use rollcall_api::service::{Delivery, GoodbyeReason};
use rollcall_presence::{
    Intent, PartitionId, UserId,
    gateway::{Grant, Lease, LeaseCommand},
};
use std::{
    convert::Infallible,
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};

/// Makes the gateway resume.
pub(super) const RECONNECT: (GoodbyeReason, u64) = (GoodbyeReason::Isolated, 0);
/// The pause after a failed request, which has itself waited for a home.
const RETRY_AFTER: Duration = Duration::from_millis(HOME_POLL_MS);

pub(super) fn poll_goodbye(outbox: &Arc<Outbox>, cx: &mut Context<'_>) -> Poll<(GoodbyeReason, u64)> {
    match outbox.poll(cx, false) {
        // No one can revoke a lease. It has expired.
        Poll::Ready(OutboxItem::Delivery(Delivery::Goodbye { reason: GoodbyeReason::Revoked, .. })) => {
            Poll::Ready(RECONNECT)
        }
        Poll::Ready(OutboxItem::Delivery(Delivery::Goodbye { reason, after_ms })) => Poll::Ready((reason, after_ms)),
        _ => Poll::Pending,
    }
}

pub(super) struct Keeper {
    pub(super) link: Arc<GatewayLink>,
    pub(super) partition: PartitionId,
    pub(super) grant: Grant,
    /// The leases that the connection holds.
    pub(super) held: Arc<Mutex<Vec<LiveConnection>>>,
    /// Reports that the partition is available, the first time with the streams that it has kept.
    pub(super) available: mpsc::Sender<Vec<(i64, UserId)>>,
}

impl Keeper {
    /// Returns when the connection must end.
    pub(super) async fn run(self, mut claim: Claim) -> (GoodbyeReason, u64) {
        (&mut claim).await;
        let lease = match Pin::new(&mut claim).take_output() {
            Some(Ok(lease)) => Some(lease),
            _ => self.install().await,
        };
        let Some(lease) = lease else { return RECONNECT };
        let outbox = lease.outbox.clone();
        self.held.lock().push(lease);
        tokio::select! {
            biased;
            goodbye = poll_fn(|cx| poll_goodbye(&outbox, cx)) => goodbye,
            never = self.maintain() => match never {},
        }
    }

    /// Takes the lease after the claim has failed. `None` if a failed resume has left a higher epoch here.
    async fn install(&self) -> Option<LiveConnection> {
        let GatewayLink { node, gateway, epoch, fence, .. } = &*self.link;
        loop {
            if self.read().await.is_some_and(|lease| lease.epoch > *epoch) {
                // If that resume succeeds after all, the other leases report that this connection is replaced.
                sleep(Duration::from_millis(EPOCH_CONFIRMED_MS)).await;
                if fence.is_newest().await {
                    return None;
                }
            } else if fence.confirm().await.is_ok()
                && let Ok(lease) =
                    open_lease(node, *gateway, self.partition, |at| LeaseCommand::Install(at, self.grant.clone())).await
            {
                return Some(lease);
            }
            sleep(RETRY_AFTER).await;
        }
    }

    /// Reads the lease as soon as the partition responds.
    async fn read(&self) -> Option<Lease> {
        loop {
            match self.link.node.homes.request_partition(self.partition, ReadLease { gateway: self.link.gateway }).await
            {
                Ok(lease) => return lease,
                Err(HomeError::Busy) => {}
                Err(_) => self.link.partitions.update(self.partition, |state| state.is_available = false),
            }
            sleep(RETRY_AFTER).await;
        }
    }

    /// Records `synced`, and checks the partition whenever a request has failed.
    async fn maintain(&self) -> Infallible {
        let (GatewayLink { gateway, epoch, partitions, .. }, id) = (&*self.link, self.partition);
        let mut synced = partitions.synced.subscribe();
        partitions.update(id, |state| state.is_synced = self.grant.unsynced_since.is_none());
        let kept = self.kept_streams().await;
        let has_streams = !kept.is_empty();
        self.set_available(kept, has_streams).await;
        loop {
            let rejoin_by = partitions.get(id).rejoin_by.filter(|by| *by > Instant::now());
            if *synced.borrow_and_update() && rejoin_by.is_none() && !partitions.get(id).is_synced {
                let result =
                    self.link.write(&gateway.lease_holder(id.0), Intent::Lease(LeaseCommand::Synced(*epoch))).await;
                partitions.update(id, |state| state.is_synced = result.is_ok());
            } else {
                tokio::select! {
                    biased;
                    _ = synced.changed() => continue,
                    () = sleep_until(rejoin_by.unwrap_or_else(Instant::now)), if rejoin_by.is_some() => continue,
                    () = partitions.failure(id).notified() => {}
                }
            }
            sleep(RETRY_AFTER).await;
            self.read().await;
            if !partitions.get(id).is_available {
                self.set_available(Vec::new(), has_streams).await;
            }
        }
    }

    async fn set_available(&self, kept: Vec<(i64, UserId)>, has_streams: bool) {
        let Ok(report) = self.available.reserve().await else { return };
        let is_late = has_streams && *self.link.partitions.synced.borrow();
        let rejoin_by = is_late.then(|| Instant::now() + Duration::from_millis(self.link.node.presence.grace_ms));
        // Under one lock, so that whoever sees one of the two also sees the other.
        self.link.partitions.update(self.partition, |state| {
            (state.is_available, state.rejoin_by) = (true, rejoin_by);
            report.send(kept);
        });
    }

    /// The streams of earlier connections that have a session.
    async fn kept_streams(&self) -> Vec<(i64, UserId)> {
        let (mut streams, mut next) = (Vec::new(), (self.grant != Grant::FIRST).then_some(i64::MIN));
        while let Some(from) = next {
            match self
                .link
                .node
                .homes
                .request_partition(self.partition, ReadStreams { gateway: self.link.gateway, from })
                .await
            {
                Ok(page) => {
                    next = page.get(STREAMS_PER_PAGE - 1).map(|(last, _)| last + 1);
                    streams.extend(page);
                }
                Err(_) => sleep(RETRY_AFTER).await,
            }
        }
        streams
    }
}
