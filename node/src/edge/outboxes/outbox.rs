//! What a connection still has to be sent: at most one pending state for each watched user, the latest.
//!
//! An outbox stores no presences. A pending user is only marked, and its state is read from the subject when the socket is ready to send.
//! A slow client therefore costs no more memory than a fast one, and always gets the latest state.

use super::{
    contact_changes::{ContactChange, LazyContacts},
    group_lease::GroupLease,
    own_status::OwnManualStatus,
    slot::{Sight, WatchSlot},
    slot_state::{Phase, SlotState, WatchReason},
    slot_table::SlotTable,
    subject::Subject,
    viewer_lists::ViewerLists,
};
use crate::base::limits::DELIVERY_MAX;
use parking_lot::Mutex;
use rollcall_api::{
    service::{Delivery, GoodbyeReason},
    wire::EncodedPresence,
};
use rollcall_presence::{GroupId, RoomId, UserId, Viewer, dnd::DndRules, visibility::Relation};
use std::{
    collections::{BTreeMap, HashSet, VecDeque},
    sync::Arc,
    task::{Context, Poll, Waker},
};

#[derive(Debug, Default)]
pub(crate) struct OutboxState {
    pub(crate) slots: SlotTable<WatchSlot>,
    pub(super) dirty: Vec<u32>,
    /// How many users are watched explicitly.
    pub(super) explicit: u32,
    pub(super) contacts: LazyContacts,
    /// The revision of the user's lists that the known contacts are from; `None` unless the connection follows its contacts.
    pub(super) contacts_revision: Option<u64>,
    pub(super) viewer_lists: ViewerLists,
    /// The user's own manual status, if the client is sent it.
    pub(super) setting: Option<Box<OwnManualStatus>>,
    /// What there is to be sent about rooms and rosters; `None` for a client that had none.
    lists: Option<Box<ListQueue>>,
    is_review_due: bool,
    pub(super) goodbye: Option<(GoodbyeReason, u64)>,
    waker: Option<Waker>,
    /// How many pending states were replaced by newer ones.
    conflated: u32,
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

// With the counters of its `Arc`, it fills a block of 256 bytes.
const _: () = assert!(size_of::<Outbox>() <= 240);

/// The result of a poll.
#[derive(Debug)]
pub(crate) enum OutboxItem {
    /// Something to send.
    Delivery(Delivery),
    /// Contact changes, which must be handled first.
    Follows(BTreeMap<UserId, ContactChange>),
    /// The contacts must be read again.
    ContactsMissed,
    List(PendingList),
    /// The user's snooze or schedule has changed.
    Dnd(Box<DndRules>),
    /// The viewer's groups or blocks, or the lease on them, have changed.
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

    /// Changes the state of a slot, unless it no longer belongs to `subject`. Returns the new state. The slot is marked if that differs.
    fn change_slot(
        &self,
        subject: &Subject,
        number: u32,
        change: impl FnOnce(SlotState) -> SlotState,
    ) -> Option<SlotState> {
        let mut inner = self.inner.lock();
        let state = inner.state_of(subject, number)?;
        let (old, new) = (*state, change(*state));
        *state = new;
        if new != old {
            inner.mark_changed(number);
        }
        Some(new)
    }

    pub(super) fn set_relation(&self, subject: &Subject, number: u32, relation: Relation) {
        self.change_slot(subject, number, |state| state.with_relation(Some(relation)));
    }

    /// Forgets the relation of a slot, unless it is `next` already.
    pub(super) fn withdraw_relation(&self, subject: &Subject, number: u32, next: Relation) {
        if let Some(state) = self.inner.lock().state_of(subject, number) {
            state.set_relation(state.relation().filter(|relation| *relation == next));
        }
    }

    /// Gives a slot `relation` if it is still waiting for its first answer. Returns `false` if it is left without any.
    pub(super) fn set_first_relation(&self, subject: &Subject, number: u32, relation: Option<Relation>) -> bool {
        let set_first = |state: SlotState| {
            let is_first = state.relation().is_none() && !state.is_unconfirmed();
            if is_first { state.with_relation(relation) } else { state }
        };
        self.change_slot(subject, number, set_first).is_none_or(|state| state.relation().is_some())
    }

    pub(super) fn set_confirmed(&self, subject: &Subject, number: u32, is_confirmed: bool) {
        self.change_slot(subject, number, |state| state.with_is_unconfirmed(!is_confirmed));
    }

    pub(super) fn slot_of(&self, subject: &Subject) -> Option<u32> {
        self.inner.lock().find(subject.user())
    }

    pub(super) fn sent_version(&self, slot: u32) -> Option<u64> {
        self.inner.lock().slots.get(slot as usize)?.as_ref()?.state.sent_version()
    }

    pub(super) fn depends_on_groups(&self, slot: u32) -> bool {
        let OutboxState { slots, viewer_lists, .. } = &*self.inner.lock();
        matches!(slots.get(slot as usize), Some(Some(slot)) if slot.depends_on_groups(viewer_lists))
    }

    /// The lease on the viewer's groups, if it has run out and a watch depends on it.
    pub(crate) fn missing_lease(&self) -> Option<Arc<GroupLease>> {
        let OutboxState { slots, viewer_lists: lists, .. } = &*self.inner.lock();
        let lease = lists.lease().filter(|lease| !self.viewer.service && !lease.is_valid())?;
        slots.iter().flatten().any(|slot| slot.depends_on_groups(lists)).then(|| lease.clone())
    }

    /// Has everything evaluated again that depends on the viewer's groups, if there are any.
    pub(crate) fn review_groups(&self) {
        let mut inner = self.inner.lock();
        if inner.viewer_lists.lease().is_some() {
            inner.review(&self.viewer);
        }
    }

    /// How many pending states were replaced by newer ones since the last call.
    pub fn take_conflated(&self) -> u64 {
        std::mem::take(&mut self.inner.lock().conflated).into()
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

    /// Marks the watches that have news although no update has marked them. Returns how many slots it has scanned, and how many it has
    /// marked.
    pub(crate) fn mark_outdated(&self) -> (usize, usize) {
        let mut inner = self.inner.lock();
        (inner.slots.len(), inner.mark_outdated(&self.viewer))
    }

    /// How many users would be watched explicitly if `users` were added.
    pub fn explicit_with<'a>(&self, users: impl Iterator<Item = &'a UserId>) -> u32 {
        let inner = self.inner.lock();
        let is_explicit = |slot: &WatchSlot| slot.state.reason().includes(WatchReason::Explicit);
        let new = users.enumerate().filter(|(at, user)| !inner.listed_slot(*at, user).is_some_and(is_explicit)).count();
        inner.explicit + u32::try_from(new).unwrap_or(u32::MAX)
    }

    /// Makes room for the first `count` watches at once.
    pub(crate) fn reserve(&self, count: usize) {
        let mut inner = self.inner.lock();
        if inner.slots.used() == 0 {
            inner.slots = SlotTable::default();
            inner.slots.reserve(count);
        }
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
            let Some(number) = inner.slots.find_listed(position, user) else { continue };
            snapshot.extend(inner.take_presence(number, &self.viewer, |slot, sight| first_sight(slot, sight, *known)));
        }
        inner.dirty.shrink_to_fit();
        snapshot
    }

    /// The users of the last snapshot that a home has yet to confirm. They count as sent `stale`, so they are sent once it does.
    pub(crate) fn unconfirmed(&self, users: &[(UserId, Option<u64>)]) -> Box<[UserId]> {
        let inner = self.inner.lock();
        let lacks_lease = inner.viewer_lists.lacks_lease();
        let is_unconfirmed =
            |slot: &WatchSlot| slot.state.is_sent_stale() && (slot.state.is_unconfirmed() || lacks_lease);
        let listed = users.iter().map(|(user, _)| user).enumerate();
        let unconfirmed = listed.filter(|(at, user)| inner.listed_slot(*at, user).is_some_and(is_unconfirmed));
        unconfirmed.map(|(_, user)| user.clone()).collect()
    }

    /// Starts to send changes of `users`, and first their current state.
    pub fn begin(&self, users: &[UserId]) {
        let mut inner = self.inner.lock();
        for user in users {
            let Some(number) = inner.find(user) else { continue };
            if let Some(slot) =
                inner.slots[number as usize].as_mut().filter(|slot| slot.state.phase() == Phase::AwaitsSnapshot)
            {
                slot.state.set_phase(Phase::Idle);
                inner.mark_changed(number);
            }
        }
    }

    pub fn watched(&self) -> Vec<UserId> {
        self.inner.lock().slots.iter().flatten().map(|s| s.subject.user().clone()).collect()
    }

    /// Ready if there is anything to do for the socket; otherwise wakes the task once there is. Takes nothing out.
    pub fn poll_pending(&self, cx: &Context<'_>, follow: bool) -> Poll<()> {
        let mut inner = self.inner.lock();
        let has_changes = !inner.contacts.follows.is_empty() || inner.lacks_contacts();
        let follows = (follow && has_changes) || !inner.contacts.unsent.changes.is_empty();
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
        if std::mem::take(&mut inner.is_review_due) {
            return Poll::Ready(OutboxItem::Review);
        }
        if follow && !inner.contacts.follows.is_empty() {
            return Poll::Ready(OutboxItem::Follows(std::mem::take(&mut inner.contacts.edit().follows)));
        }
        if follow && inner.lacks_contacts() {
            return Poll::Ready(OutboxItem::ContactsMissed);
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

    fn state_of(&mut self, subject: &Subject, number: u32) -> Option<&mut SlotState> {
        let slot = self.slots.get_mut(number as usize)?.as_mut()?;
        std::ptr::eq(&raw const *slot.subject, subject).then_some(&mut slot.state)
    }

    fn listed_slot(&self, position: usize, user: &UserId) -> Option<&WatchSlot> {
        self.slots[self.slots.find_listed(position, user)? as usize].as_ref()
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

    /// Has the watches, rosters and rooms evaluated again, because the viewer's lists or the lease on them have changed.
    pub(super) fn review(&mut self, viewer: &Viewer) {
        self.mark_outdated(viewer);
        self.is_review_due = true;
        self.wake();
    }

    /// Marks the slots that have news. Returns how many.
    pub(super) fn mark_outdated(&mut self, viewer: &Viewer) -> usize {
        let pending = self.dirty.len();
        for number in 0..self.slots.len() as u32 {
            let Some(slot) = self.slots[number as usize].as_ref().filter(|slot| slot.state.phase() == Phase::Idle)
            else {
                continue;
            };
            let sight = slot.sight(number, viewer, &self.viewer_lists, &slot.subject.view());
            if sight.is_some_and(|sight| slot.is_news(sight)) {
                self.mark_changed(number);
            }
        }
        self.dirty.len() - pending
    }

    fn mark_changed(&mut self, number: u32) {
        let Some(Some(slot)) = self.slots.get_mut(number as usize) else { return };
        match slot.state.phase() {
            Phase::AwaitsSnapshot => {}
            Phase::Pending => self.conflated = self.conflated.saturating_add(1),
            Phase::Idle => {
                tracing::trace!(target: "rollcall::path", hop = "Outbox::mark_changed");
                slot.state.set_phase(Phase::Pending);
                self.dirty.push(number);
                self.wake();
            }
        }
    }

    /// Takes out the pending states of at most [`DELIVERY_MAX`] users, as they are now.
    fn take_dirty(&mut self, viewer: &Viewer) -> Vec<Arc<EncodedPresence>> {
        let mut presences = Vec::new();
        let mut scanned = 0;
        // Users without a change are skipped, so that they do not delay the others.
        while let Some(number) = self.dirty.get(scanned).copied().filter(|_| presences.len() < DELIVERY_MAX) {
            scanned += 1;
            // Otherwise its state was sent with a snapshot.
            if matches!(self.slots.get(number as usize), Some(Some(slot)) if slot.state.phase() == Phase::Pending) {
                presences
                    .extend(self.take_presence(number, viewer, |slot, sight| sight.filter(|it| slot.is_news(*it))));
            }
        }
        self.dirty.drain(..scanned);
        presences
    }

    /// Encodes what `choose` wants sent of what the viewer may see in a slot. Every presence of a watch leaves the node through here.
    fn take_presence(
        &mut self,
        number: u32,
        viewer: &Viewer,
        choose: impl FnOnce(&mut WatchSlot, Option<Sight>) -> Option<Sight>,
    ) -> Option<Arc<EncodedPresence>> {
        let slot = self.slots.get_mut(number as usize)?.as_mut()?;
        slot.state.set_phase(Phase::Idle);
        let subject = slot.subject.clone();
        let mut view = subject.view();
        let sight = slot.sight(number, viewer, &self.viewer_lists, &view);
        let presence =
            choose(slot, sight).and_then(|sight| slot.send(number, sight, &mut self.viewer_lists, &mut view));
        sight.into_iter().for_each(|sight| slot.keep_shown(number, sight, &mut self.viewer_lists, &mut view));
        view.count_reader();
        presence
    }
}

/// What a snapshot has of `sight` for a client that knows the version `known`. If that is nothing, it records what the client has.
fn first_sight(slot: &mut WatchSlot, sight: Option<Sight>, known: Option<u64>) -> Option<Sight> {
    let Some(sight) = sight else {
        let Some(held) = known.or(slot.state.sent_version()) else { return Some(Sight::UNKNOWN) };
        slot.state.record_sent(held, true);
        return None;
    };
    let is_wanted = |known| match sight.version {
        version if version == known => sight.stale,
        version => version == 0 || version > known,
    };
    let Some(known) = known.filter(|known| !is_wanted(*known)) else { return Some(sight) };
    slot.state.record_sent(known, sight.stale && slot.state.is_unconfirmed());
    None
}
