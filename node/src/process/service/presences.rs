//! What viewers and services see of other users.

use super::NodeService;
use crate::edge::reads::{activity, change_feed::ChangeFeed, presences::Reads, visibility};
use futures::stream::BoxStream;
use rollcall_api::{
    change_feed::{FeedStart, FeedUpdate},
    service::{
        Caller, Explanation, GroupScope, Page, ServiceFuture, StatusQuery, UserActivity, UserPosition, ViewService,
        VisiblePresence,
    },
};
use rollcall_presence::{Profile, PublicPresence, UserId, Viewer};

impl ViewService for NodeService {
    fn activity<'a>(&'a self, users: &'a [UserId]) -> ServiceFuture<'a, Vec<UserActivity>> {
        Box::pin(async move { activity::read(&self.node, users).await })
    }

    fn explain<'a>(
        &'a self,
        user: &'a UserId,
        viewer: &'a UserId,
        scope: &'a GroupScope,
    ) -> ServiceFuture<'a, Explanation> {
        Box::pin(async move { visibility::explain(&self.node, user, viewer, scope).await })
    }

    fn profiles<'a>(
        &'a self,
        caller: &'a Caller,
        viewer: &'a Viewer,
        scope: &'a GroupScope,
        users: &'a [UserId],
    ) -> ServiceFuture<'a, Vec<Profile>> {
        Box::pin(async move { Reads::of(&self.node, caller).read_profiles(viewer, scope, users).await })
    }

    fn presences<'a>(
        &'a self,
        caller: &'a Caller,
        viewer: &'a Viewer,
        scope: &'a GroupScope,
        users: &'a [UserId],
    ) -> ServiceFuture<'a, Vec<VisiblePresence>> {
        Box::pin(async move { Reads::of(&self.node, caller).read_presences(viewer, scope, users).await })
    }

    fn users_by_status(&self, wanted: StatusQuery) -> ServiceFuture<'_, Page<PublicPresence, UserPosition>> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            self.node.homes.users_by_status(wanted).await
        })
    }

    fn change_feed(&self, from: FeedStart) -> ServiceFuture<'_, BoxStream<'static, FeedUpdate>> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            self.node.admit_growth(true)?;
            let feed = ChangeFeed { clock: self.node.clock.clone(), homes: self.node.homes.clone() };
            feed.follow(from, self.view.cluster_hash()).await
        })
    }
}
