//! Starts and stops watching users.
//!
//! A new watch needs the viewer's relation to the subject, and a view that has every change that was acknowledged before. The subject's
//! home answers both. For the viewer's contacts whose views this node has, the local replica can supply the relation, and a barrier the rest.

use crate::{
    base::limits::{
        BARRIER_WAIT_MS, GROUP_LEASE_MS, HOME_POLL_MS, HOME_WAIT_MS, PREFETCHED_LOOKUPS, SUBJECTS_PER_REQUEST,
        SUBSCRIBE_ATTEMPTS,
    },
    edge::{
        outboxes::{
            outbox::Outbox,
            slot_state::WatchReason,
            subject::{Answered, Asked, Subject, Unusable},
            subjects::AddedWatch,
        },
        registry::connections::ConnectionRegistry,
        sync::HomeSync,
        watches::teardown::Teardown,
    },
    routing::homes::Homes,
    wire::{
        batch::PartitionQuestions,
        error::HomeError,
        subscription::{Answers, Source, StreamPosition, ViewStamp},
    },
};
use parking_lot::Mutex;
use rollcall_api::service::ServiceError;
use rollcall_presence::{PartitionId, UserId, visibility::Relation};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// A watch that lacks its relation, or the confirmation of its view.
#[derive(Clone)]
struct OpenWatch {
    partition: PartitionId,
    subject: Arc<Subject>,
    slot: u32,
    /// How many answers could not be used.
    failures: usize,
    step: Step,
}

#[derive(Clone, Copy)]
enum Step {
    Unasked,
    Asked(Asked),
    /// The local replica has this relation on the lists of this revision.
    AwaitsBarrier(Relation, u64),
}

/// What a round of requests has left open.
#[derive(Default)]
struct Leftovers {
    watches: Vec<OpenWatch>,
    /// The barriers that the batches had not reached yet, each with the index of its watches.
    barriers: Vec<(usize, StreamPosition)>,
}

/// The watches of this node's connections.
pub(crate) struct Watches {
    homes: Arc<Homes>,
    registry: Arc<ConnectionRegistry>,
    sync: Arc<HomeSync>,
    /// The closed connections that still have watches.
    pub(crate) teardown: Mutex<Teardown>,
}

impl Watches {
    pub(crate) fn new(sync: Arc<HomeSync>) -> Self {
        Self { homes: sync.homes.clone(), registry: sync.registry.clone(), sync, teardown: Mutex::default() }
    }

    /// Removes the watches of the closed connections whose turn has come. Call it on every tick.
    pub(crate) fn tick(&self) {
        let closed = self.teardown.lock().tick();
        closed.iter().for_each(|outbox| self.remove_watches(outbox));
    }

    /// Watches all of `users` or none. The client is sent nothing about them before the snapshot is taken.
    ///
    /// # Errors
    /// `Unavailable` when neither a subject's home nor a replica responds. Nothing has changed then.
    pub(crate) async fn watch(
        &self,
        outbox: &Arc<Outbox>,
        users: &[UserId],
        reason: WatchReason,
    ) -> Result<(), ServiceError> {
        outbox.reserve(users.len());
        let subjects = self.registry.subjects();
        let (mut open, mut new) = (Vec::with_capacity(users.len()), Vec::with_capacity(users.len()));
        for chunk in users.chunks(PREFETCHED_LOOKUPS) {
            for (user, location) in chunk.iter().zip(subjects.prefetch(chunk)) {
                let interned = || self.homes.peers().links().interned_id(user);
                let AddedWatch { subject, slot, is_new } = outbox.add(subjects, (user, location), interned, reason);
                open.push(OpenWatch {
                    partition: subject.partition(),
                    subject,
                    slot,
                    failures: 0,
                    step: Step::Unasked,
                });
                new.extend(is_new.then_some(user));
            }
        }
        open.sort_by_key(|watch| watch.partition);
        // The local lookup saves a few microseconds only if others here watch the user. A named watch is too easy to repeat and time.
        if reason == WatchReason::Contact {
            let viewer = &outbox.viewer().user;
            open.chunk_by_mut(|a, b| a.partition == b.partition).for_each(|of| self.find_local_relations(viewer, of));
        }
        if let Err(error) = self.settle(outbox, &mut open).await {
            self.unwatch(outbox, new, reason);
            return Err(error.into());
        }
        if !*self.homes.peers().links().reaches_majority().borrow() {
            // This node was cut off while it waited, so the first answers may be outdated by now.
            open.iter().for_each(|watch| self.doubt(outbox, watch));
        }
        if let Some(lease) = outbox.missing_lease().filter(|lease| !lease.is_silent()) {
            let _sent_later = Box::pin(timeout(Duration::from_millis(GROUP_LEASE_MS), lease.until_valid())).await;
        }
        Subject::prefetch(open.iter().map(|watch| &watch.subject)); // for the snapshot
        Ok(())
    }

    /// Looks up the viewer in the local replica of one partition. That gives a relation only for the lists of a held view.
    fn find_local_relations(&self, viewer: &UserId, watches: &mut [OpenWatch]) {
        let partition = watches[0].partition;
        let Some(replica) = self.homes.partition(partition).filter(|_| self.sync.is_current(partition)) else { return };
        let _none_without_a_replica = replica.group().read(|view| {
            for OpenWatch { subject, step, .. } in watches {
                let Some(ViewStamp { version, lists_revision }) = subject.subscribed_stamp() else { continue };
                if let Some(relation) = view.relation_at(viewer, subject.user(), lists_revision, version > 0) {
                    *step = Step::AwaitsBarrier(relation, lists_revision);
                }
            }
        });
    }

    /// Asks until each watch has its relation, or is left to the next announcement.
    async fn settle(&self, outbox: &Outbox, open: &mut [OpenWatch]) -> Result<(), HomeError> {
        // A guess would leak a presence, or hide a public one.
        let began = Instant::now();
        while !self.registry.subjects().knows_visibility() && !outbox.viewer().service && !open.is_empty() {
            if began.elapsed() >= Duration::from_millis(HOME_WAIT_MS) {
                return Err(HomeError::NoHome);
            }
            Box::pin(sleep(Duration::from_millis(HOME_POLL_MS))).await;
        }
        let mut left = self.ask(outbox, open).await?;
        while !left.is_empty() {
            left.sort_by_key(|watch| watch.partition);
            left = Box::pin(self.ask(outbox, &mut left)).await?;
        }
        Ok(())
    }

    /// Sends one round of requests for `open`, which is sorted by partition. Returns the watches that must be asked about again.
    async fn ask(&self, outbox: &Outbox, open: &mut [OpenWatch]) -> Result<Vec<OpenWatch>, HomeError> {
        let by_partition = open.chunk_by_mut(|one, other| one.partition == other.partition);
        let parts = by_partition.flat_map(|of| of.chunks_mut(SUBJECTS_PER_REQUEST));
        let (wanted, parts): (_, Vec<&[OpenWatch]>) = parts.map(|part| (questions(part), &*part)).unzip();
        let left = Mutex::new(Leftovers::default());
        let take = |index: usize, answers: Answers| {
            let (part, left) = (parts[index], &mut *left.lock());
            self.take_answers(outbox, part, &answers, &mut left.watches);
            let barrier = answers.barrier.filter(|_| answers.source == Source::Home);
            match barrier.map_or(Some(false), |barrier| self.sync.has_passed(part[0].partition, barrier)) {
                Some(has_passed) => pass_barrier(outbox, part, has_passed, &mut left.watches),
                None if part.iter().all(|watch| matches!(watch.step, Step::Asked(_))) => {}
                None => left.barriers.extend(barrier.map(|barrier| (index, barrier))),
            }
        };
        self.homes.subscribe(Some(&outbox.viewer().user), wanted, &take).await?;
        let Leftovers { mut watches, barriers } = left.into_inner();
        let waits = barriers
            .iter()
            .map(|(index, barrier)| self.sync.await_barrier(parts[*index][0].partition, *barrier, BARRIER_WAIT_MS));
        for ((index, _), has_passed) in barriers.iter().zip(futures::future::join_all(waits).await) {
            pass_barrier(outbox, parts[*index], has_passed, &mut watches);
        }
        Ok(watches)
    }

    /// Applies the answers for `part`, and adds the watches that need another to `left`.
    fn take_answers(&self, outbox: &Outbox, part: &[OpenWatch], response: &Answers, left: &mut Vec<OpenWatch>) {
        let (&Answers { source, revision, .. }, mut answers) = (response, response.answers.iter());
        for watch in part {
            let Step::Asked(asked) = watch.step else { continue };
            let Some(answer) = answers.next() else {
                left.push(watch.clone());
                continue;
            };
            let failures = watch.failures + 1;
            match watch.subject.apply_answer(&Answered { asked, answer, revision, source }, (outbox, watch.slot)) {
                Ok(()) if source == Source::Home => {}
                Ok(()) => self.registry.flag_unconfirmed(watch.partition),
                // A replica that is behind would only repeat itself, and each request waits for the home first.
                Err(Unusable::TooOld) if source == Source::Replica => self.doubt(outbox, watch),
                Err(_) if failures == SUBSCRIBE_ATTEMPTS => self.doubt(outbox, watch),
                Err(_) => left.push(OpenWatch { failures, ..watch.clone() }),
            }
        }
    }

    fn doubt(&self, outbox: &Outbox, watch: &OpenWatch) {
        watch.subject.doubt((outbox, watch.slot));
        // Only after the mark: the announcement removes it.
        self.registry.flag_unconfirmed(watch.partition);
    }

    /// Removes `reason` for watching `users`. Returns those that are no longer watched.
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
            self.remove_watch(outbox, &user, WatchReason::Both);
        }
    }

    fn remove_watch(&self, outbox: &Outbox, user: &UserId, reason: WatchReason) -> bool {
        outbox.remove(self.registry.subjects(), user, reason, |gone| self.homes.queue_unsubscribe(gone))
    }
}

/// The questions for watches of one partition, except for those that need only its barrier.
fn questions(part: &mut [OpenWatch]) -> PartitionQuestions {
    let mut questions = Vec::new();
    for watch in part.iter_mut().filter(|watch| !matches!(watch.step, Step::AwaitsBarrier(..))) {
        let (question, asked) = watch.subject.question(watch.failures > 0);
        watch.step = Step::Asked(asked);
        questions.push(question);
    }
    PartitionQuestions { partition: part[0].partition, questions }
}

/// Settles the watches of `part` that awaited a barrier, or adds them to `left`.
fn pass_barrier(outbox: &Outbox, part: &[OpenWatch], has_passed: bool, left: &mut Vec<OpenWatch>) {
    for watch in part {
        if let Step::AwaitsBarrier(relation, lists_revision) = watch.step
            && !(has_passed && watch.subject.set_relation_at(lists_revision, relation, (outbox, watch.slot)))
        {
            left.push(OpenWatch { step: Step::Unasked, ..watch.clone() });
        }
    }
}
