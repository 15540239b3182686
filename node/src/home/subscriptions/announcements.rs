//! Handles the announcements of nodes: each node sends a new home all its connections and subscriptions, and is told what it has missed.
//!
//! Relies on every node announcing again to each leader term. The partition's actor registers what a page names. The views are read
//! afterward, by the task of the request, so the node gets every change that is applied after that read.

use super::{
    subscribe::{new_subjects, read_answers},
    views::lists_revision,
};
use crate::{
    base::injected_bugs::{self, InjectedBug},
    home::{partition::HomePartition, term::Verdict},
    wire::{
        announcement::{ConnectionCorrection, ConnectionEntry, ConnectionFix},
        announcement_step::{AnnouncementId, AnnouncementReply, AnnouncementStep},
        digest::HomeDigest,
        error::NotLeader,
        subscription::{Answers, Question, Source},
    },
};
use rollcall_cluster::{ReadError, Role, View};
use rollcall_presence::NodeInstance;
use std::sync::Arc;

/// Handles one step of the announcement of `instance`.
pub(crate) async fn handle(
    home: &Arc<HomePartition>,
    instance: NodeInstance,
    step: AnnouncementStep,
) -> Result<AnnouncementReply, NotLeader> {
    if home.term().is_none() {
        return Err(not_home(home));
    }
    let stale = home.confirm_lease().await.is_err();
    let reply = match step {
        AnnouncementStep::Begin => {
            let beginning = home.mailbox.ask(move |state, cx| {
                let (id, number) = state.begin_announcement(&instance, cx)?;
                Some(AnnouncementReply::Begun { id, number, stale })
            });
            beginning.await.ok().flatten()
        }
        AnnouncementStep::Connections(id, entries) => {
            let corrections = review_connections(home, instance, id, entries, stale).await;
            corrections.map(|corrections| AnnouncementReply::Corrected { corrections, stale })
        }
        AnnouncementStep::Subjects(id, questions) => {
            subscribe_again(home, instance, id, questions, stale).await.map(AnnouncementReply::Answered)
        }
        AnnouncementStep::Digest => {
            let digesting = home.mailbox.ask(move |state, _| {
                let (digest, number) = state.digest(&instance);
                HomeDigest { leader_term: state.leader_term().clone(), number, digest, stale }
            });
            digesting.await.ok().map(|digest| AnnouncementReply::Digest(Box::new(digest)))
        }
        AnnouncementStep::End(id, below) => {
            let ending = home
                .mailbox
                .ask(move |state, _| state.is_announcing(&instance, &id) && state.end_announcement(&instance, below));
            (ending.await == Ok(true)).then(|| {
                home.sweep();
                AnnouncementReply::Ended
            })
        }
    };
    reply.ok_or_else(|| not_home(home))
}

fn not_home(home: &HomePartition) -> NotLeader {
    match home.role() {
        Role::Leader { .. } => NotLeader { leader: None },
        Role::Follower { leader } => NotLeader { leader },
    }
}

/// Registers a page of connections, and returns what the node must do about them; `None` if the announcement is over.
async fn review_connections(
    home: &Arc<HomePartition>,
    instance: NodeInstance,
    id: AnnouncementId,
    entries: Vec<ConnectionEntry>,
    stale: bool,
) -> Option<Vec<ConnectionCorrection>> {
    let store = home.clone();
    let registering = home.mailbox.ask_with_effects(move |state, cx| {
        let mut effects = Vec::new();
        if !state.is_announcing(&instance, &id) {
            return (None, effects);
        }
        // A connection whose user cannot be read is left out, so that it does not hold up all others.
        let review = |entry: ConnectionEntry| {
            // Read in the actor: if the session ends after this, the entry that ends it is still to come.
            let record = read(&store, |view| view.record(&entry.user))?;
            let (verdict, more) = state.announce_connection(&instance, &entry, record.as_ref(), stale, cx);
            effects.extend(more);
            let fix = match (verdict, &entry.session) {
                (Verdict::Keep, _) if entry.lists_revision == Some(lists_revision(record.as_ref())) => return None,
                (Verdict::Keep, _) => ConnectionFix::ReadLists,
                (Verdict::Close(fix), _) => fix,
                (Verdict::Ended, Some(held))
                    if !injected_bugs::is_active(InjectedBug::TombstonesIgnored)
                        && read(&store, |view| view.is_revoked(&entry.user, &held.id))? =>
                {
                    ConnectionFix::Revoked
                }
                (Verdict::Ended, _) => ConnectionFix::Expired,
                (Verdict::Deleted, _) => return None,
            };
            Some(ConnectionCorrection { number: entry.number, fix })
        };
        (Some(entries.into_iter().filter_map(review).collect()), effects)
    });
    registering.await.ok()?
}

/// Registers a page of subscriptions, and answers its questions; `None` if the announcement is over.
async fn subscribe_again(
    home: &Arc<HomePartition>,
    instance: NodeInstance,
    id: AnnouncementId,
    questions: Vec<Question>,
    stale: bool,
) -> Option<Answers> {
    let users = new_subjects(&questions);
    let registering =
        home.mailbox.ask(move |state, cx| state.is_announcing(&instance, &id) && state.watch(&instance, users, cx));
    registering.await.ok()?.then_some(())?;
    read_answers(home, None, &questions, if stale { Source::Replica } else { Source::Home }).ok()
}

fn read<T>(home: &HomePartition, read: impl FnOnce(&View<'_>) -> Result<T, ReadError>) -> Option<T> {
    home.group
        .read(|view| view.batch(|| read(view)))
        .ok()?
        .inspect_err(|error| tracing::error!(%error, "failed to check an announcement"))
        .ok()
}
