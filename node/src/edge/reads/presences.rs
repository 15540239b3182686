//! Reads presences and profiles for a viewer, from the viewer's home and the subjects' homes.
//!
//! Users that stay hidden after that are read once more if the viewer is in a group. Unknown, blocked and unrelated users all take both
//! steps, so that the response time does not tell them apart.

use crate::{
    base::limits::{HOME_POLL_MS, HOME_WAIT_MS, PROFILE_READ_CONCURRENCY, SUBJECTS_PER_REQUEST},
    edge::{
        node::{Node, admission::Admission},
        outboxes::group_lease::Times,
    },
    requests::{
        groups::ReadGroups,
        presences::{CheckViewer, ReadPresences, ReadProfile},
        table::RoutedRequest,
    },
    routing::homes::Homes,
    time::clock::Clock,
    wire::error::HomeError,
};
use futures::future::{try_join, try_join_all};
use rollcall_api::service::{Caller, GroupScope, ServiceError, VisiblePresence};
use rollcall_presence::{GroupId, PartitionId, Profile, PublicPresence, UserId, Viewer, visibility::viewer_allows};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// A viewer, with the sorted groups that its own home has reported.
struct GroupViewer {
    viewer: Viewer,
    groups: Vec<GroupId>,
}

struct CheckedUser {
    user: UserId,
    /// Whether the viewer blocks it.
    blocked: bool,
}

/// The viewer's half of the visibility decision.
struct CheckedSubjects {
    subjects: Vec<CheckedUser>,
    /// The viewer's groups; none for a service.
    groups: Vec<GroupId>,
    /// Whether the viewer's home could not confirm its lease.
    stale: bool,
}

/// Hides a presence if the viewer blocks its user. It stays as stale as it was.
fn mask(viewer: &Viewer, blocked: bool, seen: &mut VisiblePresence) {
    if !viewer_allows(&seen.presence.user, viewer, blocked) {
        seen.presence = PublicPresence::never_seen(seen.presence.user.clone());
    }
}

/// Reads users for a viewer.
pub(crate) struct Reads<'a> {
    caller: &'a Caller,
    clock: &'a dyn Clock,
    homes: &'a Homes,
    admission: &'a Admission,
}

impl<'a> Reads<'a> {
    pub(crate) fn of(node: &'a Node, caller: &'a Caller) -> Self {
        Self { caller, clock: &*node.clock, homes: &node.homes, admission: &node.admission }
    }

    /// Sends a request to the home of `user`, unless this node is still starting.
    pub(crate) async fn request<R: RoutedRequest>(&self, user: &UserId, request: R) -> Result<R::Reply, ServiceError> {
        self.admission.admit_request()?;
        Ok(self.homes.request_as(self.caller, user, request).await?)
    }

    /// Like [`request`](Self::request), but waits for the home where a replica would respond.
    pub(crate) async fn request_fresh<R: RoutedRequest>(
        &self,
        user: &UserId,
        request: R,
        is_stale: fn(&R::Reply) -> bool,
    ) -> Result<R::Reply, ServiceError> {
        let deadline = Instant::now() + Duration::from_millis(HOME_WAIT_MS);
        while Instant::now() < deadline {
            let reply = self.request(user, request.clone()).await?;
            if !is_stale(&reply) {
                return Ok(reply);
            }
            sleep(Duration::from_millis(HOME_POLL_MS)).await;
        }
        Err(HomeError::NoHome.into())
    }

    /// Checks with the viewer's home which of the subjects the viewer blocks.
    async fn check_blocks(&self, viewer: &Viewer, subjects: Vec<UserId>) -> Result<CheckedSubjects, ServiceError> {
        let (blocked, groups, stale) = if viewer.service {
            (vec![false; subjects.len()], Vec::new(), false)
        } else {
            let request = CheckViewer { viewer: viewer.user.clone(), subjects: subjects.clone() };
            self.homes.request_as(self.caller, &viewer.user, request).await?
        };
        if blocked.len() != subjects.len() {
            return Err(ServiceError::Internal);
        }
        let subjects = subjects.into_iter().zip(blocked).map(|(user, blocked)| CheckedUser { user, blocked }).collect();
        Ok(CheckedSubjects { subjects, groups, stale })
    }

    /// Whether the viewer still has the groups that it was read with. That needs no request if its home `confirmed` them a moment ago.
    async fn has_groups(&self, of: &GroupViewer, confirmed: Option<Times>) -> Result<bool, ServiceError> {
        if confirmed.is_some_and(|at| at.lease_left_ms(self.clock) > 0) {
            return Ok(true);
        }
        let user = &of.viewer.user;
        let current = self.request(user, ReadGroups { user: user.clone(), after: None, limit: u32::MAX }).await?;
        Ok(of.groups.iter().all(|group| current.iter().any(|(other, _)| other == group)))
    }

    pub(crate) async fn read_profiles(
        &self,
        viewer: &Viewer,
        scope: &GroupScope,
        users: &[UserId],
    ) -> Result<Vec<Profile>, ServiceError> {
        let began = Times::now(self.clock);
        // Each user is read only once. Otherwise a query that repeats a user would multiply any difference in time.
        let distinct: BTreeSet<UserId> = users.iter().cloned().collect();
        let mut checked = self.check_blocks(viewer, distinct.into_iter().collect()).await?;
        checked.groups.retain(|group| scope.includes(group));
        if checked.stale {
            return Err(HomeError::NoHome.into());
        }
        let (member, mut profiles) = (GroupViewer { viewer: viewer.clone(), groups: checked.groups }, BTreeMap::new());
        for batch in checked.subjects.chunks(PROFILE_READ_CONCURRENCY) {
            let read = try_join_all(batch.iter().map(|subject| self.read_profile(&member, subject))).await?;
            profiles.extend(batch.iter().map(|subject| &subject.user).zip(read));
        }
        if !member.groups.is_empty() && !Box::pin(self.has_groups(&member, Some(began))).await? {
            return Err(HomeError::NoHome.into());
        }
        Ok(users.iter().map(|user| profiles[user].clone()).collect())
    }

    async fn read_profile(
        &self,
        of: &GroupViewer,
        CheckedUser { user, blocked }: &CheckedUser,
    ) -> Result<Profile, ServiceError> {
        let is_allowed = viewer_allows(user, &of.viewer, *blocked);
        let mut profile = self
            .request(user, ReadProfile { viewer: of.viewer.clone(), groups: None, user: user.clone() })
            .await?
            .filter(|_| is_allowed);
        if profile.is_none() && !of.groups.is_empty() {
            let request =
                ReadProfile { viewer: of.viewer.clone(), groups: Some(of.groups.clone()), user: user.clone() };
            profile = self.request(user, request).await?.filter(|_| is_allowed);
        }
        Ok(profile.unwrap_or_else(Profile::empty))
    }

    pub(crate) async fn read_presences(
        &self,
        viewer: &Viewer,
        scope: &GroupScope,
        users: &[UserId],
    ) -> Result<Vec<VisiblePresence>, ServiceError> {
        #[cfg(feature = "injected-bugs")]
        if let Some(early) = self.early_return(viewer, users).await? {
            return Ok(early);
        }
        let reading = self.subjects(users, |subjects| ReadPresences { viewer: viewer.clone(), groups: None, subjects });
        if viewer.service {
            // No block binds a service.
            return reading.await;
        }
        let began = Times::now(self.clock);
        let (mut checked, mut all) = try_join(self.check_blocks(viewer, users.to_vec()), reading).await?;
        checked.groups.retain(|group| scope.includes(group));
        for (seen, subject) in all.iter_mut().zip(&checked.subjects) {
            seen.stale |= checked.stale;
            mask(viewer, subject.blocked, seen);
        }
        if checked.groups.is_empty() || all.iter().all(|seen| seen.presence.version > 0) {
            return Ok(all);
        }
        let hidden: Vec<_> =
            all.iter_mut().zip(checked.subjects).filter(|(seen, _)| seen.presence.version == 0).collect();
        let users: Vec<UserId> = hidden.iter().map(|(_, subject)| subject.user.clone()).collect();
        let member = GroupViewer { viewer: viewer.clone(), groups: checked.groups };
        let by_group =
            |subjects| ReadPresences { viewer: viewer.clone(), groups: Some(member.groups.clone()), subjects };
        let shared = Box::pin(self.subjects(&users, by_group)).await?;
        // A replica may have missed that the viewer left. If its home cannot confirm otherwise, the users stay hidden.
        let is_confirmed = Box::pin(self.has_groups(&member, (!checked.stale).then_some(began))).await == Ok(true);
        for ((seen, subject), shared) in hidden.into_iter().zip(shared) {
            seen.stale |= shared.stale || !is_confirmed;
            if is_confirmed {
                seen.presence = shared.presence;
                mask(viewer, subject.blocked, seen);
            }
        }
        Ok(all)
    }

    /// The presences that the subjects' homes return, in the order of `users`.
    async fn subjects(
        &self,
        users: &[UserId],
        request: impl Fn(Vec<UserId>) -> ReadPresences + Sync,
    ) -> Result<Vec<VisiblePresence>, ServiceError> {
        if let [user] = users {
            // Most reads are of one user, and need no table.
            return self.subjects_of_one_home(user, request(vec![user.clone()])).await;
        }
        let mut by_partition: BTreeMap<PartitionId, Vec<usize>> = BTreeMap::new();
        for (index, user) in users.iter().enumerate() {
            by_partition.entry(self.homes.partition_of(user)).or_default().push(index);
        }
        let mut requests = Vec::new();
        for of in by_partition.values().flat_map(|of| of.chunks(SUBJECTS_PER_REQUEST)) {
            let request = request(of.iter().map(|index| users[*index].clone()).collect());
            requests.push(async move {
                Ok::<_, ServiceError>((of, self.subjects_of_one_home(&users[of[0]], request).await?))
            });
        }
        let mut all: Vec<Option<VisiblePresence>> = vec![None; users.len()];
        for (of, seen) in try_join_all(requests).await? {
            for (index, seen) in of.iter().zip(seen) {
                all[*index] = Some(seen);
            }
        }
        all.into_iter().collect::<Option<Vec<VisiblePresence>>>().ok_or(ServiceError::Internal)
    }

    async fn subjects_of_one_home(
        &self,
        first: &UserId,
        request: ReadPresences,
    ) -> Result<Vec<VisiblePresence>, ServiceError> {
        let (presences, stale) = self.request(first, request).await?;
        Ok(presences.into_iter().map(|presence| VisiblePresence { presence, stale }).collect())
    }

    /// The injected bug that the response time measurement must catch: subjects that the viewer blocks are not requested at all, so
    /// the response comes early.
    #[cfg(feature = "injected-bugs")]
    async fn early_return(
        &self,
        viewer: &Viewer,
        users: &[UserId],
    ) -> Result<Option<Vec<VisiblePresence>>, ServiceError> {
        let checked = self.check_blocks(viewer, users.to_vec()).await?;
        let all = checked.subjects.iter().all(|subject| subject.blocked);
        let unseen = |user: &UserId| VisiblePresence {
            presence: PublicPresence::never_seen(user.clone()),
            stale: checked.stale,
        };
        Ok(all.then(|| users.iter().map(unseen).collect()))
    }
}
