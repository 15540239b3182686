//! One node: its connections, the partitions that it is home of, and the way to the homes on other nodes.
//!
//! Here a connection starts and stops watching users. That needs two decisions: the viewer's home says whether the viewer blocks the
//! subject, and the subject's home says whether the viewer may see it.

use crate::{
    clock::Clock,
    home_sync::delivery::AllNodes,
    limits::{GRANT_RENEWALS_MAX, RETRY_AFTER_MS, SUBJECTS_PER_REQUEST},
    messages::{
        call::{self, AtRevision, Call},
        request::{CheckedUser, Grant, HomeError, HomeRequest},
    },
    recent_stats::RecentPoints,
    routing::homes::Homes,
    subscriptions::{
        admission::Admission,
        connect_queue::ConnectQueue,
        latest::KnownDecisions,
        outbox::Outbox,
        registry::ConnectionRegistry,
        slot::{Decision, WatchReason},
        subject::Subject,
    },
};
use futures::future::try_join_all;
use rollcall_api::{service::ServiceError, warnings::Warnings};
use rollcall_presence::{PartitionId, Rejection, UserId, Viewer};
use std::{collections::BTreeMap, sync::Arc};

/// The viewer's half of the visibility decision: the users that the viewer blocks.
pub struct CheckedSubjects {
    /// The subjects, and which of them the viewer blocks.
    pub subjects: Vec<CheckedUser>,
    /// The revision of the viewer's partition at which this was read.
    pub revision: u64,
    /// Whether the viewer's home could not confirm its lease.
    pub stale: bool,
}

/// The parts of a node that requests and connections use.
pub struct Node {
    /// The source of time.
    pub clock: Arc<dyn Clock>,
    /// The operator's settings for presence.
    pub presence: rollcall_config::Presence,
    /// The operator's limits.
    pub limits: rollcall_config::Limits,
    /// Finds the home of each user.
    pub homes: Arc<Homes>,
    /// The connections of this node.
    pub registry: Arc<ConnectionRegistry>,
    /// The nodes that this node's homes send updates to.
    pub nodes: Arc<AllNodes>,
    /// Decides whether this node accepts new connections.
    pub admission: Admission,
    /// Limits how many connections are opened at once.
    pub connect_queue: ConnectQueue,
    /// Recent statistics.
    pub recent: RecentPoints,
    /// The conditions that this node reports to operators.
    pub warnings: Warnings,
}

/// Subjects of one partition, whose home decides on their visibility.
struct Subscription<'a> {
    of: &'a [CheckedUser],
    /// The subjects as they are when the request is sent. One that is dropped and watched again before the response comes has sent its own
    /// request, and this response is too old for it.
    held: Vec<Option<Arc<Subject>>>,
}

impl Node {
    /// Checks with the viewer's home which of the subjects the viewer blocks.
    ///
    /// # Errors
    /// `Unavailable` when the viewer's home does not respond.
    pub async fn check_blocks(&self, viewer: &Viewer, subjects: Vec<UserId>) -> Result<CheckedSubjects, ServiceError> {
        if viewer.service {
            let subjects = subjects.into_iter().map(|user| CheckedUser { user, blocked: false }).collect();
            return Ok(CheckedSubjects { subjects, revision: 0, stale: false });
        }
        let call = call::check_blocks(viewer.user.clone(), subjects.clone());
        let AtRevision { value: blocked, revision, stale } = self.homes.request(&viewer.user, call).await?;
        if blocked.len() != subjects.len() {
            return Err(ServiceError::Internal);
        }
        let subjects = subjects.into_iter().zip(blocked).map(|(user, blocked)| CheckedUser { user, blocked });
        Ok(CheckedSubjects { subjects: subjects.collect(), revision, stale })
    }

    /// Watches subjects that the viewer's home checked at `revision`. Either all of them are watched or none. The client is sent nothing
    /// about them before the snapshot is taken.
    ///
    /// # Errors
    /// `Unavailable` when a subject's home does not respond. Nothing has changed then.
    pub async fn watch(
        &self,
        outbox: &Arc<Outbox>,
        checked: &[CheckedUser],
        revision: u64,
        explicit: bool,
    ) -> Result<(), ServiceError> {
        outbox.reserve(checked.len());
        let mut new = Vec::with_capacity(checked.len());
        for CheckedUser { user, .. } in checked {
            if outbox.add(self.registry.subjects(), user, explicit) {
                new.push(user);
            }
        }
        let mut granted = self.grants(outbox, checked, revision).await;
        for renewed in 0..GRANT_RENEWALS_MAX {
            // Another connection may have brought a presence that is newer than the home's permission for this viewer. The permission may
            // have ended before it, so repeat the request. If only a replica responded, repeat it just once: it may have caught up, but
            // each request waits for the home first.
            let outdated = outbox.outdated(checked, renewed > 0);
            if granted.is_err() || outdated.is_empty() {
                break;
            }
            granted = self.grants(outbox, &outdated, revision).await;
        }
        if granted.is_err() {
            for user in new {
                self.unwatch(outbox, user, if explicit { WatchReason::Explicit } else { WatchReason::Contact });
            }
        } else if !*self.homes.peers().links().reaches_majority().borrow() {
            self.mark_stale(checked);
        }
        granted
    }

    /// Marks subjects as stale until their homes have confirmed them again. Needed when this node was cut off from the cluster while it
    /// waited for responses: the first of them may be outdated by now.
    fn mark_stale(&self, subjects: &[CheckedUser]) {
        for CheckedUser { user, .. } in subjects {
            if let Some(subject) = self.registry.subjects().get(user) {
                subject.set_stale(true);
            }
            // Only after the mark: the announcement that clears the doubt also makes the subjects fresh again.
            self.registry.flag_unconfirmed(self.homes.partition_of(user));
        }
    }

    /// Requests permission from the subjects' homes, and stores the responses in the outbox. The subjects are in the outbox already.
    async fn grants(&self, outbox: &Outbox, checked: &[CheckedUser], revision: u64) -> Result<(), ServiceError> {
        // The viewer's home may have decided again after it checked the subjects, but before they were in the outbox. Such a decision is
        // lost, so check again.
        let (checked, revision) = if outbox.decided_since(revision) {
            let checked = self
                .check_blocks(outbox.viewer(), checked.iter().map(|subject| subject.user.clone()).collect())
                .await?;
            if checked.stale {
                self.registry.flag_unconfirmed(self.homes.partition_of(&outbox.viewer().user));
            }
            (checked.subjects, checked.revision)
        } else {
            (checked.to_vec(), revision)
        };
        let mut by_partition: BTreeMap<PartitionId, Vec<CheckedUser>> = BTreeMap::new();
        for subject in checked {
            by_partition.entry(self.homes.partition_of(&subject.user)).or_default().push(subject);
        }
        let mut waiting = Vec::new();
        for of in by_partition.values().flat_map(|of| of.chunks(SUBJECTS_PER_REQUEST)) {
            let (subscription, request) = self.subscription(outbox, of);
            match self.homes.read_now(&of[0].user, &request) {
                Some(Ok(reply)) => self.subscribed(outbox, &subscription, reply, revision),
                // A failed read is retried on the normal path, which records the failure for the log.
                Some(Err(_)) | None => waiting.push((subscription, request)),
            }
            // Many contacts take a while. Others get their turn in between.
            tokio::task::consume_budget().await;
        }
        let requests = waiting.into_iter().map(|(subscription, request)| async move {
            let reply = self.homes.request(&subscription.of[0].user, request).await?;
            self.subscribed(outbox, &subscription, reply, revision);
            Ok::<_, HomeError>(())
        });
        try_join_all(requests).await?;
        Ok(())
    }

    /// The request to the home of the subjects `of`, which all belong to the same partition.
    fn subscription<'a>(
        &self,
        outbox: &Outbox,
        of: &'a [CheckedUser],
    ) -> (Subscription<'a>, Call<AtRevision<Vec<Grant>>>) {
        let held = of.iter().map(|subject| self.registry.subjects().get(&subject.user)).collect();
        let subjects = of.iter().map(|subject| subject.user.clone()).collect();
        (
            Subscription { of, held },
            call::subscribe(self.registry.instance().clone(), outbox.viewer().clone(), subjects),
        )
    }

    /// Stores a home's response. The viewer's home checked the subjects at `checked_at`.
    fn subscribed(
        &self,
        outbox: &Outbox,
        Subscription { of, held }: &Subscription<'_>,
        AtRevision { value: grants, revision, stale }: AtRevision<Vec<Grant>>,
        checked_at: u64,
    ) {
        for ((CheckedUser { user, blocked }, granted), subject) in of.iter().zip(grants).zip(held) {
            if let Some(subject) = subject {
                subject.set_presence(&granted.presence, revision, stale, KnownDecisions::Ahead);
            }
            let viewer = outbox.viewer();
            let by_viewer = rollcall_presence::visibility::viewer_allows(user, viewer, *blocked);
            let by_viewer = Decision { allowed: by_viewer, revision: checked_at };
            outbox.granted(user, by_viewer, Decision { allowed: granted.allowed, revision }, stale);
        }
        if stale {
            // Only after the presences are stored: the announcement that clears the doubt also makes them fresh again.
            self.registry.flag_unconfirmed(self.homes.partition_of(&of[0].user));
        }
    }

    /// Removes the reasons `reason` for watching `user`. Returns `true` if the user is no longer watched.
    pub fn unwatch(&self, outbox: &Outbox, user: &UserId, reason: WatchReason) -> bool {
        outbox.remove(self.registry.subjects(), user, reason, |gone| {
            let request =
                HomeRequest::Unsubscribe { instance: self.registry.instance().clone(), subjects: vec![gone.clone()] };
            self.homes.send(gone, request);
        })
    }

    /// Stops watching all users.
    pub fn unwatch_all(&self, outbox: &Outbox) {
        for user in outbox.watched() {
            self.unwatch(outbox, &user, WatchReason::Any);
        }
    }
}

impl From<HomeError> for ServiceError {
    fn from(error: HomeError) -> Self {
        let unavailable = |reason| Self::Unavailable { why: reason, after_ms: RETRY_AFTER_MS };
        match error {
            HomeError::Rejected(Rejection::UnknownSession | Rejection::OldAttachment) => Self::UnknownSession,
            HomeError::Rejected(Rejection::KeyReused) => Self::KeyReused,
            HomeError::Rejected(Rejection::LimitExceeded { what, max }) => Self::capacity(what, max),
            HomeError::Rejected(Rejection::Fenced { .. }) => {
                unavailable("the leader of the user's partition has just changed")
            }
            HomeError::Rejected(Rejection::UnsupportedProtocol(_)) => Self::Internal,
            HomeError::Busy => unavailable("too many requests in flight"),
            HomeError::NoHome => unavailable("the partition leader for this user or room is unreachable"),
            HomeError::OutcomeUnknown => unavailable("the outcome is unknown: the request may still take effect"),
            HomeError::Storage => Self::Internal,
        }
    }
}
