//! Announces this node's connections to a partition's home, and subscribes again to everything that they need.
//!
//! Each question names the view that this node has, so the home sends only what has changed.
//! Passes over all of a partition's connections and subjects run off the workers, which Raft needs most during a failover.

use super::{
    driver::{HomeLost, HomeSync},
    partition_sync::SyncEvent,
    refresh::refresh_subjects,
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{
            BARRIER_WAIT_MS, ENTRIES_PER_PAGE, SUBJECTS_PER_PAGE, SUBJECTS_PER_REQUEST, SYNC_DEADLINE_MS,
            SYNC_PAGE_DEADLINE_MS,
        },
    },
    edge::{
        outboxes::{outbox::Outbox, subject::Subject},
        registry::connections::{PartitionConnections, RegisteredConnection},
    },
    requests::bans::ReadRestrictions,
    routing::watch_requests::Announce,
    wire::{
        announcement::{ConnectionCorrection, ConnectionEntry, ConnectionFix},
        announcement_step::{AnnouncementId, AnnouncementReply, AnnouncementStep},
        batch::{HomeMessage, PartitionMessage},
        subscription::StreamPosition,
    },
};
use rollcall_api::service::GoodbyeReason;
use rollcall_cluster::off_worker;
use rollcall_presence::{ConnectionRef, PartitionId};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

/// An announcement that has begun.
struct Announcing<'a> {
    sync: &'a HomeSync,
    partition: PartitionId,
    id: AnnouncementId,
    /// Whether the home could not confirm its lease, or a view, at some step.
    stale: bool,
    /// The outboxes that may lack their viewer's lists.
    outdated_viewers: Vec<Arc<Outbox>>,
}

fn connection_entry(of: &RegisteredConnection) -> ConnectionEntry {
    ConnectionEntry {
        number: of.number,
        user: of.outbox.viewer().user.clone(),
        session: of.session.clone(),
        lists_revision: of.outbox.viewer_lists(|lists| lists.confirmed_lists_revision()),
        last_contact: of.last_contact,
    }
}

impl Announcing<'_> {
    /// Sends all pages, and ends the announcement at the home.
    async fn send_all(&mut self) -> Result<(), HomeLost> {
        let (registry, partition) = (&self.sync.registry, self.partition);
        let (PartitionConnections { connections, below }, subjects) =
            off_worker(|| (registry.of_partition(partition), registry.subjects().of_partition(partition)));
        for page in connections.chunks(ENTRIES_PER_PAGE) {
            self.send_connections(page).await?;
        }
        let send = |questions| async {
            match self.sync.send_step(partition, AnnouncementStep::Subjects(self.id.clone(), questions)).await? {
                AnnouncementReply::Answered(answers) => Ok(answers),
                _ => Err(HomeLost),
            }
        };
        let is_confirmed = refresh_subjects(&subjects, SUBJECTS_PER_PAGE, Subject::question_again, send).await?;
        self.stale |= !is_confirmed;
        off_worker(|| self.withdraw_ended(connections, subjects));
        let reply = self.sync.send_step(partition, AnnouncementStep::End(self.id.clone(), below)).await?;
        (reply == AnnouncementReply::Ended).then_some(()).ok_or(HomeLost)
    }

    async fn send_connections(&mut self, page: &[RegisteredConnection]) -> Result<(), HomeLost> {
        let step = AnnouncementStep::Connections(self.id.clone(), page.iter().map(connection_entry).collect());
        let AnnouncementReply::Corrected { corrections, stale } = self.sync.send_step(self.partition, step).await?
        else {
            return Err(HomeLost);
        };
        self.stale |= stale;
        for ConnectionCorrection { number, fix } in corrections {
            let registry = &self.sync.registry;
            match fix {
                ConnectionFix::Revoked => registry.close_connection(number, GoodbyeReason::Revoked),
                ConnectionFix::Expired => registry.close_connection(number, GoodbyeReason::Isolated),
                ConnectionFix::Replaced => registry.close_connection(number, GoodbyeReason::Replaced),
                ConnectionFix::ReadLists => self.outdated_viewers.extend(registry.outbox(number)),
            }
        }
        Ok(())
    }

    /// Withdraws the watches and connections that have ended since the pages were built. A page may have reached the home after the message
    /// about their end, and registered them again.
    fn withdraw_ended(&self, connections: Vec<RegisteredConnection>, subjects: Vec<Arc<Subject>>) {
        let HomeSync { homes, registry, .. } = self.sync;
        for user in subjects.iter().map(|subject| subject.user()) {
            registry.subjects().unless_watched(user, || homes.queue_unsubscribe(user));
        }
        let ended = connections.iter().filter(|of| registry.outbox(of.number).is_none());
        let disconnects = ended.map(|RegisteredConnection { number, outbox, .. }| {
            let at = ConnectionRef { instance: registry.instance().clone(), number: *number };
            let message = HomeMessage::Disconnect { user: outbox.viewer().user.clone(), at, cause: None };
            PartitionMessage { partition: self.partition, message }
        });
        homes.send_with_unsubscribes(disconnects.collect::<Vec<_>>());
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
            AnnouncementStep::Connections(..) | AnnouncementStep::Subjects(..) => SYNC_PAGE_DEADLINE_MS,
            AnnouncementStep::Begin | AnnouncementStep::End(..) | AnnouncementStep::Digest => SYNC_DEADLINE_MS,
        };
        let request = Announce { partition, instance: self.registry.instance().clone(), step };
        self.homes.announce(request, Duration::from_millis(deadline_ms)).await.ok_or(HomeLost)
    }

    /// Makes one announcement.
    pub(super) async fn announce(self: &Arc<Self>, partition: PartitionId) -> Result<SyncEvent, HomeLost> {
        let AnnouncementReply::Begun { id, number, stale } = self.send_step(partition, AnnouncementStep::Begin).await?
        else {
            return Err(HomeLost);
        };
        let leader_term = id.leader_term.clone();
        if injected_bugs::is_active(InjectedBug::ReAnnounceDropped) {
            return Ok(SyncEvent::Announced { leader_term, number, stale });
        }
        // Listing a large group takes long, so rosters start over only if they may have missed an update.
        if !self.await_barrier(partition, StreamPosition { term: leader_term.id(), number }, BARRIER_WAIT_MS).await {
            self.directory.list_again(partition);
        }
        // Read the state only after `Begin`: it includes every earlier watch, and every later watch goes to a home that has begun to record
        // them.
        let outdated_viewers = self.registry.listeners(partition);
        let mut announcing = Announcing { sync: self, partition, id, stale, outdated_viewers };
        announcing.send_all().await?;
        let Announcing { mut stale, outdated_viewers, .. } = announcing;
        stale = stale || self.refresh_viewers(&outdated_viewers).await != Ok(true);
        if !stale {
            self.on(partition, SyncEvent::Subscribed(leader_term.clone(), number));
        }
        (self.announce_rooms)(partition, leader_term.clone()).await.then_some(()).ok_or(HomeLost)?;
        self.check_observers(partition).await?;
        self.subscribe_private(&off_worker(|| self.registry.private_users(partition))).await.map_err(|_| HomeLost)?;
        let is_first = self.lock(partition).is_some_and(|sync| !sync.has_announced());
        (if is_first { &self.full_announcements } else { &self.resumed_announcements }).fetch_add(1, Ordering::Relaxed);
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
}
