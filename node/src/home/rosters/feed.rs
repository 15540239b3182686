//! Serves a poll of the member feed: waits for a change, and reads the states of members from the store.

use crate::{
    base::limits::{FEED_CHECK_PARTITION_MS, FEED_LONG_WAIT_MS, FEED_PART_BYTES, FEED_READS_PER_POLL},
    home::{actors::mailbox::Mailbox, reads::public_presence, replica::Replica, term::PendingChange},
    wire::{
        error::HomeError,
        member_feed::{FeedCursor, FeedJob, FeedReply, FeedRequest, JobResult, MemberChange, MemberState},
    },
};
use rollcall_cluster::{ReadError, View};
use rollcall_presence::{GroupId, ListKind, NodeInstance, Status, UserId, UserRecord, ring::fingerprint};
use std::{collections::HashSet, sync::Arc, time::Duration};

/// What one part of a response may still take.
struct Budget {
    bytes: usize,
    reads: usize,
}

impl Budget {
    fn new() -> Self {
        Self { bytes: FEED_PART_BYTES, reads: FEED_READS_PER_POLL }
    }

    fn is_spent(&self) -> bool {
        self.bytes == 0 || self.reads == 0
    }

    fn count_read(&mut self) {
        self.reads = self.reads.saturating_sub(1);
    }

    /// Counts an upper estimate of the encoded size.
    fn count_state(&mut self, MemberState { presence, groups, blocks }: &MemberState) {
        let texts = presence.user.len() + presence.text.as_deref().map_or(0, str::len) + presence.meta.as_json().len();
        let lists = groups.iter().map(|group| group.len() + 1).sum::<usize>() + 9 * blocks.len();
        self.bytes = self.bytes.saturating_sub(64 + texts + 33 * presence.devices.len() + lists);
    }
}

pub(crate) struct MemberFeed {
    replica: Arc<Replica>,
    mailbox: Arc<Mailbox>,
}

impl MemberFeed {
    pub(crate) fn new(replica: Arc<Replica>, mailbox: Arc<Mailbox>) -> Self {
        Self { replica, mailbox }
    }

    /// Whether `cursor` is known to cover every change that was acknowledged before this call.
    pub(crate) async fn check_cursor(&self, instance: NodeInstance, cursor: FeedCursor) -> bool {
        let check = async {
            self.replica.confirm_lease().await?;
            self.mailbox.ask(move |state, cx| state.members.check_cursor(&instance, &cursor, cx.now.monotonic_ms)).await
        };
        matches!(tokio::time::timeout(Duration::from_millis(FEED_CHECK_PARTITION_MS), check).await, Ok(Ok(true)))
    }

    /// Serves a poll. `None` tells the node to begin a new subscription.
    pub(crate) async fn serve_member_feed(&self, request: FeedRequest) -> Result<Option<FeedReply>, HomeError> {
        let request = Arc::new(request);
        let poll = Arc::clone(&request);
        // The jobs are registered before the store is read, so that every change after the read is queued for the node.
        let begun = self.mailbox.ask(move |state, cx| state.members.begin_poll(&poll, cx.now.monotonic_ms));
        let Some(changed) = begun.await? else { return Ok(None) };
        if request.jobs.is_empty() && request.wait_ms > 0 {
            let wait = Duration::from_millis(request.wait_ms.min(FEED_LONG_WAIT_MS));
            let _changed_or_timed_out = tokio::time::timeout(wait, changed).await;
        }
        // No other home has acknowledged a change until now, and this one queues each change before it acknowledges it.
        self.replica.confirm_lease().await?;
        let poll = Arc::clone(&request);
        let backlog = self.mailbox.ask(move |state, _| state.members.backlog(&poll.instance, poll.sequence));
        let Some(backlog) = backlog.await? else { return Ok(None) };
        let (changes, taken) = self.replica.group.read(|view| read_changes(view, backlog.changes))??;
        let results = self.replica.group.read(|view| run_jobs(view, &request.jobs))??;
        let mut cursor = backlog.cursor;
        cursor.position += taken as u64;
        Ok(Some(FeedReply { cursor, changes, is_current: taken == backlog.total, results }))
    }
}

fn member_state(view: &View<'_>, user: &UserId, record: Option<&UserRecord>) -> Result<MemberState, ReadError> {
    let groups = view.groups(user)?.to_vec();
    let mut blocks = Vec::new();
    if let Some(record) = record.filter(|record| record.blocks > 0 && !groups.is_empty()) {
        let blocked = view.list(user, ListKind::Blocks, None, record.blocks as usize)?;
        blocks.extend(blocked.iter().map(|(other, _)| fingerprint(other)));
        blocks.sort_unstable();
    }
    Ok(MemberState { presence: public_presence(user, record), groups, blocks })
}

fn read_user(view: &View<'_>, user: &UserId, budget: &mut Budget) -> Result<MemberState, ReadError> {
    let state = member_state(view, user, view.resident_record(user)?.as_deref())?;
    budget.count_read();
    budget.count_state(&state);
    Ok(state)
}

/// The current states of the first `pending` users, and how many entries that covers.
fn read_changes(view: &View<'_>, pending: Vec<PendingChange>) -> Result<(Vec<MemberChange>, usize), ReadError> {
    let (mut changes, mut taken, mut seen, mut budget) = (Vec::new(), 0, HashSet::new(), Budget::new());
    for PendingChange { user, left } in pending {
        if budget.is_spent() {
            break;
        }
        taken += 1;
        if seen.insert(user.clone()) || !left.is_empty() {
            budget.bytes = budget.bytes.saturating_sub(left.iter().map(|group| group.len() + 1).sum());
            changes.push(MemberChange { state: read_user(view, &user, &mut budget)?, left });
        }
    }
    Ok((changes, taken))
}

/// The results of the first jobs.
fn run_jobs(view: &View<'_>, jobs: &[FeedJob]) -> Result<Vec<JobResult>, ReadError> {
    let (mut results, mut budget) = (Vec::new(), Budget::new());
    for job in jobs {
        let result = match job {
            FeedJob::Track(user) => JobResult::User(Box::new(read_user(view, user, &mut budget)?)),
            FeedJob::List { group, after } => read_page(view, group, after.as_ref(), &mut budget)?,
            FeedJob::Untrack(_) | FeedJob::Unsubscribe(_) => JobResult::Done,
        };
        results.push(result);
        if budget.is_spent() {
            break;
        }
    }
    Ok(results)
}

/// Reads members until the group or the budget ends.
fn read_page(
    view: &View<'_>,
    group: &GroupId,
    after: Option<&UserId>,
    budget: &mut Budget,
) -> Result<JobResult, ReadError> {
    let mut online = Vec::new();
    for user in view.group_members(group, after, budget.reads)? {
        // This loads nobody into memory: most members of a large group are offline, and would evict active users.
        if let Some(record) = view.record(&user)?.filter(|record| record.shown.status != Status::Offline) {
            let state = member_state(view, &user, Some(&record))?;
            budget.count_state(&state);
            online.push(state);
        }
        budget.count_read();
        if budget.is_spent() {
            return Ok(JobResult::Page { online, last: Some(user) });
        }
    }
    budget.count_read();
    Ok(JobResult::Page { online, last: None })
}
