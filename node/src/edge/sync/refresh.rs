//! Reads what this node holds of users from their homes: the views of subjects, the lists of viewers, and private states.

use super::driver::HomeSync;
use crate::{
    base::limits::{GRACE_USERS_PER_REQUEST, SUBJECTS_PER_REQUEST, SUBSCRIBE_ATTEMPTS},
    edge::{
        local_rooms::events::KnownUser,
        outboxes::{
            outbox::Outbox,
            subject::{Answered, Asked, Subject},
        },
    },
    requests::watches::{ReadViewers, SubscribePrivate},
    wire::{
        error::HomeError,
        subscription::{Answers, Question, Source},
        user_view::ViewWithBlocks,
    },
};
use rollcall_presence::UserId;
use std::{collections::VecDeque, sync::Arc};

/// Asks about `subjects` in pages, with `send`, and applies the answers. Returns whether the home has confirmed all of them itself.
pub(super) async fn refresh_subjects<E, F: Future<Output = Result<Answers, E>>>(
    subjects: &[Arc<Subject>],
    page_size: usize,
    question: fn(&Subject) -> (Question, Asked),
    send: impl Fn(Vec<Question>) -> F,
) -> Result<bool, E> {
    let mut queue = VecDeque::from_iter(subjects.iter().map(|subject| (subject, 1)));
    let mut is_confirmed = true;
    while !queue.is_empty() {
        let (questions, asked): (_, Vec<_>) =
            queue.iter().take(page_size).map(|(subject, _)| question(subject)).unzip();
        let Answers { source, revision, answers, .. } = send(questions).await?;
        is_confirmed &= source == Source::Home;
        for (answer, asked) in answers.iter().zip(asked) {
            let Some((subject, attempt)) = queue.pop_front() else { break };
            match subject.apply_answer_for_all(&Answered { asked, answer, revision, source }) {
                Ok(()) => {}
                Err(_) if attempt < SUBSCRIBE_ATTEMPTS => queue.push_back((subject, attempt + 1)),
                Err(_) => is_confirmed = false,
            }
        }
    }
    Ok(is_confirmed)
}

impl HomeSync {
    /// Gives an outbox the lists of its viewer.
    pub(crate) fn set_viewer(&self, outbox: &Outbox, ViewWithBlocks { view, blocks }: &ViewWithBlocks) {
        outbox.set_viewer_lists(view, blocks, self.registry.subjects().lease(self.homes.partition_of(view.user())));
    }

    /// Reads the lists of the viewers of `outboxes`, who belong to one partition. Returns whether their home has confirmed them.
    pub(crate) async fn refresh_viewers(&self, mut outboxes: &[Arc<Outbox>]) -> Result<bool, HomeError> {
        while let Some(first) = outboxes.first() {
            let known =
                |outbox: &Arc<Outbox>| (outbox.viewer().user.clone(), outbox.viewer_lists(|it| it.lists_revision()));
            let viewers = outboxes.iter().take(SUBJECTS_PER_REQUEST).map(known).collect();
            let (views, stale) = self.homes.request(&first.viewer().user, ReadViewers { viewers }).await?;
            for (outbox, view) in outboxes.iter().zip(&views) {
                view.iter().for_each(|view| self.set_viewer(outbox, view));
                if !stale {
                    outbox.set_viewer_confirmed(true);
                }
            }
            if stale {
                return Ok(false);
            }
            outboxes = outboxes.get(views.len()..).unwrap_or_default();
        }
        Ok(true)
    }

    /// Reads and applies the private states of `users`, who belong to one partition. Their home sends later changes.
    pub(crate) async fn subscribe_private(&self, users: &[UserId]) -> Result<Vec<KnownUser>, HomeError> {
        let mut known = Vec::with_capacity(users.len());
        for users in users.chunks(GRACE_USERS_PER_REQUEST) {
            let request = SubscribePrivate { instance: self.registry.instance().clone(), users: users.to_vec() };
            let states = self.homes.request(&users[0], request).await?;
            known.extend(states.into_iter().map(|state| self.registry.set_private_state(state)));
        }
        Ok(known)
    }
}
