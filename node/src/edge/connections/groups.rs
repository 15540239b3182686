//! The groups of one connection: its user's memberships, and the rosters that it follows.

use crate::{
    base::limits::{HOME_POLL_MS, HOME_WAIT_MS, RETRY_AFTER_MS},
    edge::{
        node::Node,
        outboxes::{outbox::Outbox, viewer_lists::NoAccess},
        rosters::roster::Roster,
    },
};
use rollcall_api::{
    roster::RosterList,
    service::{Delivery, GroupScope, ServiceError},
};
use rollcall_presence::GroupId;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

const NO_RESPONSE: ServiceError = ServiceError::Unavailable {
    why: "the group's members could not be read from every partition leader in time",
    after_ms: RETRY_AFTER_MS,
};

/// Runs a request about groups, with a deadline.
async fn bounded<T>(request: impl Future<Output = Result<T, ServiceError>>) -> Result<T, ServiceError> {
    timeout(Duration::from_millis(HOME_WAIT_MS), request).await.unwrap_or(Err(NO_RESPONSE))
}

/// Waits for the home of a connection's user, and returns the user's groups that the token may use.
async fn read_groups(node: &Node, outbox: &Arc<Outbox>) -> Arc<[GroupId]> {
    while node.sync.refresh_viewers(std::slice::from_ref(outbox)).await != Ok(true) {
        sleep(Duration::from_millis(HOME_POLL_MS)).await;
    }
    outbox.viewer_lists(|lists| lists.groups().into())
}

/// The same, with a deadline.
pub(super) async fn groups_of_user(node: &Node, outbox: &Arc<Outbox>) -> Result<Arc<[GroupId]>, ServiceError> {
    bounded(async { Ok(read_groups(node, outbox).await) }).await
}

/// Limits a connection to the groups of its new token.
pub(super) async fn change_group_scope(node: &Node, outbox: &Arc<Outbox>, scope: GroupScope) {
    if !outbox.has_group_scope(&scope) {
        // The token may just have added a group. Until this node knows, a user who is in both the old and the new one would be hidden.
        let _corrected_later = groups_of_user(node, outbox).await;
        outbox.set_group_scope(scope);
    }
}

/// The rosters that a connection follows. Each method takes the connection's number.
#[derive(Default)]
pub(crate) struct FollowedRosters(BTreeMap<GroupId, Arc<Roster>>);

impl FollowedRosters {
    pub(super) async fn follow(
        &mut self,
        node: &Node,
        (number, outbox): (u64, &Arc<Outbox>),
        group: GroupId,
    ) -> Result<RosterList, ServiceError> {
        let (was_followed, max) = (self.0.contains_key(&group), node.limits.followed_groups);
        let following = async {
            if !outbox.viewer().service && !read_groups(node, outbox).await.contains(&group) {
                return Err(ServiceError::NotAMember);
            }
            if !was_followed && self.0.len() >= max as usize {
                return Err(ServiceError::LimitExceeded { what: "followed groups", max: u64::from(max) });
            }
            let lease = node.registry.subjects().lease(node.homes.partition_of(&outbox.viewer().user));
            let roster = node.sync.directory.follow(&group, number, outbox, lease);
            self.0.insert(group.clone(), roster.clone());
            roster.until_listed().await;
            loop {
                match roster.list(number, node.clock.monotonic_ms()) {
                    Ok(list) => return Ok(list),
                    Err(NoAccess::NotAMember) => return Err(ServiceError::NotAMember),
                    Err(NoAccess::Unconfirmed { .. }) => lease.until_valid().await,
                }
            }
        };
        let list = bounded(following).await;
        if list.is_err() && !was_followed {
            self.unfollow(node, number, &group);
        }
        list
    }

    pub(super) fn unfollow(&mut self, node: &Node, number: u64, group: &GroupId) {
        if self.0.remove(group).is_some() {
            node.sync.directory.unfollow(group, number);
        }
    }

    pub(super) fn unfollow_all(&mut self, node: &Node, number: u64) {
        std::mem::take(&mut self.0).keys().for_each(|group| node.sync.directory.unfollow(group, number));
    }

    /// Follows up on a change of the user's groups, blocks or lease.
    pub(super) fn review(&self, number: u64) {
        self.0.values().for_each(|roster| roster.review(number));
    }

    /// What the connection has to be sent about a group.
    pub(super) fn delivery(&mut self, node: &Node, number: u64, group: &GroupId) -> Option<Delivery> {
        let delivery = self.0.get(group)?.delivery(number, node.clock.monotonic_ms())?;
        if matches!(delivery, Delivery::Unfollowed(_)) {
            self.unfollow(node, number, group);
        }
        Some(delivery)
    }
}
