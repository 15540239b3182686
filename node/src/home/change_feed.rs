//! Lists the users of a partition that have changed: recent changes from memory, older ones from the store.
//!
//! A presence's version is the revision of the partition that made it, so "who has changed since" needs no list of its own.

use super::partition::HomePartition;
use crate::{
    limits::{BY_STATUS_STEP_USERS, CHANGES_KEPT, CHANGES_SCAN_USERS, CHANGES_WAIT_MS, SUBJECTS_PER_REQUEST},
    messages::{
        change_feed::{ChangesReply, ChangesRequest},
        request::{HomeError, HomeReply},
    },
};
use parking_lot::Mutex;
use rollcall_cluster::{ReadError, View};
use rollcall_presence::{CommandReply, Outcome, PublicPresence, Status, UserId, limits::RESTORED_VERSION_GAP};
use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::sync::watch;

/// The latest changes of public presences in a partition.
#[derive(Debug)]
pub(super) struct RecentChanges {
    /// Each change, with the revision that it led to.
    changes: Mutex<KeptChanges>,
    latest: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct KeptChanges {
    users: VecDeque<(u64, UserId)>,
    /// All changes after this revision are here; `None` while this node is not the home.
    complete_after: Option<u64>,
}

impl KeptChanges {
    fn push(&mut self, revision: u64, user: &UserId) {
        if self.complete_after.is_none_or(|after| revision <= after) {
            return;
        }
        self.users.push_back((revision, user.clone()));
        if self.users.len() > CHANGES_KEPT
            && let Some((oldest, _)) = self.users.pop_front()
        {
            self.complete_after = Some(oldest);
        }
    }
}

impl Default for RecentChanges {
    fn default() -> Self {
        Self { changes: Mutex::default(), latest: watch::Sender::new(0) }
    }
}

impl RecentChanges {
    /// This node is the home from this revision on.
    fn begin(&self, revision: u64) {
        *self.changes.lock() = KeptChanges { complete_after: Some(revision), ..KeptChanges::default() };
    }

    /// Another node is the home.
    pub(super) fn end(&self) {
        *self.changes.lock() = KeptChanges::default();
    }

    /// Records these changes, each with the revision that it led to, and wakes the waiting requests.
    fn extend<'a>(&self, changed: impl Iterator<Item = (u64, &'a UserId)>) {
        let mut latest = None;
        {
            let mut kept = self.changes.lock();
            for (revision, user) in changed {
                kept.push(revision, user);
                latest = Some(revision);
            }
        }
        if let Some(latest) = latest {
            self.latest.send_replace(latest);
        }
    }

    /// Up to `limit` changes after `revision`; `None` if not all of them are known.
    fn after(&self, revision: u64, limit: usize) -> Option<Vec<(u64, UserId)>> {
        let kept = self.changes.lock();
        kept.complete_after.filter(|after| revision >= *after)?;
        let first = kept.users.partition_point(|(of, _)| *of <= revision);
        Some(kept.users.range(first..).take(limit).cloned().collect())
    }
}

/// The presence of a user as it is now. One without a record was deleted with the change that led to `revision`.
fn presence_at(view: &View<'_>, user: &UserId, revision: u64) -> Result<PublicPresence, ReadError> {
    Ok(match view.record(user)? {
        Some(record) => PublicPresence::of(user, &record),
        None => PublicPresence { version: revision, ..PublicPresence::never_seen(user.clone()) },
    })
}

impl HomePartition {
    /// Begins to remember changes. Nothing is applied while the revision is read.
    pub(super) fn begin_changes(&self) {
        // Without a replica here there is nothing to remember.
        let _ = self.group.read(|view| self.changes.begin(view.ledger().revision));
    }

    /// Remembers which public presences the outcomes have changed.
    pub(super) fn record_changes(&self, outcomes: &[Arc<Outcome>]) {
        if outcomes.iter().any(|outcome| matches!(outcome.reply, Ok(CommandReply::Restored(_)))) {
            self.webhooks.notify();
        }
        let changed = outcomes.iter().filter(|outcome| outcome.presence.is_some());
        self.changes.extend(changed.map(|outcome| (outcome.revision, &outcome.user)));
    }

    /// Serves a change feed request.
    pub(super) async fn serve_changes(&self, request: ChangesRequest) -> Result<HomeReply, HomeError> {
        self.confirm_lease().await?;
        let reply = match request {
            ChangesRequest::Now => ChangesReply::At(self.revision()?),
            ChangesRequest::After(revision) => self.changes_after(revision).await?,
            ChangesRequest::SaveProgress { webhook, revision } => {
                if !self.save_progress(&webhook, revision).await {
                    return Err(HomeError::OutcomeUnknown);
                }
                ChangesReply::At(revision)
            }
            ChangesRequest::RequestReset { webhook } => {
                self.request_reset(webhook);
                ChangesReply::At(self.revision()?)
            }
            ChangesRequest::UpdateWebhook { webhook, update } => {
                ChangesReply::At(self.serve_webhook_update(&webhook, update).await?)
            }
            ChangesRequest::ClaimReset { webhook, node } => ChangesReply::At(self.claim_reset(webhook, node)?),
            ChangesRequest::Since { revision, after, is_shown } => {
                self.changed_since(revision, after, is_shown).await?
            }
        };
        Ok(HomeReply::Changes(Box::new(reply)))
    }

    /// The current presences of `users`. A deleted user has the version of the deletion, or the current revision once that is forgotten.
    pub(crate) fn current_presences(&self, users: &[UserId]) -> Result<Vec<PublicPresence>, HomeError> {
        let read = |view: &View<'_>| -> Result<Vec<PublicPresence>, ReadError> {
            let mut presences = users.iter().map(|user| presence_at(view, user, 0)).collect::<Result<Vec<_>, _>>()?;
            if presences.iter().any(|presence| presence.version == 0) {
                let deleted = view.deleted_users(0, usize::MAX)?;
                for presence in presences.iter_mut().filter(|presence| presence.version == 0) {
                    let deletion = deleted.iter().rfind(|(_, user)| *user == presence.user);
                    presence.version = deletion.map_or(view.ledger().revision, |(revision, _)| *revision);
                }
            }
            Ok(presences)
        };
        Ok(self.group.read(read)??)
    }

    /// The current revision of the partition.
    pub(crate) fn revision(&self) -> Result<u64, HomeError> {
        Ok(self.group.read(|view| view.ledger().revision)?)
    }

    /// Whether all changes since `revision` are known. Versions jump when a user is restored or lost replicas are given
    /// up, and deletions are forgotten after a day.
    fn is_known_since(&self, revision: u64) -> Result<bool, HomeError> {
        let (current, forgotten) = self.group.read(|view| (view.ledger().revision, view.pruned_deletion()))?;
        Ok((forgotten?..=current).contains(&revision) && current - revision < RESTORED_VERSION_GAP)
    }

    /// The changes after `revision`, oldest first. Waits a while for one if there is none.
    async fn changes_after(&self, revision: u64) -> Result<ChangesReply, HomeError> {
        if !self.is_known_since(revision)? {
            return Ok(ChangesReply::Unknown);
        }
        let mut latest = self.changes.latest.subscribe();
        let wait = latest.wait_for(|latest| *latest > revision);
        let _ = tokio::time::timeout(Duration::from_millis(CHANGES_WAIT_MS), wait).await.map(drop);
        // A restore may have happened during the wait.
        if !self.is_known_since(revision)? {
            return Ok(ChangesReply::Unknown);
        }
        let Some(changes) = self.changes.after(revision, SUBJECTS_PER_REQUEST) else {
            return Ok(ChangesReply::Evicted);
        };
        let up_to = changes.last().map_or(revision, |(last, _)| *last);
        // Each user once, with the latest state.
        let mut seen = HashSet::new();
        let latest: Vec<&(u64, UserId)> = changes.iter().rev().filter(|(_, user)| seen.insert(user)).collect();
        let presences = self.group.read(|view| {
            latest.iter().rev().map(|(revision, user)| presence_at(view, user, *revision)).collect::<Result<_, _>>()
        })??;
        Ok(ChangesReply::Changed { presences, up_to, next: None })
    }

    /// A page of the users that have changed since `revision`, in the order of their ids. With `is_shown`, only users that are not offline.
    /// The first page also has deleted users.
    async fn changed_since(
        &self,
        revision: u64,
        mut after: Option<UserId>,
        is_shown: bool,
    ) -> Result<ChangesReply, HomeError> {
        let (mut presences, up_to) = (Vec::new(), self.revision()?);
        // A client that requests all shown users starts over, so it needs no deletions.
        if !is_shown && !self.is_known_since(revision)? {
            return Ok(ChangesReply::Unknown);
        }
        if after.is_none() && !is_shown {
            presences = self.group.read(|view| {
                let gone = view.deleted_users(revision, usize::MAX)?;
                gone.iter().map(|(revision, user)| presence_at(view, user, *revision)).collect::<Result<Vec<_>, _>>()
            })??;
        }
        for _ in 0..CHANGES_SCAN_USERS / BY_STATUS_STEP_USERS {
            let found =
                self.group.read(|view| view.changed_users(revision, after.as_ref(), BY_STATUS_STEP_USERS))??;
            presences.extend(found.presences.into_iter().filter(|one| !is_shown || one.status != Status::Offline));
            if found.is_end {
                return Ok(ChangesReply::Changed { presences, up_to, next: None });
            }
            after = found.last;
            if presences.len() >= SUBJECTS_PER_REQUEST {
                break;
            }
            tokio::task::yield_now().await;
        }
        Ok(ChangesReply::Changed { presences, up_to, next: after })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod tests {
    use super::*;

    fn user(number: u64) -> UserId {
        UserId::new(&format!("user-{number}")).unwrap()
    }

    #[test]
    fn every_change_of_a_batch_is_remembered_until_there_are_too_many() {
        let (recent, users) = (RecentChanges::default(), (0..=CHANGES_KEPT as u64 + 10).map(user).collect::<Vec<_>>());
        let change = |revision: u64| (revision, &users[usize::try_from(revision).unwrap()]);
        recent.extend([change(7)].into_iter());
        assert_eq!(recent.after(7, 10), None, "another node is the home");
        recent.begin(7);
        recent.extend((6..=10).map(change));
        let revisions = |after| recent.after(after, 10).map(|all| all.iter().map(|one| one.0).collect::<Vec<_>>());
        assert_eq!((revisions(7), revisions(9), revisions(10)), (Some(vec![8, 9, 10]), Some(vec![10]), Some(vec![])));
        assert_eq!(revisions(6), None, "it may have missed some before it was the home");
        assert_eq!(*recent.latest.borrow(), 10);
        recent.extend((11..=CHANGES_KEPT as u64 + 8).map(change));
        assert_eq!((revisions(7), revisions(8).map(|all| all.len())), (None, Some(10)), "the oldest are forgotten");
    }
}
