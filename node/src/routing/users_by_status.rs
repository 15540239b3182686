//! Lists users by status over all partitions, one partition after the other.
//!
//! Users keep their places in that order, so a user that keeps the status while the pages are read is on exactly one of them.

use super::homes::Homes;
use crate::{
    bounds::{BY_STATUS_PARTITIONS_AT_ONCE, BY_STATUS_ROUNDS, RETRY_AFTER_MS},
    messages::request::{HomeReply, HomeRequest},
};
use futures::future::try_join_all;
use rollcall_api::service::{Page, ServiceError, StatusQuery, UserPosition};
use rollcall_presence::{PROTOCOL_WITH_USERS_BY_STATUS, PartitionId, PublicPresence, Status, UserId};

/// The response of a home.
struct FoundUsers {
    presences: Vec<PublicPresence>,
    /// The last user that the home looked at; `None` if there are no others.
    last: Option<UserId>,
}

impl Homes {
    /// One page of the users that are shown with one of the wanted statuses. It may be short, or empty, before the end.
    ///
    /// # Errors
    /// `Unavailable` if a home does not respond, and while a node runs a version that cannot list users.
    pub async fn users_by_status(
        &self,
        wanted: StatusQuery,
    ) -> Result<Page<PublicPresence, UserPosition>, ServiceError> {
        if self.peers().rules() < PROTOCOL_WITH_USERS_BY_STATUS {
            let why = "a node runs an older version that cannot list users by status; upgrade all nodes";
            return Err(ServiceError::Unavailable { why, after_ms: RETRY_AFTER_MS });
        }
        let StatusQuery { statuses, limit, after } = wanted;
        let mut place = after.unwrap_or(UserPosition { partition: PartitionId(0), after: None });
        let mut items = Vec::new();
        // One partition may fill the page. If it does not, the others are probably as empty: query more of them concurrently.
        let mut at_once = 1;
        for _ in 0..BY_STATUS_ROUNDS {
            let room = limit - items.len();
            let end = self.partitions().len().min(usize::from(place.partition.0) + at_once);
            for FoundUsers { mut presences, mut last } in self.found(&place, end, &statuses, room).await? {
                let room = limit - items.len();
                if presences.len() > room {
                    presences.truncate(room);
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
            at_once = if place.after.is_some() { 1 } else { (at_once * 2).min(BY_STATUS_PARTITIONS_AT_ONCE) };
        }
        Ok(Page { items, next: Some(place) })
    }

    /// Queries the partitions from `place` up to `end`, which is not included.
    async fn found(
        &self,
        place: &UserPosition,
        end: usize,
        statuses: &[Status],
        room: usize,
    ) -> Result<Vec<FoundUsers>, ServiceError> {
        let from = usize::from(place.partition.0);
        let asked = self.partitions().get(from..end).unwrap_or_default().iter().map(|home| async move {
            let after = place.after.clone().filter(|_| home.id() == place.partition);
            let limit = u32::try_from(room).unwrap_or(u32::MAX);
            let request = HomeRequest::UsersByStatus { statuses: statuses.to_vec(), after, limit };
            match self.ask_home(home, request).await? {
                HomeReply::UsersByStatus { presences, last } => Ok(FoundUsers { presences, last }),
                _ => Err(ServiceError::Internal),
            }
        });
        try_join_all(asked).await
    }
}
