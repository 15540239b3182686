//! Lists users by status over all partitions, one partition after the other.
//!
//! Users keep their places in that order, so a user that keeps the status while the pages are read is on exactly one of them.

use super::homes::Homes;
use crate::{
    base::limits::{BY_STATUS_CONCURRENCY, BY_STATUS_ITERATIONS_MAX},
    requests::presences::{FoundUsers, ListByStatus},
};
use futures::future::try_join_all;
use rollcall_api::service::{Page, ServiceError, StatusQuery, UserPosition};
use rollcall_presence::{PartitionId, PublicPresence, Status};

impl Homes {
    /// One page of the users that are shown with one of the wanted statuses. It may be short, or empty, before the end.
    ///
    /// # Errors
    /// `Unavailable` if a home does not respond.
    pub async fn users_by_status(
        &self,
        wanted: StatusQuery,
    ) -> Result<Page<PublicPresence, UserPosition>, ServiceError> {
        let StatusQuery { statuses, limit, after } = wanted;
        let mut place = after.unwrap_or(UserPosition { partition: PartitionId(0), after: None });
        let mut items = Vec::new();
        // One partition may fill the page. If it does not, the others are probably as empty: query more of them concurrently.
        let mut concurrency = 1;
        for _ in 0..BY_STATUS_ITERATIONS_MAX {
            let remaining = limit - items.len();
            let end = self.partitions().len().min(usize::from(place.partition.0) + concurrency);
            for FoundUsers { mut presences, mut last } in
                self.scan_partitions(&place, end, &statuses, remaining).await?
            {
                let remaining = limit - items.len();
                if presences.len() > remaining {
                    presences.truncate(remaining);
                    last = presences.last().map(|presence| presence.user.clone());
                }
                items.extend(presences);
                place = match last {
                    Some(user) => UserPosition { after: Some(user), ..place },
                    None => UserPosition { partition: PartitionId(place.partition.0 + 1), after: None },
                };
                if place.after.is_some() || items.len() >= limit {
                    break; // what later partitions have found is not next in the order
                }
            }
            if usize::from(place.partition.0) >= self.partitions().len() {
                return Ok(Page { items, next: None });
            }
            if items.len() >= limit {
                break;
            }
            // A partition that is not finished has many users: what others find beside it would be thrown away.
            concurrency = if place.after.is_some() { 1 } else { (concurrency * 2).min(BY_STATUS_CONCURRENCY) };
        }
        Ok(Page { items, next: Some(place) })
    }

    /// Queries the partitions from `place` up to `end`, which is not included.
    async fn scan_partitions(
        &self,
        place: &UserPosition,
        end: usize,
        statuses: &[Status],
        remaining: usize,
    ) -> Result<Vec<FoundUsers>, ServiceError> {
        let from = usize::from(place.partition.0);
        let requests = self.partitions().get(from..end).unwrap_or_default().iter().map(|home| async move {
            let after = place.after.clone().filter(|_| home.id() == place.partition);
            let limit = u32::try_from(remaining).unwrap_or(u32::MAX);
            Ok(self.request_partition(home.id(), ListByStatus { statuses: statuses.to_vec(), after, limit }).await?)
        });
        try_join_all(requests).await
    }
}
