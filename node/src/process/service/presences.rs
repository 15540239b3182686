//! What viewers and services see of other users.

use super::NodeService;
use crate::edge::reads::{activity, change_feed::ChangeFeed, presences::Reads, visibility};
use async_trait::async_trait;
use futures::stream::BoxStream;
use rollcall_api::{
    change_feed::{FeedStart, FeedUpdate},
    service::{
        Caller, Explanation, GroupScope, Page, ServiceError, StatusQuery, UserActivity, UserPosition, ViewService,
        VisiblePresence,
    },
};
use rollcall_presence::{Profile, PublicPresence, UserId, Viewer};

#[async_trait]
impl ViewService for NodeService {
    async fn activity(&self, users: &[UserId]) -> Result<Vec<UserActivity>, ServiceError> {
        activity::read(&self.node, users).await
    }

    async fn explain(&self, user: &UserId, viewer: &UserId, scope: &GroupScope) -> Result<Explanation, ServiceError> {
        visibility::explain(&self.node, user, viewer, scope).await
    }

    async fn profiles(
        &self,
        caller: &Caller,
        viewer: &Viewer,
        scope: &GroupScope,
        users: &[UserId],
    ) -> Result<Vec<Profile>, ServiceError> {
        Reads::of(&self.node, caller).read_profiles(viewer, scope, users).await
    }

    async fn presences(
        &self,
        caller: &Caller,
        viewer: &Viewer,
        scope: &GroupScope,
        users: &[UserId],
    ) -> Result<Vec<VisiblePresence>, ServiceError> {
        Reads::of(&self.node, caller).read_presences(viewer, scope, users).await
    }

    async fn users_by_status(&self, wanted: StatusQuery) -> Result<Page<PublicPresence, UserPosition>, ServiceError> {
        self.node.admission.admit_request()?;
        self.node.homes.users_by_status(wanted).await
    }

    async fn change_feed(&self, from: FeedStart) -> Result<BoxStream<'static, FeedUpdate>, ServiceError> {
        self.node.admission.admit_request()?;
        self.node.admit_growth(true)?;
        let feed = ChangeFeed { clock: self.node.clock.clone(), homes: self.node.homes.clone() };
        feed.follow(from, self.view.cluster_hash()).await
    }
}
