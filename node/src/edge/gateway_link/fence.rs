//! Keeps a replaced connection from writing to partitions that have missed the resume, and would still accept its epoch.
//!
//! A connection begins a write only within [`EPOCH_CONFIRMED_MS`] of reading its epoch from a majority, and checks again after each
//! [`EPOCH_WRITE_MS`]. A resume that lacks a partition waits for both before its `welcome`.

use crate::{
    base::limits::{EPOCH_CONFIRMED_MS, EPOCH_WRITE_MS, RETRY_AFTER_MS},
    requests::gateways::ReadLease,
    routing::{
        homes::Homes,
        majority::{in_each_partition, is_majority},
    },
};
use futures::{StreamExt as _, future::BoxFuture};
use rollcall_api::service::ServiceError;
use rollcall_presence::GatewayId;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::RwLock,
    time::{Instant, timeout},
};

const UNCONFIRMED: ServiceError = ServiceError::Unavailable {
    why: "this gateway connection was replaced, or most partition leaders are unreachable",
    after_ms: RETRY_AFTER_MS,
};

/// Whether a connection is the newest of its gateway.
pub(crate) struct Fence {
    homes: Arc<Homes>,
    gateway: GatewayId,
    epoch: u32,
    /// The last result, which holds for calls that began until that time.
    last: RwLock<Option<(Instant, bool)>>,
}

impl Fence {
    pub(super) fn new(homes: Arc<Homes>, gateway: GatewayId, epoch: u32) -> Self {
        Self { homes, gateway, epoch, last: RwLock::default() }
    }

    /// Runs a write for as long as the epoch is confirmed. Its partition may be unavailable, and return after a resume.
    pub(crate) async fn guard<T>(&self, mut write: BoxFuture<'_, T>) -> Result<T, ServiceError> {
        loop {
            self.confirm().await?;
            if let Ok(result) = timeout(Duration::from_millis(EPOCH_WRITE_MS), &mut write).await {
                return Ok(result);
            }
        }
    }

    /// Checks that a write may begin. Concurrent calls share one read.
    pub(crate) async fn confirm(&self) -> Result<(), ServiceError> {
        let began = Instant::now();
        let valid =
            |last: Option<(Instant, bool)>| last.filter(|(until, _)| began <= *until).map(|(_, is_newest)| is_newest);
        if valid(*self.last.read().await) == Some(true) {
            return Ok(());
        }
        let mut last = self.last.write().await;
        if valid(*last).is_none() {
            let until = Instant::now() + Duration::from_millis(EPOCH_CONFIRMED_MS);
            *last = Some(if self.is_newest().await { (until, true) } else { (Instant::now(), false) });
        }
        (valid(*last) == Some(true)).then_some(()).ok_or(UNCONFIRMED)
    }

    /// Whether a majority has the connection's epoch now.
    pub(crate) async fn is_newest(&self) -> bool {
        let homes = &*self.homes;
        let mut reads = in_each_partition(homes, |id| homes.request_partition(id, ReadLease { gateway: self.gateway }));
        let mut confirmed = 0;
        while !is_majority(homes, confirmed)
            && let Some(lease) = reads.next().await
        {
            confirmed += usize::from(matches!(lease, Ok(Some(lease)) if lease.epoch == self.epoch));
        }
        is_majority(homes, confirmed)
    }
}
