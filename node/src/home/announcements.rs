//! Handles the announcements of nodes: each node sends a new home all its connections and watches, and the home responds with corrections.
//!
//! Relies on every node announcing again to each leader term. Guarantees that everything a complete announcement did not name is forgotten,
//! and that a home that cannot confirm its lease never reports a session as ended.

use super::{actors::messages::PartitionMsg, partition::HomePartition, reads::public_presence};
use crate::messages::{
    announcement::{
        AnnouncementDigest, AnnouncementPage, ConnectionCorrection, ConnectionEntry, ConnectionFix, ContactsDigest,
        Corrections, HeldSession, SubjectCorrection, SubjectEntry,
    },
    peer::{AnnouncementStep, PeerReply},
    request::{Permission, Update},
};
use rollcall_cluster::{ReadError, Role, View};
use rollcall_presence::{
    ConnectionRef, ListKind, NodeInstance, Session, SessionKind, UserRecord, Viewer, limits::CONTACTS_MAX,
};
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl HomePartition {
    fn not_home(&self) -> PeerReply {
        match self.role() {
            Role::Leader { .. } => PeerReply::NotLeader { leader: None }, // the partition's actor has not taken it up yet
            Role::Follower { leader } => PeerReply::NotLeader { leader },
        }
    }

    /// Handles one step of the announcement of `instance`.
    pub async fn handle_announcement(self: &Arc<Self>, instance: &NodeInstance, step: AnnouncementStep) -> PeerReply {
        let Some(leader_term) = self.leader_term() else { return self.not_home() };
        let stale = self.confirm_lease().await.is_err();
        match step {
            AnnouncementStep::Begin => {
                self.evict_if_full(instance);
                match self.watch_table.begin(instance) {
                    Some(number) => PeerReply::Begun { leader_term, number, stale },
                    None => PeerReply::NotLeader { leader: None },
                }
            }
            AnnouncementStep::Page(of, page) if of == leader_term => {
                self.page(instance, page, stale).unwrap_or_else(|| self.not_home())
            }
            AnnouncementStep::End(of, below) if of == leader_term => self.end(instance, below),
            AnnouncementStep::Page(..) | AnnouncementStep::End(..) => self.not_home(),
        }
    }

    /// Whether this home knows the same connections and watches of `instance` as the node itself.
    pub async fn compare(&self, instance: &NodeInstance, digest: AnnouncementDigest) -> PeerReply {
        let Some(leader_term) = self.leader_term() else { return self.not_home() };
        let stale = self.confirm_lease().await.is_err();
        let mut known = AnnouncementDigest::default();
        self.connections.for_each_of(instance, |_, c| known.connection(c.at.number, c.session.as_ref(), c.follows));
        self.watch_table.for_each_of(instance, |user| known.subject(user));
        PeerReply::Compared { leader_term, number: self.watch_table.sent(instance), same: known == digest, stale }
    }

    /// If the watch table is full, frees the place of a node that is no longer a member.
    pub(super) fn evict_if_full(&self, instance: &NodeInstance) {
        self.watch_table.evict_if_full(instance, |of| !self.nodes.is_member(of));
    }

    fn end(&self, instance: &NodeInstance, below: u64) -> PeerReply {
        let Some(named) = self.watch_table.end(instance, below) else { return PeerReply::NotLeader { leader: None } };
        self.connections.retain(instance, |c| c.at.number >= below || named.connections.contains(&c.at.number));
        self.sweep();
        PeerReply::Done
    }

    /// Looks for sessions that no node will end. Needed after a node was declared dead, and after a node's announcement. A sweep reads
    /// every user with a session, so calls are merged until it starts.
    pub fn sweep(&self) {
        if !self.is_sweep_queued.swap(true, Ordering::SeqCst)
            && let Some(actor) = self.supervisor()
        {
            let _ = actor.send_message(PartitionMsg::Sweep); // if the actor has failed, its successor looks at all sessions
        }
    }

    fn page(&self, instance: &NodeInstance, page: AnnouncementPage, stale: bool) -> Option<PeerReply> {
        if !self.knows_visibility() && page.subjects.iter().any(|entry| !entry.viewers.is_empty()) {
            return None;
        }
        let mut connections = Vec::new();
        for entry in page.connections {
            self.watch_table.record_connection(instance, entry.number);
            match self.connection(instance, &entry, stale) {
                Ok(Some(what)) => {
                    connections.extend(what.into_iter().map(|w| ConnectionCorrection { number: entry.number, fix: w }))
                }
                Ok(None) => return None,
                Err(error) => tracing::error!(%error, "failed to look up an announced connection"),
            }
        }
        if !self.watch_table.add(instance, page.subjects.iter().map(|entry| &entry.user)) {
            return None;
        }
        let read = self.group.read(|view| {
            let corrections: Result<Vec<Option<SubjectCorrection>>, ReadError> =
                page.subjects.into_iter().map(|entry| self.subject(view, entry)).collect();
            (corrections, view.ledger().revision)
        });
        let (corrections, revision) = read.ok()?;
        match corrections {
            Ok(corrections) => {
                let subjects = corrections.into_iter().flatten().collect();
                Some(PeerReply::Corrected(Corrections { connections, subjects, revision, stale }))
            }
            Err(error) => {
                tracing::error!(%error, "failed to look up announced watches");
                None
            }
        }
    }

    /// Remembers an announced connection, unless it must be closed. Returns what the node must correct, or `None` if there is no replica
    /// here.
    fn connection(
        &self,
        instance: &NodeInstance,
        entry: &ConnectionEntry,
        stale: bool,
    ) -> Result<Option<Vec<ConnectionFix>>, ReadError> {
        let at = ConnectionRef { instance: instance.clone(), number: entry.number };
        // Remember it before the read, so that it gets every change that is applied after the read.
        self.connections.upsert(&entry.user, &at, |c| {
            if entry.session.is_some() {
                c.session.clone_from(&entry.session);
            }
            c.follows |= entry.follows.is_some();
        });
        let what = self.connection_read(&at, entry, stale);
        let must_close = |what: &Vec<ConnectionFix>| {
            what.iter().any(|what| matches!(what, ConnectionFix::Revoked | ConnectionFix::Replaced))
        };
        if !matches!(&what, Ok(Some(what)) if !must_close(what)) {
            self.connections.remove(&entry.user, &at);
        }
        what
    }

    /// Finds the corrections for an announced connection in the store.
    fn connection_read(
        &self,
        at: &ConnectionRef,
        entry: &ConnectionEntry,
        stale: bool,
    ) -> Result<Option<Vec<ConnectionFix>>, ReadError> {
        let read = self.group.read(|view| {
            let record = view.record(&entry.user)?;
            let is_known = record.is_some();
            let record = record.unwrap_or_else(UserRecord::unknown);
            let follow = match entry.follows {
                Some(known) if known.count != record.contacts => true,
                Some(known) => {
                    let mut actual = ContactsDigest::default();
                    view.list(&entry.user, ListKind::Contacts, None, CONTACTS_MAX as usize * 20)?
                        .iter()
                        .for_each(|(other, _)| actual.add(other));
                    actual != known
                }
                None => false,
            };
            // Still inside the read, while no entry can be applied: if the session ends later, this liveness signal is removed with it.
            self.touch_entry(entry, &record, stale);
            Ok::<_, ReadError>((record, is_known, follow))
        });
        let Ok(read) = read else { return Ok(None) };
        let (record, is_known, follow) = read?;
        if let Some(HeldSession { id, attachment }) = &entry.session {
            let held = record.session(id).map(|s: &Session| s.attachment);
            // A home that cannot confirm its lease may have missed the session's opening, so it sends no correction.
            match held {
                None if !stale && !is_known => {
                    // The user was deleted. If the node only learned that the session has ended, it might treat it as lost: the client
                    // would reconnect, and create the user again.
                    self.send_update(&at.instance, Update::Revoked { number: at.number });
                    return Ok(Some(Vec::new()));
                }
                None if !stale => return Ok(Some(vec![ConnectionFix::Revoked])),
                Some(held) if held > *attachment && !stale => return Ok(Some(vec![ConnectionFix::Replaced])),
                _ => {}
            }
        }
        let mut what = Vec::new();
        if follow {
            what.push(ConnectionFix::Follow);
        }
        if record.blocks > 0 || entry.blocks {
            what.push(ConnectionFix::CheckBlocks);
        }
        Ok(Some(what))
    }

    /// Records the time at which an announced connection was last seen as a liveness signal of its session, unless a newer connection holds
    /// the session.
    fn touch_entry(&self, entry: &ConnectionEntry, record: &UserRecord, stale: bool) {
        let Some(HeldSession { id, attachment }) = &entry.session else { return };
        let is_held = |s: &Session| s.kind == SessionKind::WebSocket && (stale || s.attachment <= *attachment);
        if record.session(id).is_some_and(is_held) {
            let sign = self.liveness_signal(Some(entry.last_contact));
            self.last_seen.lock().touch(&entry.user, id, SessionKind::WebSocket, sign);
        }
    }

    /// What the node must correct about a watched user: a newer presence, or other decisions about who may see it.
    fn subject(&self, view: &View<'_>, entry: SubjectEntry) -> Result<Option<SubjectCorrection>, ReadError> {
        let record = view.record(&entry.user)?;
        let actual = public_presence(&entry.user, record.as_ref());
        let mut decisions = Vec::new();
        for Permission { user, allowed: announced_allowed } in entry.viewers {
            let viewer = Viewer { user, service: false };
            let allowed = self.allows(view, &viewer, &entry.user, record.as_ref())?;
            if allowed != announced_allowed {
                decisions.push(Permission { user: viewer.user, allowed });
            }
        }
        let presence = (entry.version != Some(actual.version)).then_some(actual);
        let differs = presence.is_some() || !decisions.is_empty();
        Ok(differs.then_some(SubjectCorrection { user: entry.user, presence, decisions }))
    }
}
