//! Answers the questions of nodes, and registers their subscriptions.
//!
//! All viewers of a request share one lease check, one message to the actor and one read per partition and time slice.

use super::{
    rows::{StoredRows, UserRows as _},
    views::{ResponseBudget, answer},
};
use crate::{
    base::limits::SUBSCRIBE_SLICE_US,
    home::partition::HomePartition,
    wire::{
        batch::{PartitionQuestions, SubscribeBatch},
        error::HomeError,
        subscription::{Answers, Question, Source},
    },
};
use rollcall_cluster::View;
use rollcall_presence::{NodeInstance, UserId};
use std::{sync::Arc, time::Duration};
use tokio::{
    task::{consume_budget, yield_now},
    time::Instant,
};

const SLICE: Duration = Duration::from_micros(SUBSCRIBE_SLICE_US);
/// The parts that are prefetched together, and the most users among them. That is a fraction of a slice, and of the CPU's cache.
const PREFETCHED_PARTS: usize = 16;
const PREFETCHED_USERS: usize = 64;

/// The users of `questions` that the node has yet to be subscribed to.
pub(crate) fn new_subjects<'a>(questions: impl IntoIterator<Item = &'a Question>) -> Vec<UserId> {
    questions.into_iter().filter(|question| !question.is_subscribed).map(|question| question.user.clone()).collect()
}

/// Reads the answers of one partition. The caller has registered the subscriptions, unless this is a replica.
pub(crate) fn read_answers(
    home: &HomePartition,
    viewer: Option<&UserId>,
    questions: &[Question],
    source: Source,
) -> Result<Answers, HomeError> {
    home.read_rows(|rows| {
        let answers = rows.view.batch(|| answer(rows, viewer, questions, &mut ResponseBudget::default()))?;
        Ok(Answers { source, revision: rows.revision(), barrier: None, answers })
    })?
}

/// Waits until the actor has sent what the store had when `answers` were read, if they have newer lists than the node.
///
/// The node can use such an answer only after the edits in between. Without this wait, it would often have to ask for the whole lists.
pub(crate) async fn await_edits(home: &HomePartition, questions: &[Question], answers: &Answers) {
    let has_new_lists = questions.iter().zip(&answers.answers).any(|(question, answer)| {
        question
            .known
            .zip(answer.view.as_ref())
            .is_some_and(|(known, view)| known.lists_revision != view.lists_revision)
    });
    if has_new_lists {
        let _only_saves_work = home.mailbox.ask(|_, _| ()).await;
    }
}

/// The questions of one viewer for one partition, and their place in the response.
struct Part<'a> {
    viewer: Option<&'a UserId>,
    wanted: &'a PartitionQuestions,
    answers: &'a mut Option<Answers>,
}

/// What the parts of one request share.
struct Serving<'a> {
    instance: &'a NodeInstance,
    slice_end: Instant,
    budget: ResponseBudget,
}

/// Serves `requests`, which come from one node, and returns the answers for each partition of each request.
///
/// They are `None` if this node does not hold the lease, the actor must respond first, the response is full, or the store cannot be read.
/// A [`Subscribe`](crate::requests::watches::Subscribe) handles those cases.
pub(crate) async fn serve_subscribes(
    homes: &[Arc<HomePartition>],
    requests: &[SubscribeBatch],
) -> Vec<Option<Answers>> {
    let mut response = vec![None; requests.iter().map(|request| request.partitions.len()).sum()];
    let Some(SubscribeBatch { instance, .. }) = requests.first() else { return response };
    let mut serving = Serving { instance, slice_end: Instant::now() + SLICE, budget: ResponseBudget::default() };
    let mut parts = by_partition(requests, &mut response);
    for parts in parts.chunk_by_mut(|one, other| one.wanted.partition == other.wanted.partition) {
        if let Some(home) = homes.get(usize::from(parts[0].wanted.partition.0)) {
            home.guard_async("subscribing", serving.serve(home, parts)).await;
        }
    }
    response
}

fn by_partition<'a>(requests: &'a [SubscribeBatch], response: &'a mut [Option<Answers>]) -> Vec<Part<'a>> {
    let all = requests.iter().flat_map(|of| of.partitions.iter().map(move |wanted| (of.viewer.as_ref(), wanted)));
    let mut parts = Vec::with_capacity(response.len());
    parts.extend(all.zip(response).map(|((viewer, wanted), answers)| Part { viewer, wanted, answers }));
    parts.sort_by_key(|part| part.wanted.partition);
    parts
}

impl Serving<'_> {
    /// Serves the parts of one partition.
    async fn serve(&mut self, home: &HomePartition, parts: &mut [Part<'_>]) {
        if home.is_suspended() || !home.group.is_confirmed() {
            return;
        }
        let Some(barrier) = home.mailbox.stream_position(self.instance) else { return };
        // Sent before the read, so that the node gets every change that is applied after the read.
        let users = new_subjects(parts.iter().flat_map(|part| &part.wanted.questions));
        if !users.is_empty() && !home.mailbox.try_watch(self.instance, users) {
            return;
        }
        let mut rest = &mut *parts;
        while !rest.is_empty() && !self.budget.is_spent() {
            let Ok(served) = home.read_rows(|rows| self.read_slice(rows, rest)) else { break };
            rest = &mut rest[served..];
            if Instant::now() < self.slice_end {
                consume_budget().await;
            } else {
                // A busy worker polls its sockets only every few dozen tasks, which is long enough for Raft groups to lose their leaders.
                yield_now().await;
                self.slice_end = Instant::now() + SLICE;
            }
        }
        for Part { wanted, answers, .. } in parts {
            if let Some(answers) = answers {
                answers.barrier = Some(barrier);
                await_edits(home, &wanted.questions, answers).await;
            }
        }
    }

    /// Answers parts until the time slice ends, and at least one. Returns how many.
    fn read_slice(&mut self, rows: &StoredRows<'_>, parts: &mut [Part<'_>]) -> usize {
        let (revision, mut served) = (rows.revision(), 0_usize);
        let mut is_over = false;
        while served < parts.len() && !is_over {
            if served.is_multiple_of(PREFETCHED_PARTS) {
                prefetch(rows.view, &parts[served..parts.len().min(served + PREFETCHED_PARTS)]);
            }
            let Part { viewer, wanted, answers } = &mut parts[served];
            let read = answer(rows, *viewer, &wanted.questions, &mut self.budget);
            **answers = read.ok().map(|answers| Answers { source: Source::Home, revision, barrier: None, answers });
            is_over = !wanted.questions.is_empty() && (self.budget.is_spent() || Instant::now() >= self.slice_end);
            served += 1;
        }
        served
    }
}

fn prefetch(view: &View<'_>, parts: &[Part<'_>]) {
    let users = || parts.iter().flat_map(|part| &part.wanted.questions).take(PREFETCHED_USERS).map(|of| &of.user);
    if users().count() > 2 {
        let viewers = parts.iter().filter(|part| !part.wanted.questions.is_empty()).filter_map(|part| part.viewer);
        view.prefetch(&Vec::from_iter(users()), &Vec::from_iter(viewers));
    }
}
