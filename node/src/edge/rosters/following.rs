//! The groups of one connection: the rosters that it follows, its user's memberships, and the watches that depend on them.

use super::{
    directory::HomeSilent,
    roster::{NoAccess, Roster},
};
use crate::{
    base::limits::{HOME_WAIT_MS, RETRY_AFTER_MS},
    edge::{connections::outbox::Outbox, node::Node},
    wire::request::CheckedUser,
};
use rollcall_api::{
    roster::RosterList,
    service::{Delivery, GroupScope, ServiceError},
};
use rollcall_presence::GroupId;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::timeout;

const NO_RESPONSE: ServiceError = ServiceError::Unavailable {
    why: "the group's members could not be read from every partition leader in time",
    after_ms: RETRY_AFTER_MS,
};

impl From<HomeSilent> for ServiceError {
    fn from(_: HomeSilent) -> Self {
        NO_RESPONSE
    }
}

/// Runs a request about groups, with a deadline.
async fn bounded<T>(request: impl Future<Output = Result<T, ServiceError>>) -> Result<T, ServiceError> {
    timeout(Duration::from_millis(HOME_WAIT_MS), request).await.unwrap_or(Err(NO_RESPONSE))
}

/// Reads the groups of a connection's user at its home.
async fn load_groups(node: &Node, outbox: &Arc<Outbox>) -> Result<Arc<[GroupId]>, ServiceError> {
    node.groups.wait(node.groups.load_viewer(outbox)).await?;
    Ok(outbox.own_member().ok_or(ServiceError::Internal)?.member.groups.clone())
}

/// Limits a connection to the groups of its new token.
pub(crate) async fn change_group_scope(node: &Node, outbox: &Arc<Outbox>, scope: GroupScope) {
    if outbox.own_member().is_some() {
        // The token may just have added a group. Until this node knows, a user who is in both the old and the new one would be hidden.
        let _corrected_later = bounded(load_groups(node, outbox)).await;
    }
    outbox.set_group_scope(scope);
}

/// Finds out which of the newly watched `users` a shared group makes visible, so that the snapshot shows them. If a home does not respond,
/// they follow later. This costs nothing if all of them permit the viewer anyway.
pub(crate) async fn load_group_watches(node: &Node, outbox: &Arc<Outbox>, users: &[CheckedUser]) {
    if !outbox.is_review_due() {
        return;
    }
    let loading = async {
        if !load_groups(node, outbox).await?.is_empty() {
            let tickets = node.groups.review(outbox, users.iter().map(|checked| &checked.user));
            outbox.request_review(); // the connection's rosters still need theirs
            node.groups.wait(tickets).await?;
        }
        Ok(())
    };
    if Box::pin(bounded(loading)).await.is_err() {
        // Without the viewer's groups, a denied user must not appear as certainly offline.
        outbox.await_own_member();
        outbox.abandon_own_member();
    }
}

/// The state of a connection that concerns groups.
#[derive(Default)]
pub(crate) struct ConnectionGroups {
    rosters: BTreeMap<GroupId, Arc<Roster>>,
}

impl ConnectionGroups {
    pub(crate) async fn follow(
        &mut self,
        node: &Node,
        outbox: &Arc<Outbox>,
        group: GroupId,
    ) -> Result<RosterList, ServiceError> {
        let (was_followed, max) = (self.rosters.contains_key(&group), node.limits.followed_groups);
        let following = async {
            if !outbox.viewer().service && !load_groups(node, outbox).await?.contains(&group) {
                return Err(ServiceError::NotAMember);
            }
            if !was_followed && self.rosters.len() >= max as usize {
                return Err(ServiceError::LimitExceeded { what: "followed groups", max: u64::from(max) });
            }
            let (roster, listed) = node.groups.follow(&group, outbox);
            self.rosters.insert(group.clone(), roster.clone());
            node.groups.wait(listed).await?;
            let id = outbox.group_id().ok_or(ServiceError::Internal)?;
            loop {
                match roster.list(id, node.clock.monotonic_ms()) {
                    Ok(list) => return Ok(list),
                    Err(NoAccess::NotAMember) => return Err(ServiceError::NotAMember),
                    Err(NoAccess::Unconfirmed { .. }) => load_groups(node, outbox).await?,
                };
            }
        };
        let list = bounded(following).await;
        if list.is_err() && !was_followed {
            self.unfollow(node, outbox, &group);
        }
        list
    }

    pub(crate) fn unfollow(&mut self, node: &Node, outbox: &Outbox, group: &GroupId) {
        if let (Some(_), Some(id)) = (self.rosters.remove(group), outbox.group_id()) {
            node.groups.unfollow(group, id);
        }
    }

    pub(crate) fn unfollow_all(&mut self, node: &Node, outbox: &Arc<Outbox>) {
        for group in self.rosters.keys().cloned().collect::<Vec<_>>() {
            self.unfollow(node, outbox, &group);
        }
    }

    /// The user's groups.
    pub(crate) async fn of_user(node: &Node, outbox: &Arc<Outbox>) -> Result<Arc<[GroupId]>, ServiceError> {
        bounded(load_groups(node, outbox)).await
    }

    /// Follows up on a change of the user's groups, or of the watches that depend on them.
    pub(crate) fn review(&self, node: &Node, outbox: &Arc<Outbox>) {
        node.groups.review(outbox, std::iter::empty());
        let Some(id) = outbox.group_id() else { return };
        self.rosters.values().for_each(|roster| roster.review(id));
    }

    /// What the connection has to be sent about a group.
    pub(crate) fn delivery(&mut self, node: &Node, outbox: &Outbox, group: &GroupId) -> Option<Delivery> {
        let delivery = self.rosters.get(group)?.delivery(outbox.group_id()?, node.clock.monotonic_ms())?;
        match &delivery {
            Delivery::Unfollowed(_) => self.unfollow(node, outbox, group),
            Delivery::RosterChanges(changes) => {
                node.registry.count_delivered(changes.joined.len() + changes.changed.len());
            }
            _ => {}
        }
        Some(delivery)
    }

    /// Cleans up after the connection.
    pub(crate) fn close(&mut self, node: &Node, outbox: &Outbox) {
        while let Some(group) = self.rosters.keys().next().cloned() {
            self.unfollow(node, outbox, &group);
        }
        node.groups.release(outbox);
    }
}
