//! Announces this node's connections and watches to a partition's home, and applies its corrections.
//!
//! A resumed announcement names the watched users without their viewers, and the home checks only those that have changed since the
//! resume point. A full announcement has every permission checked. It is the fallback if there is no point, or the home cannot use it.
//!
//! Passes over all of a partition's connections and watches run off the workers, which Raft needs most during a failover.

use super::{
    driver::{HomeLost, HomeSync},
    partition_sync::SyncEvent,
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{
            CONNECTION_FIXES_CONCURRENCY, ENTRIES_PER_PAGE, SUBJECTS_PER_REQUEST, SYNC_DEADLINE_MS,
            SYNC_PAGE_DEADLINE_MS,
        },
    },
    edge::{
        outboxes::{outbox::Outbox, slot::Decision, subject::Subject},
        registry::{
            connections::PartitionConnections,
            pages::{Resumption, connection_page, subject_pages},
        },
    },
    requests::{
        bans::ReadRestrictions,
        watches::{AtRevision, CheckBlocks, Follow},
    },
    routing::watch_requests::Announce,
    wire::{
        announcement::{AnnouncementPage, ConnectionCorrection, ConnectionEntry, ConnectionFix},
        announcement_step::{AnnouncementReply, AnnouncementStep},
        batch::{HomeMessage, PartitionMessage},
        leader_term::LeaderTerm,
        resume::ResumePoint,
    },
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rollcall_api::service::GoodbyeReason;
use rollcall_cluster::off_worker;
use rollcall_presence::{ConnectionRef, PartitionId, UserId, visibility::viewer_allows};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

/// An announcement that has begun.
struct Announcing<'a> {
    sync: &'a HomeSync,
    partition: PartitionId,
    leader_term: LeaderTerm,
    /// Whether the home could not confirm its lease at some step.
    stale: bool,
    /// The corrections that need another request.
    left: Vec<ConnectionCorrection>,
    /// The watched users and the connections on the pages so far.
    subjects: Vec<UserId>,
    connections: Vec<(u64, UserId)>,
}

impl Announcing<'_> {
    /// Announces everything. Returns the number from which on connections are not included.
    async fn in_full(&mut self) -> Result<u64, HomeLost> {
        let registry = &self.sync.registry;
        let (PartitionConnections { connections, below }, subjects) =
            off_worker(|| (registry.of_partition(self.partition), registry.subjects().of_partition(self.partition)));
        for connections in connections.chunks(ENTRIES_PER_PAGE) {
            self.send_pages(vec![connection_page(connections)]).await?;
        }
        self.send_subjects(&subjects).await?;
        Ok(below)
    }

    /// The same from a resume point; `None` if the home cannot resume from it.
    async fn resume(&mut self, from: ResumePoint) -> Result<Option<u64>, HomeLost> {
        let Resumption { pages, mut recheck, below } =
            off_worker(|| self.sync.registry.resumption(self.partition, from));
        for page in pages {
            self.note_sent(&page.connections, page.subjects.iter().map(|entry| &entry.user));
            let step = AnnouncementStep::Resume(self.leader_term.clone(), page);
            let AnnouncementReply::Resumed(changes) = self.sync.send_step(self.partition, step).await? else {
                return Err(HomeLost);
            };
            let Some(changes) = changes else { return Ok(None) };
            self.stale |= changes.stale;
            recheck.extend(self.sync.registry.apply_changes(&changes));
            self.correct_connections(changes.connections);
        }
        self.send_subjects(&recheck).await?;
        Ok(Some(below))
    }

    /// Builds a few pages at a time: collecting all viewers of a large partition would block a worker.
    async fn send_subjects(&mut self, subjects: &[Arc<Subject>]) -> Result<(), HomeLost> {
        for subjects in subjects.chunks(ENTRIES_PER_PAGE) {
            self.send_pages(subject_pages(subjects)).await?;
        }
        Ok(())
    }

    async fn send_pages(&mut self, pages: Vec<AnnouncementPage>) -> Result<(), HomeLost> {
        for page in pages {
            self.note_sent(&page.connections, page.subjects.iter().map(|entry| &entry.user));
            let announced = page.subjects.clone();
            let step = AnnouncementStep::Page(self.leader_term.clone(), page);
            let AnnouncementReply::Corrected(mut corrections) = self.sync.send_step(self.partition, step).await? else {
                return Err(HomeLost);
            };
            self.stale |= corrections.stale;
            let connections = std::mem::take(&mut corrections.connections);
            self.sync.registry.correct_subjects(announced, corrections);
            self.correct_connections(connections);
        }
        Ok(())
    }

    fn note_sent<'u>(&mut self, connections: &[ConnectionEntry], subjects: impl Iterator<Item = &'u UserId>) {
        self.connections.extend(connections.iter().map(|entry| (entry.number, entry.user.clone())));
        self.subjects.extend(subjects.cloned());
    }

    /// Withdraws the watches and connections that have ended since the pages were built. A page may have reached the home after the message
    /// about their end, and registered them again.
    fn withdraw_ended(&self) {
        let HomeSync { homes, registry, .. } = self.sync;
        for user in &self.subjects {
            registry.subjects().unless_watched(user, || homes.queue_unsubscribe(user));
        }
        let ended = self.connections.iter().filter(|(number, _)| registry.outbox(*number).is_none());
        let disconnects = ended.map(|(number, user)| {
            let at = ConnectionRef { instance: registry.instance().clone(), number: *number };
            PartitionMessage {
                partition: self.partition,
                message: HomeMessage::Disconnect { user: user.clone(), at, cause: None },
            }
        });
        homes.send_with_unsubscribes(disconnects.collect::<Vec<_>>());
    }

    fn correct_connections(&mut self, corrections: Vec<ConnectionCorrection>) {
        for correction in corrections {
            let close = |reason| self.sync.registry.close_connection(correction.number, reason);
            match correction.fix {
                ConnectionFix::Revoked => close(GoodbyeReason::Revoked),
                ConnectionFix::Expired => close(GoodbyeReason::Isolated),
                ConnectionFix::Replaced => close(GoodbyeReason::Replaced),
                ConnectionFix::Follow | ConnectionFix::CheckBlocks => self.left.push(correction),
            }
        }
    }
}

impl HomeSync {
    pub(super) async fn send_step(
        &self,
        partition: PartitionId,
        step: AnnouncementStep,
    ) -> Result<AnnouncementReply, HomeLost> {
        // A step for a local home waits for no socket, so the worker would not poll those of Raft either.
        tokio::task::yield_now().await;
        let deadline_ms = match step {
            AnnouncementStep::Page(..) | AnnouncementStep::Resume(..) => SYNC_PAGE_DEADLINE_MS,
            AnnouncementStep::Begin | AnnouncementStep::End(..) | AnnouncementStep::Digest => SYNC_DEADLINE_MS,
        };
        let request = Announce { partition, instance: self.registry.instance().clone(), step };
        self.homes.announce(request, Duration::from_millis(deadline_ms)).await.ok_or(HomeLost)
    }

    /// Makes one announcement, and resumes `from` a point if there is one.
    pub(super) async fn announce(
        self: &Arc<Self>,
        partition: PartitionId,
        from: Option<ResumePoint>,
    ) -> Result<SyncEvent, HomeLost> {
        let AnnouncementReply::Begun { leader_term, number, stale } =
            self.send_step(partition, AnnouncementStep::Begin).await?
        else {
            return Err(HomeLost);
        };
        if injected_bugs::is_active(InjectedBug::ReAnnounceDropped) {
            return Ok(SyncEvent::Announced { leader_term, number, stale });
        }
        // Read the state only after `Begin`: it includes every earlier watch, and every later watch goes to a home that has begun to record
        // them.
        let (left, subjects, connections) = Default::default();
        let mut announcing = Announcing { sync: self, partition, leader_term, stale, left, subjects, connections };
        let resumed = match from {
            Some(from) => announcing.resume(from).await?,
            None => None,
        };
        let (below, counter) = match resumed {
            Some(below) => (below, &self.resumed_announcements),
            None => {
                self.on(partition, SyncEvent::NotResumed);
                (announcing.in_full().await?, &self.full_announcements)
            }
        };
        off_worker(|| announcing.withdraw_ended());
        let Announcing { leader_term, stale, left, .. } = announcing;
        let AnnouncementReply::Ended =
            self.send_step(partition, AnnouncementStep::End(leader_term.clone(), below)).await?
        else {
            return Err(HomeLost);
        };
        (self.announce_rooms)(partition, leader_term.clone()).await.then_some(()).ok_or(HomeLost)?;
        // Before the viewers' blocks are checked, so that the partition's users do not wait for that.
        off_worker(|| self.on(partition, SyncEvent::Decided { leader_term: leader_term.clone(), number, stale }));
        self.check_observers(partition).await?;
        self.track(&off_worker(|| self.registry.tracked_users(partition))).await.map_err(|_| HomeLost)?;
        let fixes = stream::iter(left).map(Ok);
        fixes.try_for_each_concurrent(CONNECTION_FIXES_CONCURRENCY, |correction| self.fix(correction)).await?;
        counter.fetch_add(1, Ordering::Relaxed);
        Ok(SyncEvent::Announced { leader_term, number, stale })
    }

    /// Closes the observers whose ban or revocation this node has missed.
    async fn check_observers(&self, partition: PartitionId) -> Result<(), HomeLost> {
        let observers = off_worker(|| self.registry.observer_tokens(partition));
        for page in observers.chunks(SUBJECTS_PER_REQUEST) {
            let users = page.iter().map(|(_, token)| token.user.clone()).collect();
            let Ok((all, false)) = self.homes.request_partition(partition, ReadRestrictions { users }).await else {
                return Err(HomeLost);
            };
            for ((number, token), restrictions) in page.iter().zip(all) {
                if restrictions.check(token, self.clock.unix_ms()).is_err() {
                    self.registry.close_connection(*number, GoodbyeReason::Revoked);
                }
            }
        }
        Ok(())
    }

    /// Sends the request that the correction of a connection still needs.
    async fn fix(&self, ConnectionCorrection { number, fix }: ConnectionCorrection) -> Result<(), HomeLost> {
        let Some(outbox) = self.registry.outbox(number) else { return Ok(()) };
        match fix {
            ConnectionFix::CheckBlocks => self.check_blocks(&outbox).await,
            ConnectionFix::Follow => {
                let user = outbox.viewer().user.clone();
                let at = ConnectionRef { instance: self.registry.instance().clone(), number };
                let following = self.homes.request(&user, Follow { user: user.clone(), at });
                let (contacts, revision) = following.await.map_err(|_| HomeLost)?;
                // If a change has overtaken the response, the announcement is repeated.
                outbox.follow_all(contacts, revision).then_some(()).ok_or(HomeLost)
            }
            ConnectionFix::Revoked | ConnectionFix::Expired | ConnectionFix::Replaced => Ok(()),
        }
    }

    /// Checks again with the viewer's home which of the watched users the viewer blocks.
    async fn check_blocks(&self, outbox: &Outbox) -> Result<(), HomeLost> {
        let viewer = outbox.viewer();
        if viewer.service {
            return Ok(());
        }
        for subjects in outbox.watched().chunks(SUBJECTS_PER_REQUEST) {
            let response = self
                .homes
                .request(&viewer.user, CheckBlocks { viewer: viewer.user.clone(), subjects: subjects.to_vec() })
                .await;
            // A replica may not know of a block yet, so a stale response is not enough.
            let Ok(AtRevision { value: blocked, revision, stale: false }) = response else {
                return Err(HomeLost);
            };
            for (subject, blocked) in subjects.iter().zip(blocked) {
                let allowed = viewer_allows(subject, viewer, blocked);
                outbox.viewer_decides(subject, Decision { allowed, revision });
            }
            outbox.set_blocks_confirmed(subjects.iter(), true);
        }
        Ok(())
    }
}
