//! What a connection still has to be sent: at most one pending state for each watched user, the latest.
//!
//! An outbox stores no presences. A pending user is only marked, and its state is read from the subject when the socket is ready to send.
//! A slow client therefore costs no more memory than a fast one, and always gets the latest state.

use super::{
    contact_changes::{ContactChange, LazyContacts},
    group_watches::GroupWatches,
    latest::WatcherProgress,
    own_status::OwnManualStatus,
    slot::{
        ALWAYS, CONTACT, DIRTY, Decision, EXPLICIT, LIVE, SENT_STALE, SUBJECT_ALLOWS, UNCONFIRMED, WatchReason,
        WatchSlot,
    },
    slot_table::{SlotRevisions, SlotTable},
    subject::{Subject, Subjects},
};
use crate::{base::limits::DELIVERY_MAX, wire::update::CheckedUser};
use parking_lot::Mutex;
use rollcall_api::{
    service::{Delivery, GoodbyeReason},
    wire::EncodedPresence,
};
use rollcall_presence::{GroupId, RoomId, UserId, Viewer, dnd::DndRules};
use std::{
    collections::{BTreeMap, HashSet, VecDeque},
    sync::Arc,
    task::{Context, Poll, Waker},
};

#[derive(Debug, Default)]
pub(crate) struct OutboxState {
    pub(crate) slots: SlotTable<WatchSlot>,
    /// For each slot, one more than the revision of the last decision of the viewer's home.
    viewer_revisions: SlotRevisions,
    dirty: Vec<u32>,
    explicit: u32,
    pub(super) contacts: LazyContacts,
    /// One more than the revision of the latest decision of the viewer's home, about any user; 0 before the first.
    viewer_decided: u64,
    /// The user's own manual status, if the client is sent it.
    pub(super) setting: Option<Box<OwnManualStatus>>,
    /// What there is to be sent about rooms and rosters; `None` for a client that had none.
    lists: Option<Box<ListQueue>>,
    /// `None` until something depends on groups.
    pub(crate) groups: Option<Box<GroupWatches>>,
    pub(crate) is_review_due: bool,
    pub(super) goodbye: Option<(GoodbyeReason, u64)>,
    waker: Option<Waker>,
    /// How many pending states were replaced by newer ones.
    conflated: u64,
}

/// A room, as the outboxes of its connections see it.
pub(crate) trait RoomDeliveries: std::fmt::Debug + Send + Sync {
    fn id(&self) -> &RoomId;

    /// Takes what the connection with this number has to be sent.
    fn delivery(&self, number: u64) -> Option<Delivery>;
}

/// A room or a roster that may have updates for the client. The updates are computed when the socket is ready to send.
#[derive(Debug)]
pub(crate) enum PendingList {
    Room(Arc<dyn RoomDeliveries>),
    Roster(GroupId),
}

#[derive(Debug, Default)]
struct ListQueue {
    marked: VecDeque<PendingList>,
    /// Rooms that the client was removed from.
    removed: VecDeque<RoomId>,
    /// Whether these updates waited while presences were sent. They come next then.
    has_waited: bool,
}

impl ListQueue {
    fn has_pending(&self) -> bool {
        !self.marked.is_empty() || !self.removed.is_empty()
    }

    fn take_pending(&mut self) -> Option<OutboxItem> {
        self.has_waited = false;
        let removed = self.removed.pop_front().map(|room| OutboxItem::Delivery(Delivery::RoomRemoved(room)));
        removed.or_else(|| self.marked.pop_front().map(OutboxItem::List))
    }
}

/// Everything that one connection watches and still has to be sent.
#[derive(Debug)]
pub struct Outbox {
    viewer: Viewer,
    pub(crate) inner: Mutex<OutboxState>,
}

// With the counters of its `Arc`, it fills a block of 224 bytes.
const _: () = assert!(size_of::<Outbox>() <= 208);

/// The result of a poll.
#[derive(Debug)]
pub(crate) enum OutboxItem {
    /// Something to send.
    Delivery(Delivery),
    /// Contact changes, which must be handled first.
    Follows(BTreeMap<UserId, ContactChange>),
    List(PendingList),
    /// The user's snooze or schedule has changed.
    Dnd(Box<DndRules>),
    /// The viewer's groups, or the watches that depend on them, have changed.
    Review,
}

impl Outbox {
    /// An empty outbox for a connection of `viewer`.
    #[must_use]
    pub fn new(viewer: Viewer) -> Arc<Self> {
        Arc::new(Self { viewer, inner: Mutex::default() })
    }

    /// The user of the connection.
    pub fn viewer(&self) -> &Viewer {
        &self.viewer
    }

    /// Marks that the subject of a slot has a newer presence.
    pub(crate) fn mark_changed(&self, slot: u32) {
        self.inner.lock().mark_changed(slot);
    }

    /// Applies a decision of the subject's home about the viewer.
    pub(crate) fn subject_decides(&self, slot: u32, decision: Decision, confirmed: bool) {
        self.apply_subject_decision(slot, decision, confirmed, false);
    }

    /// The same. With `replaces`, the decision also replaces a different one of the same revision.
    pub(crate) fn apply_subject_decision(&self, slot: u32, decision: Decision, confirmed: bool, replaces: bool) {
        let mut inner = self.inner.lock();
        let Some(Some(held)) = inner.slots.get_mut(slot as usize) else { return };
        if replaces && held.subject_decided() == decision.revision + 1 && held.is(SUBJECT_ALLOWS) != decision.allowed {
            held.set_subject_decided(decision.revision);
        }
        // While decisions may be missing, a decision that changes nothing still matters: it may allow a newer presence.
        let changes = held.is(SUBJECT_ALLOWS) != decision.allowed || held.subject.is_ahead();
        let newer = held.subject_decides(decision);
        if (confirmed && held.confirm(decision.revision)) || (newer && changes) {
            inner.mark_changed(slot);
        }
        if newer && !decision.allowed {
            inner.request_review();
        }
    }

    /// Whether the subject's home allows the viewer to see the subject of a slot.
    pub(crate) fn subject_allows(&self, slot: u32) -> bool {
        self.inner.lock().slots.get(slot as usize).is_some_and(|s| s.as_ref().is_some_and(|s| s.is(SUBJECT_ALLOWS)))
    }

    /// Whether the permission to see the subject of a slot comes only from a replica.
    pub(crate) fn is_unconfirmed(&self, slot: u32) -> bool {
        let inner = self.inner.lock();
        matches!(inner.slots.get(slot as usize), Some(Some(held)) if held.is(UNCONFIRMED) && !held.is(ALWAYS))
    }

    /// What the client was last sent about the subject of a slot, and what it may see.
    pub(crate) fn progress(&self, slot: u32) -> Option<WatcherProgress> {
        self.inner.lock().slots.get(slot as usize)?.as_ref().map(WatchSlot::progress)
    }

    /// Records what the viewer may see now, because decisions about the subject of a slot may be missing from now on.
    pub(crate) fn keep_access(&self, slot: u32) {
        if let Some(Some(held)) = self.inner.lock().slots.get_mut(slot as usize) {
            held.keep_access();
        }
    }

    /// Applies a decision of the viewer's home about whether the viewer blocks the subject.
    pub fn viewer_decides(&self, subject: &UserId, decision: Decision) {
        let mut inner = self.inner.lock();
        inner.viewer_decided = inner.viewer_decided.max(decision.revision + 1);
        let Some(slot) = inner.find(subject) else { return };
        if inner.viewer_decides(slot, decision) {
            inner.mark_changed(slot);
        }
    }

    /// Whether the viewer's home decided anything after `revision`. A decision about a user that was not watched yet was lost.
    pub fn decided_since(&self, revision: u64) -> bool {
        self.inner.lock().viewer_decided > revision + 1
    }

    /// How many pending states were replaced by newer ones since the last call.
    pub fn take_conflated(&self) -> u64 {
        std::mem::take(&mut self.inner.lock().conflated)
    }

    /// Whether `user` is watched for any reason.
    pub fn is_watched(&self, user: &UserId) -> bool {
        self.inner.lock().find(user).is_some()
    }

    /// How many users are watched.
    pub fn watches(&self) -> usize {
        self.inner.lock().slots.used()
    }

    /// Notes that a room or a roster has updates for the client. Each does so once until they are taken, so it has one entry.
    pub(crate) fn mark_list(&self, list: PendingList) {
        let mut inner = self.inner.lock();
        inner.lists.get_or_insert_default().marked.push_back(list);
        inner.wake();
    }

    /// Notifies the client that it was removed from a room.
    pub(crate) fn notify_removed(&self, room: RoomId) {
        let mut inner = self.inner.lock();
        inner.lists.get_or_insert_default().removed.push_back(room);
        inner.wake();
    }

    /// The client has joined or left a room since: a pending notice of its earlier removal is dropped.
    pub(crate) fn forget_removed(&self, room: &RoomId) {
        if let Some(lists) = &mut self.inner.lock().lists {
            lists.removed.retain(|removed| removed != room);
        }
    }

    /// Signals the connection to close.
    pub fn goodbye(&self, reason: GoodbyeReason, after_ms: u64) {
        let mut inner = self.inner.lock();
        if inner.goodbye.is_none() {
            inner.goodbye = Some((reason, after_ms));
        }
        inner.wake();
    }

    /// Whether the connection is about to close.
    pub(crate) fn is_leaving(&self) -> bool {
        self.inner.lock().goodbye.is_some()
    }

    /// Marks the watches whose partition's stale flag has changed. Returns how many slots it has scanned, and how many it has marked.
    pub(crate) fn mark_changed_staleness(&self) -> (usize, usize) {
        let mut inner = self.inner.lock();
        let (count, pending) = (inner.slots.len(), inner.dirty.len());
        for slot in 0..count {
            if inner.slots[slot].as_ref().is_some_and(WatchSlot::differs_from_stale_flag) {
                inner.mark_changed(slot as u32);
            }
        }
        (count, inner.dirty.len() - pending)
    }

    /// How many users would be watched explicitly if `users` were added.
    pub fn explicit_with<'a>(&self, users: impl Iterator<Item = &'a UserId>) -> u32 {
        let inner = self.inner.lock();
        let new =
            users.enumerate().filter(|(at, u)| !inner.listed_slot(*at, u).is_some_and(|s| s.is(EXPLICIT))).count();
        inner.explicit + u32::try_from(new).unwrap_or(u32::MAX)
    }

    /// Makes room for the first `count` watches at once.
    pub(crate) fn reserve(&self, count: usize) {
        let mut inner = self.inner.lock();
        if inner.slots.used() == 0 {
            (inner.slots, inner.viewer_revisions) = Default::default();
            inner.slots.reserve(count);
        }
    }

    /// Watches `user` for one more reason. The client is sent nothing about the user before the snapshot. Returns `true` if the user was
    /// not watched for this reason before.
    pub fn add(self: &Arc<Self>, subjects: &Subjects, user: &UserId, explicit: bool) -> bool {
        self.add_interned(subjects, user, || None, explicit)
    }

    /// The same. If no connection watches the user yet, `interned` can return a copy of the id that is in memory anyway.
    pub(crate) fn add_interned(
        self: &Arc<Self>,
        subjects: &Subjects,
        user: &UserId,
        interned: impl FnOnce() -> Option<UserId>,
        explicit: bool,
    ) -> bool {
        let flag = if explicit { EXPLICIT } else { CONTACT };
        {
            let mut inner = self.inner.lock();
            let slot = inner.find(user);
            if let Some(held) = slot.and_then(|s| inner.slots[s as usize].as_mut()) {
                let first = !held.is(flag);
                held.put(flag, true);
                inner.explicit += u32::from(first && explicit);
                return first;
            }
        }
        let always = if self.viewer.service || self.viewer.user == *user { ALWAYS } else { 0 };
        subjects.add(user, interned, self, |subject| self.inner.lock().insert(subject, flag | always));
        true
    }

    /// The subject of `user`, if this connection watches it.
    pub fn subject(&self, user: &UserId) -> Option<Arc<Subject>> {
        self.listed_subject(0, user)
    }

    /// The same for the user at `position` in the list that is being watched.
    pub(crate) fn listed_subject(&self, position: usize, user: &UserId) -> Option<Arc<Subject>> {
        self.inner.lock().listed_slot(position, user).map(|slot| slot.subject.clone())
    }

    /// Applies the first decisions of both homes, unless newer ones have come in the meantime. `stale` means that no home has confirmed the
    /// subject's decision.
    pub fn granted(&self, subject: &UserId, by_viewer: Decision, by_subject: Decision, stale: bool) {
        self.listed_granted(0, subject, by_viewer, by_subject, stale);
    }

    /// The same for the subject at `position` in the list that is being watched.
    pub(crate) fn listed_granted(
        &self,
        position: usize,
        subject: &UserId,
        by_viewer: Decision,
        by_subject: Decision,
        stale: bool,
    ) {
        let mut inner = self.inner.lock();
        let Some(slot) = inner.slots.find_listed(position, subject) else { return };
        let viewer_is_new = inner.viewer_decides(slot, by_viewer);
        let Some(Some(held)) = inner.slots.get_mut(slot as usize) else { return };
        let subject_is_new = held.subject_decides(by_subject);
        let confirms = !stale && held.confirm(by_subject.revision);
        held.put(UNCONFIRMED, stale || held.is(UNCONFIRMED));
        if stale {
            held.subject.set_unverified();
        }
        if held.needs_group() {
            inner.request_review();
        }
        if viewer_is_new || subject_is_new || confirms {
            inner.mark_changed(slot);
        }
    }

    /// The `users` whose latest presence is newer than the viewer's permission to see them. With `confirmed`, users whose permission
    /// comes from a replica are left out.
    pub fn outdated(&self, users: &[CheckedUser], confirmed: bool) -> Vec<CheckedUser> {
        let inner = self.inner.lock();
        let is_outdated = |slot: &WatchSlot| slot.is_outdated() && !(confirmed && slot.is(UNCONFIRMED));
        let slots = users.iter().enumerate().map(|(position, of)| (of, inner.listed_slot(position, &of.user)));
        slots.filter(|(_, slot)| slot.is_some_and(is_outdated)).map(|(of, _)| of.clone()).collect()
    }

    /// The presences of `users`, whose changes are sent from now on. If the client knows a version of a user, that user is included only
    /// if there is a newer version, or as version 0 if the client may no longer see it.
    pub fn snapshot(&self, users: &[(UserId, Option<u64>)]) -> Vec<Arc<EncodedPresence>> {
        let inner = &mut *self.inner.lock();
        if !inner.contacts.unwatched.is_empty() {
            // These are watched again.
            let users: HashSet<&UserId> = users.iter().map(|(user, _)| user).collect();
            inner.contacts.edit().unwatched.retain(|user| !users.contains(user));
        }
        let mut snapshot = Vec::with_capacity(users.len());
        for (position, (user, known)) in users.iter().enumerate() {
            let Some(slot) = inner.slots.find_listed(position, user) else { continue };
            let Some(Some(held)) = inner.slots.get_mut(slot as usize) else { continue };
            held.put(LIVE, true);
            let access = held.group_access(inner.groups.as_deref_mut(), &self.viewer);
            let Some(presence) = held.snapshot(*known, access).map(|presence| held.as_sent(presence)) else {
                held.put(SENT_STALE, held.is(SENT_STALE | UNCONFIRMED));
                continue;
            };
            held.sent(&presence);
            if let Some(known) = known.filter(|known| (1..*known).contains(&presence.version)) {
                // The client knows a newer version than this node can confirm. Send it nothing older until this node has caught up.
                held.claim(known);
                held.put(SENT_STALE, presence.stale && held.is(UNCONFIRMED));
            }
            let is_newer = |known| presence.version > known || (presence.version == 0 && known > 0);
            if known.is_none_or(|known| is_newer(known) || (presence.stale && presence.version == known)) {
                snapshot.push(presence);
            }
        }
        inner.dirty.shrink_to_fit();
        snapshot
    }

    /// The users of the last snapshot whose home has not responded. They count as sent `stale`, so they are sent once it does.
    pub(crate) fn unconfirmed(&self, users: &[(UserId, Option<u64>)]) -> Box<[UserId]> {
        let inner = self.inner.lock();
        let is_unconfirmed = |slot: &WatchSlot| slot.is(UNCONFIRMED) && slot.is(SENT_STALE);
        let listed = users.iter().map(|(user, _)| user).enumerate();
        let unconfirmed = listed.filter(|(at, user)| inner.listed_slot(*at, user).is_some_and(is_unconfirmed));
        unconfirmed.map(|(_, user)| user.clone()).collect()
    }

    /// Starts to send changes of `users`, and first their current state.
    pub fn begin<'a>(&self, users: impl Iterator<Item = &'a UserId>) {
        let mut inner = self.inner.lock();
        for user in users {
            let Some(slot) = inner.find(user) else { continue };
            if let Some(Some(held)) = inner.slots.get_mut(slot as usize)
                && !held.is(LIVE)
            {
                held.put(LIVE, true);
                inner.mark_changed(slot);
            }
        }
    }

    /// Removes the reasons `reason` for watching `user`. Returns `true` if this connection no longer watches the user. Calls `forgotten` if
    /// no other connection does either.
    pub fn remove(
        &self,
        subjects: &Subjects,
        user: &UserId,
        reason: WatchReason,
        forgotten: impl FnOnce(&UserId),
    ) -> bool {
        let (subject, slot) = {
            let mut inner = self.inner.lock();
            let Some(slot) = inner.find(user) else { return false };
            let Some(held) = inner.slots[slot as usize].as_mut() else { return false };
            let (was_explicit, left) = (held.is(EXPLICIT), held.flags & (EXPLICIT | CONTACT) & !reason.flags());
            if left != 0 {
                held.put(reason.flags(), false);
                inner.explicit -= u32::from(was_explicit && left & EXPLICIT == 0);
                return false;
            }
            (held.subject.clone(), slot)
        };
        subjects.remove(&subject, self, slot, forgotten);
        self.inner.lock().remove_slot(slot);
        true
    }

    pub fn watched(&self) -> Vec<UserId> {
        self.inner.lock().slots.iter().flatten().map(|s| s.subject.user().clone()).collect()
    }

    /// Ready if there is anything to do for the socket; otherwise wakes the task once there is. Takes nothing out.
    pub fn poll_pending(&self, cx: &Context<'_>, follow: bool) -> Poll<()> {
        let mut inner = self.inner.lock();
        let follows = (follow && !inner.contacts.follows.is_empty()) || !inner.contacts.unsent.changes.is_empty();
        let setting = inner.setting.as_ref().is_some_and(|own| own.is_new());
        let lists = inner.lists.as_ref().is_some_and(|lists| lists.has_pending());
        let presences = !inner.contacts.unwatched.is_empty() || !inner.dirty.is_empty();
        if inner.goodbye.is_some() || follows || setting || lists || presences || inner.is_review_due {
            return Poll::Ready(());
        }
        inner.register_waker(cx);
        Poll::Pending
    }

    /// The next thing to do for the socket; if there is none, wakes the task once there is. Contact changes are returned only if `follow`
    /// is set.
    pub(crate) fn poll(&self, cx: &Context<'_>, follow: bool) -> Poll<OutboxItem> {
        let mut inner = self.inner.lock();
        if let Some((reason, after_ms)) = inner.goodbye {
            return Poll::Ready(OutboxItem::Delivery(Delivery::Goodbye { reason, after_ms }));
        }
        if inner.is_review_due {
            return Poll::Ready(OutboxItem::Review);
        }
        if follow && !inner.contacts.follows.is_empty() {
            return Poll::Ready(OutboxItem::Follows(std::mem::take(&mut inner.contacts.edit().follows)));
        }
        if let Some(setting) = inner.setting.as_mut().and_then(|own| own.take()) {
            return Poll::Ready(OutboxItem::Delivery(Delivery::ManualStatus(setting)));
        }
        if let Some(dnd) = inner.setting.as_mut().and_then(|own| own.take_dnd()) {
            return Poll::Ready(OutboxItem::Dnd(dnd));
        }
        if !inner.contacts.unwatched.is_empty() {
            return Poll::Ready(OutboxItem::Delivery(Delivery::Unwatched(std::mem::take(
                &mut inner.contacts.edit().unwatched,
            ))));
        }
        if !inner.contacts.unsent.changes.is_empty() {
            return Poll::Ready(OutboxItem::Delivery(Delivery::Contacts(inner.contacts.edit().unsent.take())));
        }
        // A busy connection always has presences to send. Rooms and rosters therefore take turns with them.
        if let Some(item) = inner.lists.as_mut().filter(|lists| lists.has_waited).and_then(|lists| lists.take_pending())
        {
            return Poll::Ready(item);
        }
        let presences = inner.take_dirty(&self.viewer);
        if !presences.is_empty() {
            if let Some(lists) = &mut inner.lists {
                lists.has_waited = lists.has_pending();
            }
            return Poll::Ready(OutboxItem::Delivery(Delivery::Presences(presences)));
        }
        if let Some(item) = inner.lists.as_mut().and_then(|lists| lists.take_pending()) {
            return Poll::Ready(item);
        }
        inner.register_waker(cx);
        Poll::Pending
    }
}

impl OutboxState {
    pub(crate) fn find(&self, user: &UserId) -> Option<u32> {
        self.slots.find(user)
    }

    fn listed_slot(&self, position: usize, user: &UserId) -> Option<&WatchSlot> {
        self.slots[self.slots.find_listed(position, user)? as usize].as_ref()
    }

    /// Applies a decision of the viewer's home. Returns `false` if it is not newer than the last one about this slot.
    fn viewer_decides(&mut self, slot: u32, decision: Decision) -> bool {
        let Some(Some(held)) = self.slots.get_mut(slot as usize) else { return false };
        let newer = held.viewer_decides(decision, self.viewer_revisions.get(slot));
        if newer {
            self.viewer_revisions.set(slot, self.slots.len(), decision.revision + 1);
        }
        newer
    }

    fn register_waker(&mut self, cx: &Context<'_>) {
        if !self.waker.as_ref().is_some_and(|w| w.will_wake(cx.waker())) {
            self.waker = Some(cx.waker().clone());
        }
    }

    pub(super) fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    pub(crate) fn request_review(&mut self) {
        self.is_review_due = true;
        self.wake();
    }

    pub(crate) fn mark_changed(&mut self, slot: u32) {
        let Some(Some(held)) = self.slots.get_mut(slot as usize) else { return };
        if held.is(DIRTY) || !held.is(LIVE) {
            self.conflated += u64::from(held.is(DIRTY));
            return;
        }
        tracing::trace!(target: "rollcall::path", hop = "Outbox::mark_changed");
        held.put(DIRTY, true);
        self.dirty.push(slot);
        self.wake();
    }

    fn insert(&mut self, subject: Arc<Subject>, flags: u16) -> u32 {
        self.explicit += u32::from(flags & EXPLICIT != 0);
        self.slots.insert(WatchSlot::new(subject, flags))
    }

    fn remove_slot(&mut self, slot: u32) {
        let Some(held) = self.slots.remove(slot) else { return };
        self.explicit -= u32::from(held.is(EXPLICIT));
        if self.groups.as_ref().is_some_and(|groups| groups.tracks(held.subject.user())) {
            self.request_review();
        }
        self.dirty.retain(|d| *d != slot);
    }

    /// Takes out the pending states of at most [`DELIVERY_MAX`] users, as they are now.
    fn take_dirty(&mut self, viewer: &Viewer) -> Vec<Arc<EncodedPresence>> {
        let mut presences = Vec::new();
        let mut scanned = 0;
        // Users without a change are skipped, so that they do not delay the others.
        while let Some(slot) = self.dirty.get(scanned).copied().filter(|_| presences.len() < DELIVERY_MAX) {
            scanned += 1;
            let Some(Some(held)) = self.slots.get_mut(slot as usize) else { continue };
            if !held.is(DIRTY) {
                continue; // its state was sent with a snapshot
            }
            held.put(DIRTY, false);
            let access = held.group_access(self.groups.as_deref_mut(), viewer);
            let Some(presence) = held.pending_presence(access).map(|presence| held.as_sent(presence)) else { continue };
            let progress = held.progress();
            let is_outdated = self.groups.as_mut().is_some_and(|groups| groups.is_outdated(&presence, progress));
            if is_outdated || (presence.stale && held.was_sent_more_than(&presence)) {
                continue;
            }
            // A client before 0.5.0 ignores `unconfirmed`, so it may lack the flag of the version that it has claimed.
            let is_new = presence.version != progress.sent
                || presence.stale != held.is(SENT_STALE)
                || (presence.stale && progress.is_claimed);
            held.sent(&presence);
            if is_new {
                presences.push(presence);
            }
        }
        self.dirty.drain(..scanned);
        presences
    }
}
