//! Renews the lease on the groups of each partition's users, for as long as any connection needs one.
//!
//! A barrier renews it: the home confirms its own lease, and this node has received every batch up to then. A heartbeat that the home
//! pushed could not, because it may have been delayed. Across a cut link no batches arrive, so the node reads again what groups depend on.

use super::{driver::HomeSync, refresh::refresh_subjects};
use crate::{
    base::limits::{GROUP_LEASE_RENEWAL_MS, HOME_LOST_MS, SUBJECTS_PER_REQUEST},
    edge::outboxes::group_lease::Times,
    requests::watches::Subscribe,
    wire::{
        batch::PartitionQuestions,
        error::HomeError,
        subscription::{Answers, Source},
    },
};
use futures::{
    StreamExt as _,
    channel::oneshot,
    future::{join, join_all},
    stream::FuturesUnordered,
};
use parking_lot::Mutex;
use rollcall_cluster::{aligned_interval, off_worker};
use rollcall_presence::PartitionId;
use std::{sync::Arc, time::Duration};
use tokio::sync::MutexGuard;

/// The renewals of one partition.
struct Renewal {
    partition: PartitionId,
    /// Held while one has a request in flight.
    turn: tokio::sync::Mutex<()>,
    /// When one last succeeded, or when the lease was first needed, ms.
    responded_at: Mutex<u64>,
}

impl HomeSync {
    /// Never returns.
    pub(crate) async fn renew_group_leases(self: Arc<Self>) {
        loop {
            self.registry.subjects().lease_wanted.notified().await;
            self.renew_while_held().await;
            self.partition_ids().for_each(|partition| self.set_silent(partition, false));
        }
    }

    /// Rounds overlap, so that a slow partition delays no other.
    async fn renew_while_held(self: &Arc<Self>) {
        let (subjects, began) = (self.registry.subjects(), self.clock.monotonic_ms());
        let renewal = |partition| Renewal { partition, turn: Default::default(), responded_at: Mutex::new(began) };
        let renewals = Vec::from_iter(self.partition_ids().map(renewal));
        let (mut rounds, mut ticks) =
            (FuturesUnordered::new(), aligned_interval(Duration::from_millis(GROUP_LEASE_RENEWAL_MS)));
        while self.partition_ids().any(|partition| subjects.lease(partition).is_held()) {
            rounds.push(self.renew_all(&renewals));
            loop {
                tokio::select! {
                    biased;
                    Some(()) = rounds.next() => {}
                    _ = ticks.tick() => break,
                }
            }
            for Renewal { partition, responded_at, .. } in &renewals {
                if self.clock.monotonic_ms() >= *responded_at.lock() + HOME_LOST_MS {
                    self.set_silent(*partition, true);
                }
            }
        }
    }

    /// Sends a barrier to each partition that has none in flight.
    async fn renew_all(self: &Arc<Self>, renewals: &[Renewal]) {
        let (sent, mut barriers, mut senders, mut renewing) = (Times::now(&*self.clock), vec![], vec![], vec![]);
        for Renewal { partition, turn, responded_at } in renewals {
            let Ok(turn) = turn.try_lock() else { continue };
            let (sender, response) = oneshot::channel();
            barriers.push(PartitionQuestions { partition: *partition, questions: Vec::new() });
            senders.push(Some(sender));
            renewing.push(async move {
                if let Ok(answers) = response.await
                    && self.renew(*partition, &answers, sent, turn).await
                {
                    *responded_at.lock() = self.clock.monotonic_ms();
                    self.set_silent(*partition, false);
                }
            });
        }
        let asking = async move {
            let senders = Mutex::new(senders);
            let take = |index: usize, answers| drop(senders.lock()[index].take().map(|sender| sender.send(answers)));
            let _repeated_soon = self.homes.subscribe(None, barriers, &take).await;
        };
        join(asking, join_all(renewing)).await;
    }

    /// Acts on the response to a barrier that was `sent` then. Returns whether what this node holds of the partition's groups is current.
    async fn renew(
        self: &Arc<Self>,
        partition: PartitionId,
        answers: &Answers,
        sent: Times,
        turn: MutexGuard<'_, ()>,
    ) -> bool {
        match (answers.source, answers.barrier) {
            (Source::Home, Some(barrier)) if self.has_passed(partition, barrier) != Some(false) => {
                drop(turn); // batches may lag by more than an interval
                let has_passed = self.await_barrier(partition, barrier, sent.lease_left_ms(&*self.clock)).await;
                if has_passed {
                    self.extend_lease(partition, sent);
                }
                has_passed
            }
            // The announcement of a large node takes longer than the viewers' leases last.
            (Source::Home, _) => {
                let _repeated_soon = self.renew_by_reading(partition).await;
                false
            }
            (Source::Relay, _) => self.read_through_relay(partition).await == Ok(true),
            (Source::Replica, _) => false,
        }
    }

    /// Renews a lease without the batches. Returns whether the home has confirmed the viewers' lists.
    async fn renew_by_reading(&self, partition: PartitionId) -> Result<bool, HomeError> {
        let sent = Times::now(&*self.clock);
        let viewers = off_worker(|| self.registry.outboxes_with_groups(partition));
        let is_confirmed = self.refresh_viewers(&viewers).await?;
        if is_confirmed {
            self.extend_lease(partition, sent);
        }
        Ok(is_confirmed)
    }

    async fn read_through_relay(&self, partition: PartitionId) -> Result<bool, HomeError> {
        if !self.renew_by_reading(partition).await? {
            return Ok(false);
        }
        let mut subjects = off_worker(|| self.registry.subjects().of_partition(partition));
        off_worker(|| subjects.retain(|subject| subject.has_group_watchers()));
        let send = |questions| async move {
            let request = Subscribe { instance: self.registry.instance().clone(), viewer: None, questions };
            let answers = self.homes.request_partition(partition, request).await?;
            if answers.source == Source::Replica { Err(HomeError::NoHome) } else { Ok(answers) }
        };
        refresh_subjects(&subjects, SUBJECTS_PER_REQUEST, |subject| subject.question(true), send).await?;
        if !self.directory.is_listing(partition) {
            self.directory.list_again(partition);
        }
        Ok(true)
    }

    fn extend_lease(&self, partition: PartitionId, sent: Times) {
        if self.registry.subjects().lease(partition).renew(sent) {
            self.review_viewers(partition);
            self.stale_marks.request_sweep();
        }
    }

    fn set_silent(&self, partition: PartitionId, is_silent: bool) {
        if self.registry.subjects().lease(partition).set_silent(is_silent) {
            off_worker(|| self.directory.set_stale(partition, is_silent));
            self.review_viewers(partition);
            self.stale_marks.request_sweep();
        }
    }

    fn review_viewers(&self, partition: PartitionId) {
        if self.registry.subjects().lease(partition).is_held() {
            off_worker(|| {
                self.registry.outboxes_with_groups(partition).iter().for_each(|outbox| outbox.review_groups())
            });
        }
    }
}
