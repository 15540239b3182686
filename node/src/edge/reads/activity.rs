//! Reads from their homes whether users are at a device.

use super::presences::Reads;
use crate::{edge::node::Node, requests::sessions::ReadActivity, wire::activity::ActivityReport};
use futures::future::try_join_all;
use rollcall_api::service::{Caller, ServiceError, UserActivity};
use rollcall_presence::{PartitionId, UserId};
use std::collections::BTreeMap;

/// The activity of `users`, in the given order.
pub(crate) async fn read(node: &Node, users: &[UserId]) -> Result<Vec<UserActivity>, ServiceError> {
    let (reads, mut by_partition) = (Reads::of(node, &Caller::EXEMPT), BTreeMap::<PartitionId, Vec<UserId>>::new());
    for user in users {
        by_partition.entry(node.homes.partition_of(user)).or_default().push(user.clone());
    }
    let reports =
        try_join_all(by_partition.values().map(|of| reads.request(&of[0], ReadActivity { users: of.clone() }))).await?;
    let reports: BTreeMap<_, _> = by_partition.values().zip(reports).flat_map(|(of, all)| of.iter().zip(all)).collect();
    let activity = |user: &UserId| {
        let ActivityReport { is_connected, devices, dnd, stale } =
            reports.get(user).ok_or(ServiceError::Internal)?.clone();
        Ok(UserActivity { is_connected, devices, dnd, stale })
    };
    users.iter().map(activity).collect()
}
