//! Reads the leases of a gateway from a majority of the partitions, which includes one that has granted its latest epoch.

use super::homes::Homes;
use crate::{base::limits::LEASE_SEARCH_MS, requests::gateways::ReadLease, wire::error::HomeError};
use futures::{StreamExt as _, stream::FuturesUnordered};
use rollcall_presence::{GatewayId, PartitionId, gateway::Lease};
use std::time::Duration;
use tokio::time::timeout;

pub(crate) fn is_majority(homes: &Homes, partitions: usize) -> bool {
    2 * partitions > homes.partitions().len()
}

pub(crate) fn in_each_partition<F>(homes: &Homes, request: impl Fn(PartitionId) -> F) -> FuturesUnordered<F> {
    homes.partitions().iter().map(|home| request(home.id())).collect()
}

/// What `read` finds in a majority of the partitions, or else in all that respond soon. Fails unless a majority responds.
pub(crate) async fn search<T, F>(homes: &Homes, read: impl Fn(PartitionId) -> F) -> Result<Vec<T>, HomeError>
where
    F: Future<Output = Result<Option<T>, HomeError>>,
{
    let (mut reads, mut found, mut responses) = (in_each_partition(homes, read), Vec::new(), 0);
    while !is_majority(homes, responses) {
        if let Ok(response) = reads.next().await.ok_or(HomeError::NoHome)? {
            responses += 1;
            found.extend(response);
        }
    }
    let others = async {
        while !is_majority(homes, found.len())
            && let Some(response) = reads.next().await
        {
            found.extend(response.ok().flatten());
        }
    };
    let _ = timeout(Duration::from_millis(LEASE_SEARCH_MS), others).await;
    Ok(found)
}

/// The newest lease of a gateway.
pub(crate) async fn lease(homes: &Homes, gateway: GatewayId) -> Result<Option<Lease>, HomeError> {
    let read = |partition| homes.request_partition(partition, ReadLease { gateway });
    Ok(Lease::newest(&search(homes, read).await?).cloned())
}
