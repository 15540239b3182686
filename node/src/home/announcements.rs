//! Handles the announcements of nodes: each node sends a new home all its connections and watches, and the home responds with corrections.
//!
//! Relies on every node announcing again to each leader term. The partition's actor registers what a page names. The permissions and
//! presences are read afterwards, by the task of the request, so the node gets every change that is applied after that read.

use super::{partition::HomePartition, reads::public_presence, term::Verdict};
use crate::messages::{
    announcement::{
        AnnouncementDigest, AnnouncementPage, ConnectionCorrection, ConnectionEntry, ConnectionFix, ContactsDigest,
        Corrections, SubjectCorrection, SubjectEntry,
    },
    leader_term::LeaderTerm,
    peer::{AnnouncementStep, PeerReply},
    request::Permission,
};
use rollcall_cluster::{ReadError, Role, View};
use rollcall_presence::{ListKind, NodeInstance, UserRecord, Viewer, limits::CONTACTS_MAX};
use std::sync::Arc;

/// Handles one step of the announcement of `instance`.
pub(crate) async fn handle(home: &Arc<HomePartition>, instance: NodeInstance, step: AnnouncementStep) -> PeerReply {
    if home.term().is_none() {
        return not_home(home);
    }
    let stale = home.confirm_lease().await.is_err();
    let reply = match step {
        AnnouncementStep::Begin => {
            let beginning = home.mailbox.ask(move |state, cx| {
                let number = state.begin_announcement(&instance, cx)?;
                Some(PeerReply::Begun { leader_term: state.leader_term().clone(), number, stale })
            });
            beginning.await.ok().flatten()
        }
        AnnouncementStep::Page(of, page) => {
            correct_page(home, instance, of, page, stale).await.map(PeerReply::Corrected)
        }
        AnnouncementStep::End(of, below) => {
            let ending = home
                .mailbox
                .ask(move |state, _| *state.leader_term() == of && state.end_announcement(&instance, below));
            (ending.await == Ok(true)).then(|| {
                home.sweep();
                PeerReply::Done
            })
        }
    };
    reply.unwrap_or_else(|| not_home(home))
}

/// Whether the home knows the same connections and watches of `instance` as the node itself.
pub(crate) async fn compare(home: &HomePartition, instance: NodeInstance, digest: AnnouncementDigest) -> PeerReply {
    if home.term().is_none() {
        return not_home(home);
    }
    let stale = home.confirm_lease().await.is_err();
    let comparing = home.mailbox.ask(move |state, _| {
        let (known, number) = state.digest(&instance);
        PeerReply::Compared { leader_term: state.leader_term().clone(), number, same: known == digest, stale }
    });
    comparing.await.unwrap_or_else(|_| not_home(home))
}

fn not_home(home: &HomePartition) -> PeerReply {
    match home.role() {
        Role::Leader { .. } => PeerReply::NotLeader { leader: None },
        Role::Follower { leader } => PeerReply::NotLeader { leader },
    }
}

/// The corrections to a page for the leader term `of`; `None` if that term has ended, or cannot check the page.
async fn correct_page(
    home: &Arc<HomePartition>,
    instance: NodeInstance,
    of: LeaderTerm,
    AnnouncementPage { connections, subjects }: AnnouncementPage,
    stale: bool,
) -> Option<Corrections> {
    if !home.knows_visibility() && subjects.iter().any(|entry| !entry.viewers.is_empty()) {
        return None;
    }
    let (store, watched) = (home.clone(), subjects.iter().map(|entry| entry.user.clone()).collect());
    let registering = home.mailbox.ask_with_effects(move |state, cx| {
        let mut effects = Vec::new();
        if *state.leader_term() != of || !state.watch(&instance, watched, cx) {
            return (None, effects);
        }
        // A connection whose user cannot be read is left out, so that it does not hold up all others.
        let review = |entry: ConnectionEntry| {
            // Read in the actor: if the session ends after this, the entry that ends it is still to come.
            let record = read(&store, |view| view.record(&entry.user))?;
            let (verdict, more) = state.announce_connection(&instance, &entry, record.as_ref(), stale, cx);
            effects.extend(more);
            Some((entry, verdict, record))
        };
        (Some(connections.into_iter().filter_map(review).collect::<Vec<_>>()), effects)
    });
    let mut connections = Vec::new();
    for (entry, verdict, record) in registering.await.ok()?? {
        let fixes = match verdict {
            Verdict::Keep => {
                read(home, |view| open_connection_fixes(view, &entry, record.as_ref())).unwrap_or_default()
            }
            Verdict::Close(fix) => vec![fix],
            Verdict::Deleted => Vec::new(),
        };
        connections.extend(fixes.into_iter().map(|fix| ConnectionCorrection { number: entry.number, fix }));
    }
    read(home, |view| {
        let subjects = subjects.into_iter().filter_map(|entry| correct_subject(home, view, entry).transpose());
        Ok(Corrections {
            connections,
            subjects: subjects.collect::<Result<_, _>>()?,
            revision: view.ledger().revision,
            stale,
        })
    })
}

fn read<T>(home: &HomePartition, read: impl FnOnce(&View<'_>) -> Result<T, ReadError>) -> Option<T> {
    home.group.read(read).ok()?.inspect_err(|error| tracing::error!(%error, "failed to check an announcement")).ok()
}

/// What the node must fetch again for a connection that stays open.
fn open_connection_fixes(
    view: &View<'_>,
    entry: &ConnectionEntry,
    record: Option<&UserRecord>,
) -> Result<Vec<ConnectionFix>, ReadError> {
    let (contacts, blocks) = record.map_or((0, 0), |record| (record.contacts, record.blocks));
    let mut fixes = Vec::new();
    if let Some(known) = entry.follows {
        let mut actual = ContactsDigest::default();
        if known.count == contacts {
            let listed = view.list(&entry.user, ListKind::Contacts, None, CONTACTS_MAX as usize * 20)?;
            listed.iter().for_each(|(other, _)| actual.add(other));
        }
        if known.count != contacts || actual != known {
            fixes.push(ConnectionFix::Follow);
        }
    }
    if blocks > 0 || entry.blocks {
        fixes.push(ConnectionFix::CheckBlocks);
    }
    Ok(fixes)
}

/// What the node must correct about a watched user: a newer presence, or other decisions about who may see it.
fn correct_subject(
    home: &HomePartition,
    view: &View<'_>,
    entry: SubjectEntry,
) -> Result<Option<SubjectCorrection>, ReadError> {
    let record = view.record(&entry.user)?;
    let actual = public_presence(&entry.user, record.as_ref());
    let mut decisions = Vec::new();
    for Permission { user, allowed: announced_allowed } in entry.viewers {
        let viewer = Viewer { user, service: false };
        let allowed = home.allows(view, &viewer, &entry.user, record.as_ref())?;
        if allowed != announced_allowed {
            decisions.push(Permission { user: viewer.user, allowed });
        }
    }
    let presence = (entry.version != Some(actual.version)).then_some(actual);
    let differs = presence.is_some() || !decisions.is_empty();
    Ok(differs.then_some(SubjectCorrection { user: entry.user, presence, decisions }))
}
