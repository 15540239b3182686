//! Lists the users of a partition that have changed: from memory if possible, otherwise by a scan
//! of the store.
//!
//! Each record stores the revision of its presence's last change, so "who has changed since" needs no list of its own.

use crate::{
    base::limits::{CHANGES_SCAN_MS, CHANGES_SCAN_USERS, CHANGES_STEP_USERS, CHANGES_WAIT_MS, SUBJECTS_PER_REQUEST},
    home::{actors::mailbox::Mailbox, replica::Replica, webhooks::store::WebhookStore},
    wire::{
        change_feed::{ChangedPresence, ChangesReply},
        error::HomeError,
    },
};
use rollcall_cluster::{ReadError, View};
use rollcall_presence::{Intent, PublicPresence, Status, UserId, UserRecord, limits::RESTORED_VERSION_GAP};
use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// The latest deletions among which a user's is searched: a millisecond or two, during which no entry can be applied.
const SEARCHED_DELETIONS: usize = 1_024;

fn stored_presence(user: &UserId, record: &UserRecord) -> ChangedPresence {
    ChangedPresence { presence: PublicPresence::of(user, record), revision: record.revisions.presence }
}

/// The presence of a user as it is now. One without a record was deleted with the change that led to `revision`.
fn presence_at(view: &View<'_>, user: &UserId, revision: u64) -> Result<ChangedPresence, ReadError> {
    Ok(view.record(user)?.map_or_else(|| deleted_presence(user, revision), |record| stored_presence(user, &record)))
}

fn deleted_presence(user: &UserId, revision: u64) -> ChangedPresence {
    ChangedPresence {
        presence: PublicPresence { version: revision, ..PublicPresence::never_seen(user.clone()) },
        revision,
    }
}

/// Whether a reader that starts over needs this presence.
fn shows_anything(presence: &PublicPresence) -> bool {
    presence.status != Status::Offline || presence.text.is_some() || !presence.meta.is_empty()
}

pub struct ChangeFeed {
    replica: Arc<Replica>,
    mailbox: Arc<Mailbox>,
    webhooks: Arc<WebhookStore>,
    /// Scans of all users that were started.
    full_scans: AtomicU64,
}

impl ChangeFeed {
    pub(crate) fn new(replica: Arc<Replica>, mailbox: Arc<Mailbox>, webhooks: Arc<WebhookStore>) -> Self {
        Self { replica, mailbox, webhooks, full_scans: AtomicU64::new(0) }
    }

    /// The current presences of `users`. A deleted user has the version of the deletion, or the current revision if that is not recent.
    pub(crate) fn current_presences(&self, users: &[UserId]) -> Result<Vec<ChangedPresence>, HomeError> {
        let read = |view: &View<'_>| -> Result<Vec<ChangedPresence>, ReadError> {
            let mut presences = users.iter().map(|user| presence_at(view, user, 0)).collect::<Result<Vec<_>, _>>()?;
            if presences.iter().any(|changed| changed.revision == 0) {
                let deleted = view.last_deleted_users(SEARCHED_DELETIONS)?;
                for changed in presences.iter_mut().filter(|changed| changed.revision == 0) {
                    let user = &changed.presence.user;
                    let deletion = deleted.iter().find(|(_, deleted)| deleted == user);
                    *changed =
                        deleted_presence(user, deletion.map_or(view.ledger().revision, |(revision, _)| *revision));
                }
            }
            Ok(presences)
        };
        Ok(self.replica.group.read(read)??)
    }

    /// The current revision of the partition.
    pub(crate) fn revision(&self) -> Result<u64, HomeError> {
        Ok(self.replica.group.read(|view| view.ledger().revision)?)
    }

    /// Whether this replica knows of a restore, recovery or repair that has raised the revision.
    pub(crate) fn is_raised(&self) -> bool {
        self.revision().is_ok_and(|revision| revision >= RESTORED_VERSION_GAP)
    }

    pub(crate) async fn raise_revision(&self) -> Result<(), HomeError> {
        if !self.webhooks.propose_for_partition(Intent::RaiseRevision).await {
            return Err(HomeError::OutcomeUnknown);
        }
        self.webhooks.table.notify();
        Ok(())
    }

    /// Whether all changes since `revision` are known. Versions jump when a user is restored or lost replicas are given
    /// up, and deletions are forgotten after a day.
    fn is_known_since(&self, revision: u64) -> Result<bool, HomeError> {
        let (current, forgotten) = self.replica.group.read(|view| (view.ledger().revision, view.pruned_deletion()))?;
        Ok((forgotten?..=current).contains(&revision) && current - revision < RESTORED_VERSION_GAP)
    }

    /// The changes after `revision`, oldest first. Waits a while for one if there is none.
    pub(crate) async fn changes_after(&self, revision: u64) -> Result<ChangesReply, HomeError> {
        let latest = self.mailbox.ask(|state, cx| {
            state.changes.note_reader(cx.now.monotonic_ms);
            state.changes.latest()
        });
        let mut latest = latest.await?;
        if !self.is_known_since(revision)? {
            return Ok(ChangesReply::Unknown);
        }
        let wait = latest.wait_for(|latest| *latest > revision);
        let _ = tokio::time::timeout(Duration::from_millis(CHANGES_WAIT_MS), wait).await.map(drop);
        let changes = self.mailbox.ask(move |state, _| state.changes.after(revision, SUBJECTS_PER_REQUEST)).await?;
        // A restore may have happened during the wait.
        if !self.is_known_since(revision)? {
            return Ok(ChangesReply::Unknown);
        }
        let Some(changes) = changes else {
            return Ok(ChangesReply::Evicted);
        };
        let up_to = changes.last().map_or(revision, |(last, _)| *last);
        // Each user once, with the latest state.
        let mut seen = HashSet::new();
        let latest: Vec<&(u64, UserId)> = changes.iter().rev().filter(|(_, user)| seen.insert(user)).collect();
        let presences = self.replica.group.read(|view| {
            latest.iter().rev().map(|(revision, user)| presence_at(view, user, *revision)).collect::<Result<_, _>>()
        })??;
        Ok(ChangesReply::Changed { presences, up_to, next: None })
    }

    /// A page of the users that have changed since `revision`, in the order of their ids. With `is_shown`, only those who [show anything](shows_anything).
    /// The users who were deleted after `deleted_after` come first, and may fill the page.
    pub(crate) async fn changed_since(
        &self,
        revision: u64,
        after: Option<UserId>,
        is_shown: bool,
        deleted_after: Option<u64>,
    ) -> Result<ChangesReply, HomeError> {
        // `up_to` is determined before anything is read from the store, so that what is read includes it.
        let from = after.clone();
        let page = self.mailbox.ask(move |state, cx| {
            state.changes.note_reader(cx.now.monotonic_ms);
            if is_shown { None } else { state.changes.since(revision, from.as_ref()) }
        });
        let page = page.await?;
        let up_to = page.as_ref().map_or_else(|| self.revision(), |page| Ok(page.up_to))?;
        let (mut presences, mut unfinished) = (Vec::new(), None);
        if let Some(deleted_after) = deleted_after {
            (presences, unfinished) = self.read_deletions(deleted_after, SUBJECTS_PER_REQUEST).await?;
        }
        // Only now, because deletions may be forgotten between two steps.
        if !is_shown && !self.is_known_since(revision)? {
            return Ok(ChangesReply::Unknown);
        }
        if let Some(last) = unfinished {
            return Ok(ChangesReply::Deleted { presences, last });
        }
        let next = match page {
            Some(page) => {
                self.read_presences(&page.users, &mut presences).await?;
                page.next
            }
            None => self.scan(revision, after, is_shown, &mut presences).await?,
        };
        Ok(ChangesReply::Changed { presences, up_to, next })
    }

    /// The presences of up to `limit` users who were deleted after a revision. If there may be more, also the revision of the last.
    async fn read_deletions(
        &self,
        mut after: u64,
        limit: usize,
    ) -> Result<(Vec<ChangedPresence>, Option<u64>), HomeError> {
        let mut presences = Vec::new();
        while presences.len() < limit {
            let wanted = limit.min(presences.len() + CHANGES_STEP_USERS);
            self.replica.group.read(|view| {
                for (revision, user) in view.deleted_users(after, wanted - presences.len())? {
                    presences.push(presence_at(view, &user, revision)?);
                    after = revision;
                }
                Ok::<_, ReadError>(())
            })??;
            if presences.len() < wanted {
                return Ok((presences, None));
            }
            tokio::task::yield_now().await;
        }
        Ok((presences, Some(after)))
    }

    /// Appends the presences of `users`. One that was deleted in the meantime is skipped: the deletion is a later change.
    async fn read_presences(&self, users: &[UserId], presences: &mut Vec<ChangedPresence>) -> Result<(), HomeError> {
        for step in users.chunks(CHANGES_STEP_USERS) {
            self.replica.group.read(|view| {
                for user in step {
                    presences.extend(view.record(user)?.map(|record| stored_presence(user, &record)));
                }
                Ok::<_, ReadError>(())
            })??;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Scans the store for one page of changed users, and appends their presences. Returns the user after which the next page begins.
    async fn scan(
        &self,
        revision: u64,
        mut after: Option<UserId>,
        is_shown: bool,
        presences: &mut Vec<ChangedPresence>,
    ) -> Result<Option<UserId>, HomeError> {
        self.full_scans.fetch_add(u64::from(after.is_none()), Ordering::Relaxed);
        let until = self.replica.clock.monotonic_ms() + CHANGES_SCAN_MS;
        for _ in 0..CHANGES_SCAN_USERS / CHANGES_STEP_USERS {
            let found =
                self.replica.group.read(|view| view.changed_users(revision, after.as_ref(), CHANGES_STEP_USERS))??;
            let wanted = found.presences.into_iter().filter(|(_, presence)| !is_shown || shows_anything(presence));
            presences.extend(wanted.map(|(revision, presence)| ChangedPresence { presence, revision }));
            if found.is_end {
                return Ok(None);
            }
            after = found.last;
            if presences.len() >= SUBJECTS_PER_REQUEST || self.replica.clock.monotonic_ms() >= until {
                break;
            }
            tokio::task::yield_now().await;
        }
        Ok(after)
    }

    /// How many scans of all users of the partition the change feed and webhooks have started on this node.
    pub fn full_scans(&self) -> u64 {
        self.full_scans.load(Ordering::Relaxed)
    }
}
