//! The reads of what others see of users: presences and profiles.

use super::request::{HomeRequest, StoreRead, in_task};
use crate::{
    base::limits::{BY_STATUS_SCAN_USERS, BY_STATUS_STEP_USERS, SUBJECTS_PER_REQUEST},
    home::{
        partition::HomePartition,
        reads::{blocked, public_presence},
    },
    wire::error::HomeError,
};
use rollcall_cluster::{ReadError, Subject};
use rollcall_presence::{GroupId, Profile, PublicPresence, Status, UserId, Viewer, message_codec};
use std::{collections::BTreeMap, sync::Arc};

/// The presences that the subjects allow the viewer to see.
#[derive(Debug, Clone)]
pub struct ReadPresences {
    pub viewer: Viewer,
    /// The viewer's groups, sorted. With them, a shared group must permit the view, in place of the contacts.
    pub groups: Option<Vec<GroupId>>,
    /// The subjects, all of this partition.
    pub subjects: Vec<UserId>,
}
message_codec!(ReadPresences { viewer, groups, subjects });

impl StoreRead for ReadPresences {
    /// One for each subject, and whether they are stale. A user that the viewer may not see looks like one that was never seen.
    type Reply = (Vec<PublicPresence>, bool);
    const MAY_BE_STALE: bool = true;

    fn read(&self, home: &HomePartition, stale: bool) -> Result<Self::Reply, HomeError> {
        let Self { viewer, groups, subjects } = self;
        let permit =
            |subject: &Subject<'_>| Ok(home.reads.allows_by(viewer, groups.as_deref(), subject)?.then_some(()));
        // Each user is read only once. Otherwise a query that repeats a user would multiply any difference in time.
        let mut records = BTreeMap::new();
        home.group().read(|view| {
            for user in subjects {
                if !records.contains_key(user) {
                    let viewed = view.as_viewer(&viewer.user, user, permit)?;
                    records.insert(user, viewed.permitted.and(viewed.record));
                }
            }
            Ok::<_, ReadError>(())
        })??;
        Ok((subjects.iter().map(|user| public_presence(user, records[user].as_deref())).collect(), stale))
    }

    fn needs_visibility(&self) -> bool {
        self.groups.is_none() && !self.viewer.service
    }

    fn is_unconfirmed((_, stale): &Self::Reply) -> bool {
        *stale
    }
}

/// The user's profile, if the user allows the viewer.
#[derive(Debug, Clone)]
pub struct ReadProfile {
    pub viewer: Viewer,
    /// As in [`ReadPresences`].
    pub groups: Option<Vec<GroupId>>,
    pub user: UserId,
}
message_codec!(ReadProfile { viewer, groups, user });

impl StoreRead for ReadProfile {
    /// `None` if there is none, or if the viewer may not see it.
    type Reply = Option<Profile>;

    fn read(&self, home: &HomePartition, _: bool) -> Result<Option<Profile>, HomeError> {
        let Self { viewer, groups, user } = self;
        let read = |subject: &Subject<'_>| {
            home.reads.allows_by(viewer, groups.as_deref(), subject)?.then(|| subject.profile()).transpose()
        };
        Ok(home.group().read(|view| view.as_viewer(&viewer.user, user, read))??.permitted.flatten())
    }

    fn needs_visibility(&self) -> bool {
        self.groups.is_none() && !self.viewer.service
    }
}

/// The partition's users that are shown with one of these statuses, in byte order. It looks at a limited number of users.
#[derive(Debug, Clone)]
pub struct ListByStatus {
    /// Offline users are never listed.
    pub statuses: Vec<Status>,
    /// Only users after this one.
    pub after: Option<UserId>,
    /// The most users to return.
    pub limit: u32,
}
message_codec!(ListByStatus { statuses, after, limit });

#[derive(Debug)]
pub struct FoundUsers {
    pub presences: Vec<PublicPresence>,
    /// The last user that the home looked at; `None` if there are no others.
    pub last: Option<UserId>,
}
message_codec!(FoundUsers { presences, last });

impl HomeRequest for ListByStatus {
    type Reply = FoundUsers;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<FoundUsers, HomeError> {
        in_task(self.scan(home.clone())).await
    }
}

impl ListByStatus {
    async fn scan(self, home: Arc<HomePartition>) -> Result<FoundUsers, HomeError> {
        home.confirm_lease().await?; // a replica that is behind could leave someone out
        let Self { statuses, mut after, limit } = self;
        let limit = (limit as usize).min(SUBJECTS_PER_REQUEST);
        let mut presences = Vec::new();
        for _ in 0..BY_STATUS_SCAN_USERS / BY_STATUS_STEP_USERS {
            after = home.group().read(|view| {
                // Every user with a session is among them.
                let users = view.live_users(after.as_ref(), BY_STATUS_STEP_USERS)?;
                for user in &users {
                    let presence = view.record(user)?.map(|record| PublicPresence::of(user, &record));
                    presences.extend(presence.filter(|presence| statuses.contains(&presence.status)));
                    if presences.len() >= limit {
                        return Ok(Some(user.clone()));
                    }
                }
                Ok::<_, ReadError>(users.into_iter().next_back())
            })??;
            if after.is_none() || presences.len() >= limit {
                break;
            }
            tokio::task::yield_now().await;
        }
        Ok(FoundUsers { presences, last: after })
    }
}

/// The viewer's half of the visibility decision for a read.
#[derive(Debug, Clone)]
pub struct CheckViewer {
    pub viewer: UserId,
    pub subjects: Vec<UserId>,
}
message_codec!(CheckViewer { viewer, subjects });

impl StoreRead for CheckViewer {
    /// Whether the viewer blocks each subject, the viewer's groups in byte order, and whether these are stale.
    type Reply = (Vec<bool>, Vec<GroupId>, bool);
    const MAY_BE_STALE: bool = true;

    fn read(&self, home: &HomePartition, stale: bool) -> Result<Self::Reply, HomeError> {
        let Self { viewer, subjects } = self;
        home.group().read(|view| Ok((blocked(view, viewer, subjects)?, view.groups(viewer)?.to_vec(), stale)))?
    }
}
