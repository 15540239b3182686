//! The online members of one group, kept once for all connections of this node that follow it.
//!
//! A follower holds only a position in a short log of earlier states. What it has to be sent is computed when its socket is ready, so a
//! slow reader gets the sum of what it missed.

use super::member::Member;
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{ROOM_THROTTLE_MS, ROOM_UNTHROTTLED_MAX, ROSTER_LOG_MAX},
    },
    edge::outboxes::{
        outbox::{Outbox, PendingList},
        viewer_lists::NoAccess,
    },
};
use parking_lot::Mutex;
use rollcall_api::{
    roster::{RosterChanges, RosterList},
    service::Delivery,
};
use rollcall_presence::{GroupId, PartitionId, UserId, Viewer};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Bound,
    sync::Arc,
};
use tokio::sync::watch;

/// Members are ordered as their homes list them.
type Key = (PartitionId, UserId);

/// The fingerprints of the users that the viewer blocks.
type Filter = Arc<[u64]>;

/// A page of one partition's online members. It covers the ids after `after`, up to `last` or to the end.
pub(super) struct Page<'a> {
    pub(super) partition: PartitionId,
    pub(super) revision: u64,
    pub(super) after: Option<&'a UserId>,
    pub(super) last: Option<&'a UserId>,
    pub(super) online: &'a [Arc<Member>],
}

/// What a client holds.
#[derive(Debug)]
struct Held {
    position: u64,
    filter: Filter,
    online: u64,
    is_complete: bool,
    /// Whether all its presences were marked as stale, because the viewer's home is silent.
    is_stale: bool,
    sent_ms: u64,
}

#[derive(Debug)]
struct Follower {
    outbox: Arc<Outbox>,
    /// `None` before the response to `follow`.
    held: Option<Held>,
    /// Whether the outbox has a turn for this roster.
    is_marked: bool,
    /// Whether a delivery was put off to keep the interval.
    is_postponed: bool,
    /// Whether changes wait for the renewal of the viewer's lease.
    is_withheld: bool,
}

impl Follower {
    fn mark(&mut self, group: &GroupId) {
        if self.held.is_some() && !self.is_withheld && !std::mem::replace(&mut self.is_marked, true) {
            self.outbox.mark_list(PendingList::Roster(group.clone()));
        }
    }

    fn filter(&self, group: &GroupId) -> Result<Filter, NoAccess> {
        if self.outbox.viewer().service {
            return Ok(Filter::default());
        }
        self.outbox.viewer_lists(|lists| lists.roster_filter(group))
    }
}

/// The members, and their recent past.
#[derive(Debug)]
struct Members {
    group: GroupId,
    online: BTreeMap<Key, Arc<Member>>,
    /// For each change after the position `log_start`: the member's state before it.
    log: VecDeque<(Key, Option<Arc<Member>>)>,
    log_start: u64,
    is_complete: bool,
}

impl Members {
    fn position(&self) -> u64 {
        self.log_start + self.log.len() as u64
    }

    fn is_throttled(&self) -> bool {
        !self.is_complete || self.online.len() > ROOM_UNTHROTTLED_MAX
    }

    fn trim_log(&mut self, position: u64) {
        while self.log_start < position && self.log.pop_front().is_some() {
            self.log_start += 1;
        }
    }

    /// The states at `position` of the members that have changed since, or of all with `everyone`. `None` if the log is too short.
    fn at(&self, position: u64, everyone: bool) -> Option<BTreeMap<&Key, Option<&Arc<Member>>>> {
        let skipped = usize::try_from(position.checked_sub(self.log_start)?).ok()?;
        let mut states = BTreeMap::new();
        if everyone {
            states.extend(self.online.iter().map(|(key, member)| (key, Some(member))));
        }
        states.extend(self.log.range(skipped..).rev().map(|(key, before)| (key, before.as_ref())));
        Some(states)
    }

    fn list(&self, viewer: &Viewer, filter: Filter, now_ms: u64) -> (RosterList, Held) {
        let is_complete = self.is_complete;
        let mut presences = Vec::new();
        if is_complete {
            let visible = self.online.values().filter(|member| member.is_visible_to(viewer, &filter));
            presences.extend(visible.map(|member| member.presence.clone()));
        }
        let online = if is_complete { presences.len() } else { self.online.len() } as u64;
        let held = Held { position: self.position(), filter, online, is_complete, is_stale: false, sent_ms: now_ms };
        (RosterList { group: self.group.clone(), presences, online, is_complete }, held)
    }

    /// What turns `held` into the current roster; `None` if that takes a whole list.
    fn changes(&self, held: &Held, viewer: &Viewer, filter: &Filter) -> Option<RosterChanges> {
        if held.is_complete != self.is_complete {
            return None;
        }
        if !self.is_complete {
            return Some(RosterChanges::empty(self.group.clone(), self.online.len() as u64));
        }
        let has_other_blocks = *filter != held.filter;
        let mut changes = RosterChanges::empty(self.group.clone(), held.online);
        for (key, before) in self.at(held.position, has_other_blocks || held.is_stale)? {
            let before = before.filter(|member| member.is_visible_to(viewer, &held.filter));
            match (before, self.online.get(key).filter(|member| member.is_visible_to(viewer, filter))) {
                (None, Some(now)) => changes.joined.push(now.presence.clone()),
                (Some(before), Some(now)) if held.is_stale || !before.has_same_presence(now) => {
                    changes.changed.push(now.presence.clone());
                }
                (Some(_), None) => changes.gone.push(key.1.clone()),
                _ => {}
            }
        }
        changes.online = held.online + changes.joined.len() as u64 - changes.gone.len() as u64;
        Some(changes)
    }

    /// Marks what the client holds as stale, without revealing anything newer.
    fn stale_marks(&self, held: &mut Held, viewer: &Viewer) -> Option<RosterChanges> {
        let states = self.at(held.position, true).filter(|_| held.is_complete && !held.is_stale)?;
        let fresh = states.into_values().flatten().filter(|member| !member.presence.stale);
        let visible = fresh.filter(|member| member.is_visible_to(viewer, &held.filter));
        let changed = visible.map(|member| Arc::new(member.presence.with_stale(true))).collect();
        held.is_stale = true;
        Some(RosterChanges { changed, ..RosterChanges::empty(self.group.clone(), held.online) })
    }
}

#[derive(Debug)]
struct RosterState {
    members: Members,
    /// By the number of the connection.
    followers: BTreeMap<u64, Follower>,
    /// The revision of each page of the last listings, by the member that it begins after.
    pages: BTreeMap<(PartitionId, Option<UserId>), u64>,
}

impl RosterState {
    fn set(&mut self, key: Key, member: Option<Arc<Member>>, limit: usize) {
        let members = &mut self.members;
        let before = match &member {
            Some(member) => members.online.insert(key.clone(), member.clone()),
            None => members.online.remove(&key),
        };
        match (&before, &member) {
            (None, None) => return,
            (Some(before), Some(now)) if before.has_same_presence(now) && before.blocks == now.blocks => return,
            _ => members.log.push_back((key, before)),
        }
        members.trim_log(members.position().saturating_sub(ROSTER_LOG_MAX));
        let count = members.online.len();
        members.is_complete = if members.is_complete { count <= limit } else { count * 10 < limit * 9 };
        if !members.is_throttled() {
            self.followers.values_mut().for_each(|follower| follower.mark(&members.group));
        }
    }
}

/// One group's roster on this node.
#[derive(Debug)]
pub(crate) struct Roster {
    /// With more online members than this, followers get only their number.
    limit: usize,
    state: Mutex<RosterState>,
    /// The partitions that have never been listed completely.
    unlisted: watch::Sender<BTreeSet<PartitionId>>,
}

impl Roster {
    pub(super) fn new(group: GroupId, limit: usize, partitions: impl Iterator<Item = PartitionId>) -> Arc<Self> {
        let members = Members { group, online: BTreeMap::new(), log: VecDeque::new(), log_start: 0, is_complete: true };
        let state = Mutex::new(RosterState { members, followers: BTreeMap::new(), pages: BTreeMap::new() });
        Arc::new(Self { limit, state, unlisted: watch::Sender::new(partitions.collect()) })
    }

    /// Applies the state of a user at `revision`, unless a page was newer. `member` is `None` for one who is offline or has left.
    pub(super) fn set(&self, (partition, user): Key, revision: u64, member: Option<Arc<Member>>) {
        let mut state = self.state.lock();
        let page = state.pages.range((partition, None)..(partition, Some(user.clone()))).next_back();
        if page.is_none_or(|(_, listed_at)| *listed_at < revision) {
            state.set((partition, user), member, self.limit);
        }
    }

    /// Applies a page, but skips each user with an update that `is_newer`.
    pub(super) fn set_page(&self, page: &Page<'_>, is_newer: impl Fn(&UserId) -> bool) {
        let (&Page { partition, revision, after, last, online }, mut state) = (page, self.state.lock());
        // Until the next page, this one also stands for the ids behind it. That page has the updates that are dropped meanwhile.
        let begin = (partition, after.cloned());
        state.pages.extract_if(&begin.., |(of, _), _| *of == partition).for_each(drop);
        state.pages.insert(begin, revision);
        let from = after.map_or(Bound::Unbounded, |after| Bound::Excluded((partition, after.clone())));
        let keys = state.members.online.range((from, Bound::Unbounded)).map(|(key, _)| key);
        let covered = keys
            .skip_while(|(of, _)| *of < partition)
            .take_while(|(of, user)| *of == partition && last.is_none_or(|last| user <= last));
        let missing = covered.filter(|(_, user)| online.binary_search_by(|member| member.user().cmp(user)).is_err());
        let missing =
            missing.filter(|(_, user)| !is_newer(user) && !injected_bugs::is_active(InjectedBug::GroupListOnlyAdds));
        for key in missing.cloned().collect::<Vec<_>>() {
            state.set(key, None, self.limit);
        }
        for member in online.iter().filter(|member| !is_newer(member.user())) {
            state.set((partition, member.user().clone()), Some(member.clone()), self.limit);
        }
        self.unlisted.send_if_modified(|unlisted| last.is_none() && unlisted.remove(&partition));
    }

    /// Waits until every partition has been listed once.
    pub(crate) async fn until_listed(&self) {
        let _sender_is_held = self.unlisted.subscribe().wait_for(BTreeSet::is_empty).await.map(drop);
    }

    /// Marks the members of a partition as stale.
    pub(super) fn mark_stale(&self, partition: PartitionId) {
        let mut state = self.state.lock();
        let affected = state.members.online.iter().filter(|((of, _), _)| *of == partition);
        for (key, member) in affected.map(|(key, member)| (key.clone(), member.to_stale())).collect::<Vec<_>>() {
            state.set(key, Some(member), self.limit);
        }
    }

    /// Adds a follower, which is sent nothing before its [`list`](Self::list).
    pub(super) fn follow(&self, id: u64, outbox: &Arc<Outbox>) {
        let outbox = outbox.clone();
        let new = Follower { outbox, held: None, is_marked: false, is_postponed: false, is_withheld: false };
        self.state.lock().followers.entry(id).or_insert(new);
    }

    /// Removes a follower. Returns whether others remain.
    pub(super) fn unfollow(&self, id: u64) -> bool {
        let mut state = self.state.lock();
        state.followers.remove(&id);
        !state.followers.is_empty()
    }

    /// The whole roster for a follower, which is sent the changes from now on.
    pub(crate) fn list(&self, id: u64, now_ms: u64) -> Result<RosterList, NoAccess> {
        let RosterState { members, followers, .. } = &mut *self.state.lock();
        let follower = followers.get_mut(&id).ok_or(NoAccess::NotAMember)?;
        let (list, held) = members.list(follower.outbox.viewer(), follower.filter(&members.group)?, now_ms);
        (follower.held, follower.is_withheld) = (Some(held), false);
        Ok(list)
    }

    /// Has a follower's access checked again, because its user's groups, blocks or lease have changed.
    pub(crate) fn review(&self, id: u64) {
        let RosterState { members, followers, .. } = &mut *self.state.lock();
        if let Some(follower) = followers.get_mut(&id) {
            follower.is_withheld = false;
            follower.mark(&members.group);
        }
    }

    /// What a follower has to be sent now. After [`Delivery::Unfollowed`] the caller removes the follower.
    pub(crate) fn delivery(&self, id: u64, now_ms: u64) -> Option<Delivery> {
        let RosterState { members, followers, .. } = &mut *self.state.lock();
        let follower = followers.get_mut(&id)?;
        follower.is_marked = false;
        let filter = follower.filter(&members.group);
        let (held, viewer) = (follower.held.as_mut()?, follower.outbox.viewer());
        let filter = match filter {
            Ok(filter) => filter,
            Err(NoAccess::NotAMember) => return Some(Delivery::Unfollowed(members.group.clone())),
            Err(NoAccess::Unconfirmed { is_stale }) => {
                follower.is_withheld = true;
                let marks = if is_stale { members.stale_marks(held, viewer) } else { None };
                return marks.filter(|marks| !marks.is_empty()).map(|marks| Delivery::RosterChanges(Box::new(marks)));
            }
        };
        follower.is_postponed = members.is_throttled() && now_ms < held.sent_ms + ROOM_THROTTLE_MS;
        if follower.is_postponed {
            return None;
        }
        let Some(changes) = members.changes(held, viewer, &filter) else {
            let list;
            (list, *held) = members.list(viewer, filter, now_ms);
            return Some(Delivery::Roster(Box::new(list)));
        };
        let is_news = !changes.is_empty() || changes.online != held.online;
        let sent_ms = if is_news { now_ms } else { held.sent_ms };
        *held =
            Held { position: members.position(), filter, online: changes.online, is_stale: false, sent_ms, ..*held };
        is_news.then(|| Delivery::RosterChanges(Box::new(changes)))
    }

    /// Gives a turn to the followers whose interval has passed, and trims the log. Returns whether the roster needs further ticks.
    pub(super) fn tick(&self, now_ms: u64) -> bool {
        let RosterState { members, followers, .. } = &mut *self.state.lock();
        let (position, is_throttled) = (members.position(), members.is_throttled());
        let mut oldest = position;
        for follower in followers.values_mut() {
            let Some(held) = &mut follower.held else { continue };
            if !held.is_complete && !members.is_complete && held.online == members.online.len() as u64 {
                held.position = position;
            }
            oldest = oldest.min(held.position);
            let may_send = !is_throttled || now_ms >= held.sent_ms + ROOM_THROTTLE_MS;
            if may_send && (held.position < position || follower.is_postponed) {
                follower.mark(&members.group);
            }
        }
        members.trim_log(oldest);
        if members.log.is_empty() && !is_throttled {
            members.log = VecDeque::new();
            return false;
        }
        true
    }
}
