//! The groups of one connection: the rosters that it follows, its user's memberships, and the watches that depend on them.

use super::{
    directory::{GroupDirectory, HomeSilent},
    roster::{NoAccess, Roster},
};
use crate::{
    base::limits::{HOME_WAIT_MS, RETRY_AFTER_MS},
    edge::outboxes::outbox::Outbox,
    time::clock::Clock,
    wire::update::CheckedUser,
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

/// What the connections of this node share to follow groups.
pub(crate) struct Rosters {
    pub(crate) directory: GroupDirectory,
    pub(crate) clock: Arc<dyn Clock>,
    /// The most groups that one connection follows.
    pub(crate) followed_max: u32,
}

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
async fn load_groups(rosters: &Rosters, outbox: &Arc<Outbox>) -> Result<Arc<[GroupId]>, ServiceError> {
    rosters.directory.wait(rosters.directory.load_viewer(outbox)).await?;
    Ok(outbox.own_member().ok_or(ServiceError::Internal)?.member.groups.clone())
}

/// Limits a connection to the groups of its new token.
pub(crate) async fn change_group_scope(rosters: &Rosters, outbox: &Arc<Outbox>, scope: GroupScope) {
    if outbox.own_member().is_some() {
        // The token may just have added a group. Until this node knows, a user who is in both the old and the new one would be hidden.
        let _corrected_later = bounded(load_groups(rosters, outbox)).await;
    }
    outbox.set_group_scope(scope);
}

/// Finds out which of the newly watched `users` a shared group makes visible, so that the snapshot shows them. If a home does not respond,
/// they follow later. This costs nothing if all of them permit the viewer anyway.
pub(crate) async fn load_group_watches(rosters: &Rosters, outbox: &Arc<Outbox>, users: &[CheckedUser]) {
    if !outbox.is_review_due() {
        return;
    }
    let loading = async {
        if !load_groups(rosters, outbox).await?.is_empty() {
            let tickets = rosters.directory.review(outbox, users.iter().map(|checked| &checked.user));
            outbox.request_review(); // the connection's rosters still need theirs
            rosters.directory.wait(tickets).await?;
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
    followed: BTreeMap<GroupId, Arc<Roster>>,
}

impl ConnectionGroups {
    pub(crate) async fn follow(
        &mut self,
        rosters: &Rosters,
        outbox: &Arc<Outbox>,
        group: GroupId,
    ) -> Result<RosterList, ServiceError> {
        let (was_followed, max) = (self.followed.contains_key(&group), rosters.followed_max);
        let following = async {
            if !outbox.viewer().service && !load_groups(rosters, outbox).await?.contains(&group) {
                return Err(ServiceError::NotAMember);
            }
            if !was_followed && self.followed.len() >= max as usize {
                return Err(ServiceError::LimitExceeded { what: "followed groups", max: u64::from(max) });
            }
            let (roster, listed) = rosters.directory.follow(&group, outbox);
            self.followed.insert(group.clone(), roster.clone());
            rosters.directory.wait(listed).await?;
            let id = outbox.group_id().ok_or(ServiceError::Internal)?;
            loop {
                match roster.list(id, rosters.clock.monotonic_ms()) {
                    Ok(list) => return Ok(list),
                    Err(NoAccess::NotAMember) => return Err(ServiceError::NotAMember),
                    Err(NoAccess::Unconfirmed { .. }) => load_groups(rosters, outbox).await?,
                };
            }
        };
        let list = bounded(following).await;
        if list.is_err() && !was_followed {
            self.unfollow(rosters, outbox, &group);
        }
        list
    }

    pub(crate) fn unfollow(&mut self, rosters: &Rosters, outbox: &Outbox, group: &GroupId) {
        if let (Some(_), Some(id)) = (self.followed.remove(group), outbox.group_id()) {
            rosters.directory.unfollow(group, id);
        }
    }

    pub(crate) fn unfollow_all(&mut self, rosters: &Rosters, outbox: &Arc<Outbox>) {
        for group in self.followed.keys().cloned().collect::<Vec<_>>() {
            self.unfollow(rosters, outbox, &group);
        }
    }

    /// The user's groups.
    pub(crate) async fn of_user(rosters: &Rosters, outbox: &Arc<Outbox>) -> Result<Arc<[GroupId]>, ServiceError> {
        bounded(load_groups(rosters, outbox)).await
    }

    /// Follows up on a change of the user's groups, or of the watches that depend on them.
    pub(crate) fn review(&self, rosters: &Rosters, outbox: &Arc<Outbox>) {
        rosters.directory.review(outbox, std::iter::empty());
        let Some(id) = outbox.group_id() else { return };
        self.followed.values().for_each(|roster| roster.review(id));
    }

    /// What the connection has to be sent about a group.
    pub(crate) fn delivery(&mut self, rosters: &Rosters, outbox: &Outbox, group: &GroupId) -> Option<Delivery> {
        let delivery = self.followed.get(group)?.delivery(outbox.group_id()?, rosters.clock.monotonic_ms())?;
        if matches!(delivery, Delivery::Unfollowed(_)) {
            self.unfollow(rosters, outbox, group);
        }
        Some(delivery)
    }

    /// Cleans up after the connection.
    pub(crate) fn close(&mut self, rosters: &Rosters, outbox: &Outbox) {
        while let Some(group) = self.followed.keys().next().cloned() {
            self.unfollow(rosters, outbox, &group);
        }
        rosters.directory.release(outbox);
    }
}
