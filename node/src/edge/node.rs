//! One node: its connections, the partitions that it is home of, and the way to the homes on other nodes.
//!
//! Here a connection starts and stops watching users. That needs two decisions: the viewer's home says whether the viewer blocks the
//! subject, and the subject's home says whether the viewer may see it.

use super::{
    connections::{admission::Admission, gate::Gate, outbox::Outbox, registry::ConnectionRegistry},
    rosters::directory::GroupDirectory,
    watches::{
        latest::KnownDecisions,
        slot::{Decision, WatchReason},
        subject::Subject,
        teardown::Teardown,
    },
};
use crate::{
    admin::{stats_history::StatsHistory, stats_sources::StatsSources},
    base::limits::{FULL_RETRY_AFTER_MS, GRANT_RENEWALS_MAX, RETRY_AFTER_MS, SUBJECTS_PER_REQUEST},
    process::delivery::AllNodes,
    routing::homes::Homes,
    time::{clock::Clock, grace_clock::GraceClock},
    wire::{
        batch::{KnownSubject, PartitionGrants, PartitionSubjects},
        call::{self, AtRevision},
        grace::LostConnection,
        request::{CheckedUser, HomeError},
        stats::GatewayReport,
    },
};
use parking_lot::Mutex;
use rollcall_api::{service::ServiceError, warnings::Warnings, wire::EncodedPresence};
use rollcall_presence::{
    GatewayId, GroupId, OLDEST_PEER_PROTOCOL, PartitionId, Rejection, UserId, Viewer, visibility::viewer_allows,
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, OnceLock},
};

/// The viewer's half of the visibility decision: the users that the viewer blocks.
pub struct CheckedSubjects {
    /// The subjects, and which of them the viewer blocks.
    pub subjects: Vec<CheckedUser>,
    /// The viewer's groups; none for a service.
    pub groups: Vec<GroupId>,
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
    /// The groups and members that its connections follow.
    pub(crate) groups: GroupDirectory,
    /// The nodes that this node's homes send updates to.
    pub nodes: Arc<AllNodes>,
    /// Decides whether this node accepts new connections.
    pub admission: Admission,
    /// Admits the costly steps of connections.
    pub gate: Arc<Gate>,
    /// The closed connections that still have watches.
    pub(crate) teardown: Mutex<Teardown>,
    /// Measures grace periods.
    pub grace: Arc<GraceClock>,
    /// The connections that were lost within the last grace period, each with the time by the monotonic clock, oldest first.
    pub(crate) lost: Mutex<VecDeque<(u64, LostConnection)>>,
    /// The recent statistics of all nodes.
    pub(crate) stats_history: StatsHistory,
    /// Set once the server has created its API.
    pub(crate) stats_sources: OnceLock<StatsSources>,
    /// The conditions that this node reports to operators.
    pub warnings: Warnings,
    /// The connected gateways, by id and epoch.
    pub(crate) gateways: Mutex<BTreeMap<(GatewayId, u32), GatewayReport>>,
}

/// A watch that waits for the decision of the subject's home.
struct PendingWatch {
    partition: PartitionId,
    /// The subject as it is when the request is sent. One that is dropped and watched again before the response comes has sent its own
    /// request, and this response is too old for it.
    subject: Arc<Subject>,
    /// Its presence at that time. The home does not send it again.
    known: Option<Arc<EncodedPresence>>,
    /// Whether the viewer blocks the subject.
    blocked: bool,
}

/// The request for `watches`, which all belong to the same partition.
fn partition_subjects(watches: &[PendingWatch]) -> PartitionSubjects {
    let is_shared = |registration: &u64| watches.iter().all(|of| of.subject.registration() == Some(*registration));
    let known = |of: &PendingWatch| KnownSubject {
        user: of.subject.user().clone(),
        version: of.known.as_ref().map(|presence| presence.version),
    };
    PartitionSubjects {
        partition: watches[0].partition,
        registration: watches[0].subject.registration().filter(is_shared),
        subjects: watches.iter().map(known).collect(),
    }
}

impl Node {
    /// Rejects a request that needs a newer protocol version than the cluster runs.
    pub(crate) fn require_protocol(&self, version: u16) -> Result<(), ServiceError> {
        if version <= OLDEST_PEER_PROTOCOL || version <= self.homes.peers().protocol_version() {
            return Ok(());
        }
        let why = "this request needs a newer protocol version; finish the upgrade of the cluster";
        Err(ServiceError::Unavailable { why, after_ms: RETRY_AFTER_MS })
    }

    /// Checks with the viewer's home which of the subjects the viewer blocks.
    ///
    /// # Errors
    /// `Unavailable` when the viewer's home does not respond.
    pub async fn check_blocks(&self, viewer: &Viewer, subjects: Vec<UserId>) -> Result<CheckedSubjects, ServiceError> {
        if viewer.service {
            let subjects = subjects.into_iter().map(|user| CheckedUser { user, blocked: false }).collect();
            return Ok(CheckedSubjects { subjects, groups: Vec::new(), revision: 0, stale: false });
        }
        let call = call::check_viewer(viewer.user.clone(), subjects.clone());
        let (AtRevision { value: blocked, revision, stale }, groups) = self.homes.request(&viewer.user, call).await?;
        if blocked.len() != subjects.len() {
            return Err(ServiceError::Internal);
        }
        let subjects = subjects.into_iter().zip(blocked).map(|(user, blocked)| CheckedUser { user, blocked });
        Ok(CheckedSubjects { subjects: subjects.collect(), groups, revision, stale })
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
            self.unwatch(outbox, new, if explicit { WatchReason::Explicit } else { WatchReason::Contact });
        } else if !*self.homes.peers().links().reaches_majority().borrow() {
            self.mark_stale(checked);
        }
        granted
    }

    /// Marks subjects as stale for one viewer, until its home has confirmed what a replica said about its blocks.
    pub(crate) fn doubt_blocks(&self, outbox: &Outbox, checked: &[CheckedUser]) {
        outbox.set_blocks_confirmed(checked.iter().map(|subject| &subject.user), false);
        // Only after the mark: the announcement removes it.
        self.registry.flag_unconfirmed(self.homes.partition_of(&outbox.viewer().user));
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
        let rechecked;
        let (checked, revision) = if outbox.decided_since(revision) {
            let subjects = checked.iter().map(|subject| subject.user.clone()).collect();
            rechecked = self.check_blocks(outbox.viewer(), subjects).await?;
            if rechecked.stale {
                self.doubt_blocks(outbox, &rechecked.subjects);
            }
            (&rechecked.subjects[..], rechecked.revision)
        } else {
            (checked, revision)
        };
        let mut pending = Vec::with_capacity(checked.len());
        for CheckedUser { user, blocked } in checked {
            // The client may have stopped watching it in the meantime.
            let Some(subject) = outbox.subject(user) else { continue };
            let (partition, known) = (self.homes.partition_of(user), subject.latest());
            pending.push(PendingWatch { partition, subject, known, blocked: *blocked });
        }
        pending.sort_by_key(|watch| watch.partition);
        let by_partition = pending.chunk_by(|one, other| one.partition == other.partition);
        let parts: Vec<&[PendingWatch]> = by_partition.flat_map(|of| of.chunks(SUBJECTS_PER_REQUEST)).collect();
        let wanted = parts.iter().copied().map(partition_subjects).collect();
        let store = |index: usize, grants, stale| self.subscribed(outbox, parts[index], grants, stale, revision);
        Ok(self.homes.subscribe(outbox.viewer(), wanted, &store).await?)
    }

    /// Stores a home's response for `watches`. The viewer's home checked the subjects at `checked_at`.
    fn subscribed(
        &self,
        outbox: &Outbox,
        watches: &[PendingWatch],
        PartitionGrants { revision, registration, grants }: PartitionGrants,
        stale: bool,
        checked_at: u64,
    ) {
        for (PendingWatch { subject, known, blocked, .. }, grant) in watches.iter().zip(grants) {
            match (&grant.presence, known) {
                (Some(presence), _) => subject.set_presence(&**presence, revision, stale, KnownDecisions::Ahead),
                (None, Some(known)) => subject.set_presence(&**known, revision, stale, KnownDecisions::Ahead),
                (None, None) => continue, // a home leaves out only a presence that the request named
            }
            if let Some(registration) = registration {
                subject.set_registration(registration);
            }
            let user = subject.user();
            let by_viewer = Decision { allowed: viewer_allows(user, outbox.viewer(), *blocked), revision: checked_at };
            outbox.granted(user, by_viewer, Decision { allowed: grant.allowed, revision }, stale);
        }
        if stale {
            // Only after the presences are stored: the announcement that clears the doubt also makes them fresh again.
            self.registry.flag_unconfirmed(watches[0].partition);
        }
    }

    /// Removes the reasons `reason` for watching `users`. Returns those that are no longer watched.
    pub fn unwatch<'a>(
        &self,
        outbox: &Outbox,
        users: impl IntoIterator<Item = &'a UserId>,
        reason: WatchReason,
    ) -> Vec<UserId> {
        let unwatched = users.into_iter().filter(|user| self.remove_watch(outbox, user, reason)).cloned().collect();
        self.homes.flush_unsubscribes();
        unwatched
    }

    /// Stops watching all users. The caller must send the queued unsubscribes.
    pub(crate) fn remove_watches(&self, outbox: &Outbox) {
        for user in outbox.watched() {
            self.remove_watch(outbox, &user, WatchReason::Any);
        }
    }

    fn remove_watch(&self, outbox: &Outbox, user: &UserId, reason: WatchReason) -> bool {
        outbox.remove(self.registry.subjects(), user, reason, |gone| self.homes.queue_unsubscribe(gone))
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
            HomeError::Full => Self::Unavailable {
                why: "the cluster is short of memory or disk space; `rollcall status` says which nodes need more",
                after_ms: FULL_RETRY_AFTER_MS,
            },
            HomeError::Storage => Self::Internal,
        }
    }
}
