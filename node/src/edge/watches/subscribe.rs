//! Starts and stops watching users. That needs two decisions: the viewer's home says whether the viewer blocks the
//! subject, and the subject's home says whether the viewer may see it.

use crate::{
    base::limits::{GRANT_RENEWALS_MAX, SUBJECTS_PER_REQUEST},
    edge::{
        outboxes::{
            latest::KnownDecisions,
            outbox::Outbox,
            slot::{Decision, WatchReason},
            subject::{PREFETCHED_LOOKUPS, Subject},
        },
        registry::connections::ConnectionRegistry,
        watches::teardown::Teardown,
    },
    requests::watches::{AtRevision, CheckViewer},
    routing::homes::Homes,
    wire::{
        batch::{KnownSubject, PartitionGrants, PartitionSubjects},
        update::CheckedUser,
    },
};
use parking_lot::Mutex;
use rollcall_api::{
    packed_presence::PackedPresence,
    service::{Caller, ServiceError},
};
use rollcall_presence::{GroupId, PartitionId, UserId, Viewer, visibility::viewer_allows};
use std::sync::Arc;

/// The viewer's half of the visibility decision: the users that the viewer blocks.
pub(crate) struct CheckedSubjects {
    /// The subjects, and which of them the viewer blocks.
    pub(crate) subjects: Vec<CheckedUser>,
    /// The viewer's groups; none for a service.
    pub(crate) groups: Vec<GroupId>,
    /// The revision of the viewer's partition at which this was read.
    pub(crate) revision: u64,
    /// Whether the viewer's home could not confirm its lease.
    pub(crate) stale: bool,
}

/// A watch that waits for the decision of the subject's home.
struct PendingWatch {
    partition: PartitionId,
    /// Its place in the list of subjects.
    position: usize,
    /// The subject as it is when the request is sent. One that is dropped and watched again before the response comes has sent its own
    /// request, and this response is too old for it.
    subject: Arc<Subject>,
    /// Its presence at that time. The home does not send it again.
    known: Option<PackedPresence>,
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

/// The watches of this node's connections.
pub(crate) struct Watches {
    homes: Arc<Homes>,
    registry: Arc<ConnectionRegistry>,
    /// The closed connections that still have watches.
    pub(crate) teardown: Mutex<Teardown>,
}

impl Watches {
    pub(crate) fn new(homes: Arc<Homes>, registry: Arc<ConnectionRegistry>) -> Self {
        Self { homes, registry, teardown: Mutex::default() }
    }

    /// Removes the watches of the closed connections whose turn has come. Call it on every tick.
    pub(crate) fn tick(&self) {
        let closed = self.teardown.lock().tick();
        closed.iter().for_each(|outbox| self.remove_watches(outbox));
    }

    /// Checks with the viewer's home which of the subjects the viewer blocks.
    ///
    /// # Errors
    /// `Unavailable` when the viewer's home does not respond.
    pub(crate) async fn check_blocks(
        &self,
        caller: &Caller,
        viewer: &Viewer,
        subjects: Vec<UserId>,
    ) -> Result<CheckedSubjects, ServiceError> {
        if viewer.service {
            let subjects = subjects.into_iter().map(|user| CheckedUser { user, blocked: false }).collect();
            return Ok(CheckedSubjects { subjects, groups: Vec::new(), revision: 0, stale: false });
        }
        let request = CheckViewer { viewer: viewer.user.clone(), subjects: subjects.clone() };
        let (AtRevision { value: blocked, revision, stale }, groups) =
            self.homes.request_as(caller, &viewer.user, request).await?;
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
    pub(crate) async fn watch(
        &self,
        outbox: &Arc<Outbox>,
        checked: &[CheckedUser],
        revision: u64,
        explicit: bool,
    ) -> Result<(), ServiceError> {
        outbox.reserve(checked.len());
        let mut new = Vec::with_capacity(checked.len());
        for chunk in checked.chunks(PREFETCHED_LOOKUPS) {
            self.registry.subjects().prefetch(chunk.iter().map(|of| &of.user));
            for CheckedUser { user, .. } in chunk {
                let interned = || self.homes.peers().links().interned_id(user);
                if outbox.add_interned(self.registry.subjects(), user, interned, explicit) {
                    new.push(user);
                }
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
            rechecked = self.check_blocks(&Caller::EXEMPT, outbox.viewer(), subjects).await?;
            if rechecked.stale {
                self.doubt_blocks(outbox, &rechecked.subjects);
            }
            (&rechecked.subjects[..], rechecked.revision)
        } else {
            (checked, revision)
        };
        let mut pending = Vec::with_capacity(checked.len());
        for (position, CheckedUser { user, blocked }) in checked.iter().enumerate() {
            // The client may have stopped watching it in the meantime.
            let Some(subject) = outbox.listed_subject(position, user) else { continue };
            let (partition, known) = (subject.partition(), subject.packed());
            pending.push(PendingWatch { partition, position, subject, known, blocked: *blocked });
        }
        pending.sort_by_key(|watch| watch.partition);
        let by_partition = pending.chunk_by(|one, other| one.partition == other.partition);
        let parts: Vec<&[PendingWatch]> = by_partition.flat_map(|of| of.chunks(SUBJECTS_PER_REQUEST)).collect();
        let wanted = parts.iter().copied().map(partition_subjects).collect();
        let store = |served: Vec<(usize, PartitionGrants)>, stale| {
            Subject::prefetch(served.iter().flat_map(|(index, _)| parts[*index]).map(|watch| &watch.subject));
            for (index, grants) in served {
                self.subscribed(outbox, parts[index], grants, stale, revision);
            }
        };
        self.homes.subscribe(outbox.viewer(), wanted, &store).await?;
        Subject::prefetch(pending.iter().map(|watch| &watch.subject)); // for the snapshot
        Ok(())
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
        for (PendingWatch { position, subject, known, blocked, .. }, grant) in watches.iter().zip(grants) {
            match (&grant.presence, known) {
                (Some(presence), _) => subject.set_presence(&**presence, revision, stale, KnownDecisions::Ahead),
                (None, Some(known)) => subject.set_presence(known, revision, stale, KnownDecisions::Ahead),
                (None, None) => continue, // a home leaves out only a presence that the request named
            }
            if let Some(registration) = registration {
                subject.set_registration(registration);
            }
            let user = subject.user();
            let by_viewer = Decision { allowed: viewer_allows(user, outbox.viewer(), *blocked), revision: checked_at };
            outbox.listed_granted(*position, user, by_viewer, Decision { allowed: grant.allowed, revision }, stale);
        }
        if stale {
            // Only after the presences are stored: the announcement that clears the doubt also makes them fresh again.
            self.registry.flag_unconfirmed(watches[0].partition);
        }
    }

    /// Removes the reasons `reason` for watching `users`. Returns those that are no longer watched.
    pub(crate) fn unwatch<'a>(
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
