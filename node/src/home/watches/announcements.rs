//! Handles the announcements of nodes: each node sends a new home all its connections and watches, and the home responds with corrections.
//!
//! Relies on every node announcing again to each leader term. The partition's actor registers what a page names. The permissions and
//! presences are read afterwards, by the task of the request, so the node gets every change that is applied after that read. If the node
//! resumes, only the users in the replica's change log are read.

use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::ENTRIES_PER_PAGE,
    },
    home::{partition::HomePartition, reads::public_presence, term::Verdict},
    wire::{
        announcement::{
            AnnouncementPage, ConnectionCorrection, ConnectionEntry, ConnectionFix, ContactsDigest, Corrections,
            SubjectCorrection, SubjectEntry,
        },
        announcement_step::{AnnouncementReply, AnnouncementStep},
        error::NotLeader,
        leader_term::LeaderTerm,
        permission::Permission,
        resume::{HomeDigest, PageChanges, ResumePage, ResumePoint, ResumedSubject},
    },
};
use rollcall_cluster::{ChangesSince, ReadError, Role, UserChange, View};
use rollcall_presence::{ListKind, NodeInstance, UserId, UserRecord, Viewer, limits::CONTACTS_MAX};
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
                let number = state.begin_announcement(&instance, cx)?;
                Some(AnnouncementReply::Begun { leader_term: state.leader_term().clone(), number, stale })
            });
            beginning.await.ok().flatten()
        }
        AnnouncementStep::Page(of, page) => {
            correct_page(home, instance, of, page, stale).await.map(AnnouncementReply::Corrected)
        }
        AnnouncementStep::Resume(of, page) => resume_page(home, instance, of, page, stale).await,
        AnnouncementStep::Digest => {
            let visibility = home.reads.knows_visibility().then(|| home.reads.visibility());
            let digesting = home.mailbox.ask(move |state, _| {
                let (digest, number) = state.digest(&instance);
                let point = visibility.map(|visibility| ResumePoint { revision: state.published(), visibility });
                HomeDigest { leader_term: state.leader_term().clone(), number, point, digest, stale }
            });
            digesting.await.ok().map(|digest| AnnouncementReply::Digest(Box::new(digest)))
        }
        AnnouncementStep::End(of, below) => {
            let ending = home
                .mailbox
                .ask(move |state, _| *state.leader_term() == of && state.end_announcement(&instance, below));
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

/// A connection that the partition's actor has reviewed.
struct ReviewedConnection {
    entry: ConnectionEntry,
    verdict: Verdict,
    record: Option<UserRecord>,
}

impl ReviewedConnection {
    /// Whether the connection stays open, and follows its user's contacts.
    fn follows(&self) -> bool {
        self.verdict == Verdict::Keep && self.entry.follows.is_some()
    }

    /// What the node must do about the connection. `lacks_contacts` says that the contacts it knows may be outdated.
    fn corrections(&self, lacks_contacts: bool) -> impl Iterator<Item = ConnectionCorrection> + use<> {
        let has_blocks = self.entry.blocks || self.record.as_ref().is_some_and(|record| record.blocks > 0);
        let fixes = match self.verdict {
            Verdict::Keep => {
                [lacks_contacts.then_some(ConnectionFix::Follow), has_blocks.then_some(ConnectionFix::CheckBlocks)]
            }
            Verdict::Close(fix) => [Some(fix), None],
            Verdict::Ended => [Some(ConnectionFix::Expired), None],
            Verdict::Deleted => [None, None],
        };
        let number = self.entry.number;
        fixes.into_iter().flatten().map(move |fix| ConnectionCorrection { number, fix })
    }
}

/// Registers the connections and watches of a page; `None` if the leader term `of` has ended, or has no place for the node.
async fn register(
    home: &Arc<HomePartition>,
    instance: NodeInstance,
    of: LeaderTerm,
    (connections, watched): (Vec<ConnectionEntry>, Vec<UserId>),
    stale: bool,
) -> Option<Vec<ReviewedConnection>> {
    let store = home.clone();
    let registering = home.mailbox.ask_with_effects(move |state, cx| {
        let mut effects = Vec::new();
        if *state.leader_term() != of || !state.watch(&instance, watched, cx) {
            return (None, effects);
        }
        // A connection whose user cannot be read is left out, so that it does not hold up all others.
        let review = |entry: ConnectionEntry| {
            // Read in the actor: if the session ends after this, the entry that ends it is still to come.
            let record = read(&store, |view| view.record(&entry.user))?;
            let (mut verdict, more) = state.announce_connection(&instance, &entry, record.as_ref(), stale, cx);
            effects.extend(more);
            if let (Verdict::Ended, Some(held)) = (verdict, &entry.session)
                && !injected_bugs::is_active(InjectedBug::TombstonesIgnored)
                && read(&store, |view| view.is_revoked(&entry.user, &held.id))?
            {
                verdict = Verdict::Close(ConnectionFix::Revoked);
            }
            Some(ReviewedConnection { entry, verdict, record })
        };
        (Some(connections.into_iter().filter_map(review).collect()), effects)
    });
    registering.await.ok()?
}

/// The corrections to a page for the leader term `of`; `None` if that term has ended, or cannot check the page.
async fn correct_page(
    home: &Arc<HomePartition>,
    instance: NodeInstance,
    of: LeaderTerm,
    AnnouncementPage { connections, subjects }: AnnouncementPage,
    stale: bool,
) -> Option<Corrections> {
    if !home.reads.knows_visibility() && subjects.iter().any(|entry| !entry.viewers.is_empty()) {
        return None;
    }
    let watched = subjects.iter().map(|entry| entry.user.clone()).collect();
    let reviewed = register(home, instance, of, (connections, watched), stale).await?;
    let lacks_contacts =
        |of: &ReviewedConnection| of.follows() && read(home, |view| contacts_differ(view, of)) == Some(true);
    let connections = reviewed.iter().flat_map(|of| of.corrections(lacks_contacts(of))).collect();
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

/// The reply to a page of a resumed announcement; `None` if the leader term `of` has ended.
async fn resume_page(
    home: &Arc<HomePartition>,
    instance: NodeInstance,
    of: LeaderTerm,
    ResumePage { from, connections, subjects }: ResumePage,
    stale: bool,
) -> Option<AnnouncementReply> {
    if !home.reads.knows_visibility() || home.reads.visibility() != from.visibility {
        return Some(AnnouncementReply::Resumed(None));
    }
    let watched = subjects.iter().map(|entry| entry.user.clone()).collect();
    let reviewed = register(home, instance, of, (connections, watched), stale).await?;
    // One view for the change log and the presences: a presence is sent without decisions only if no list has changed up to it.
    let changes = read(home, |view| {
        let changed = view.changes_since(from.revision);
        changed.map(|changed| page_changes(view, &changed, &reviewed, subjects, stale)).transpose()
    });
    changes.map(AnnouncementReply::Resumed)
}

fn page_changes(
    view: &View<'_>,
    changed: &ChangesSince,
    reviewed: &[ReviewedConnection],
    subjects: Vec<ResumedSubject>,
    stale: bool,
) -> Result<PageChanges, ReadError> {
    let lacks_contacts =
        |of: &ReviewedConnection| of.follows() && changed.of(&of.entry.user) == Some(UserChange::Lists);
    let connections = reviewed.iter().flat_map(|of| of.corrections(lacks_contacts(of))).collect();
    let (mut presences, mut recheck) = (Vec::new(), Vec::new());
    for ResumedSubject { user, version } in subjects {
        let Some(change) = changed.of(&user) else { continue };
        let has_new_lists = change == UserChange::Lists && !injected_bugs::is_active(InjectedBug::ResumeIgnoresLists);
        if has_new_lists || presences.len() == ENTRIES_PER_PAGE {
            recheck.push(user);
            continue;
        }
        let presence = public_presence(&user, view.resident_record(&user)?.as_deref());
        if version != Some(presence.version) {
            presences.push(presence);
        }
    }
    Ok(PageChanges { connections, presences, recheck, revision: view.ledger().revision, stale })
}

fn read<T>(home: &HomePartition, read: impl FnOnce(&View<'_>) -> Result<T, ReadError>) -> Option<T> {
    home.group
        .read(|view| view.batch(|| read(view)))
        .ok()?
        .inspect_err(|error| tracing::error!(%error, "failed to check an announcement"))
        .ok()
}

/// Whether a connection knows other contacts than its user has.
fn contacts_differ(view: &View<'_>, of: &ReviewedConnection) -> Result<bool, ReadError> {
    let known = of.entry.follows.unwrap_or_default();
    if known.count != of.record.as_ref().map_or(0, |record| record.contacts) {
        return Ok(true);
    }
    let mut actual = ContactsDigest::default();
    let listed = view.list(&of.entry.user, ListKind::Contacts, None, CONTACTS_MAX as usize * 20)?;
    listed.iter().for_each(|(other, _)| actual.add(other));
    Ok(actual != known)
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
        let (allowed, _) = home.reads.check_watch(view, &viewer, &entry.user)?;
        if allowed != announced_allowed {
            decisions.push(Permission { user: viewer.user, allowed });
        }
    }
    let presence = (entry.version != Some(actual.version)).then_some(actual);
    let differs = presence.is_some() || !decisions.is_empty();
    Ok(differs.then_some(SubjectCorrection { user: entry.user, presence, decisions }))
}
