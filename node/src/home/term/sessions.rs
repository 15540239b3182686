//! The live sessions of a partition: when each was last seen, and the timers that end sessions and manual statuses.
//!
//! A heartbeat only updates a number, and leaves the timer alone. When the timer fires, it is set again if the session was seen in the
//! meantime. Session timers do not count pauses of this process, or time without a quorum.

use super::events::UserTimer;
use crate::{
    home::{last_seen::ReportedLastSeen, nodes::HomeConfig, rooms::Moment},
    injected_bugs::{self, InjectedBug},
    limits::{DUE_PER_TICK, LAST_SEEN_PER_MESSAGE, ROOM_REJOIN_MS, SESSION_WAIT_MS, TICK_MS, TIMER_RETRY_MS},
    messages::{peer::SessionSeen, request::ListedSession},
};
use rollcall_presence::{
    EndCause, Intent, NodeInstance, Session, SessionId, SessionKind, UnixMs, UserId, UserRecord, deadline::Deadlines,
};
use std::collections::HashMap;

/// The last liveness signal of a session.
#[derive(Debug)]
struct LastSeen {
    user: UserId,
    kind: SessionKind,
    /// By the clock of the session timers.
    own_ms: u64,
    unix_ms: UnixMs,
    /// Whether the replicas know it.
    is_replicated: bool,
    /// Whether it only comes from the previous home: this home has not seen the session itself yet.
    is_awaited: bool,
}

impl LastSeen {
    /// Records a signal that was given `at`. It is never later than `now`, even if the clock of the node that reports it is ahead.
    fn refresh(&mut self, at: UnixMs, own_ms: u64, now: UnixMs) {
        // If the last signal lies in the future, the clock was ahead then, and it does not count.
        let (at, before) = (at.min(now), if self.unix_ms > now { 0 } else { self.unix_ms });
        self.own_ms = self.own_ms.max(own_ms);
        self.is_replicated &= at <= before;
        self.unix_ms = before.max(at);
        self.is_awaited = false;
    }
}

/// The live sessions of a partition, and the timers of its users.
#[derive(Debug)]
pub(crate) struct Sessions {
    config: HomeConfig,
    seen: HashMap<SessionId, LastSeen>,
    timers: Deadlines<(UserId, SessionId)>,
    /// When manual statuses expire. This uses the wall clock, as the API guarantees, so a pause of this process does not delay them.
    expiries: Deadlines<UserId>,
    has_quorum: bool,
    /// The live nodes at the start of the last complete pass over all sessions. Empty before the first.
    checked_against: Vec<NodeInstance>,
    /// When the last session of a lost node must have joined its rooms again, ms of the monotonic clock.
    lost_until: u64,
}

impl Sessions {
    pub(super) fn new(config: HomeConfig, now: Moment) -> Self {
        Self {
            config,
            seen: HashMap::new(),
            timers: Deadlines::new(now.monotonic_ms, TICK_MS),
            expiries: Deadlines::new(0, u64::MAX), // no tick counts as late
            has_quorum: true,
            checked_against: Vec::new(),
            lost_until: 0,
        }
    }

    pub(super) fn count(&self) -> usize {
        self.seen.len()
    }

    fn own_ms(&self, now: Moment) -> u64 {
        self.timers.unpaused_time(now.monotonic_ms)
    }

    /// Adds a session whose silence counts from now. Returns `false`, and changes nothing, if it is known.
    pub(super) fn insert(&mut self, user: &UserId, session: &Session, now: Moment) -> bool {
        if self.seen.contains_key(&session.id) {
            return false;
        }
        let (user, kind, own_ms) = (user.clone(), session.kind, self.own_ms(now));
        let unix_ms = session.last_contact.min(now.unix_ms);
        let seen = LastSeen { user, kind, own_ms, unix_ms, is_replicated: false, is_awaited: false };
        self.seen.insert(session.id.clone(), seen);
        true
    }

    /// Adds a session of the previous home. Returns for how long it counts as silent already: 0, unless that home has just transferred it.
    pub(super) fn recover(
        &mut self,
        user: &UserId,
        session: &Session,
        reported: &mut ReportedLastSeen,
        now: Moment,
    ) -> u64 {
        if injected_bugs::is_active(InjectedBug::TtlNotRestartedAtTakeover) {
            return now.unix_ms.saturating_sub(session.last_contact);
        }
        let (unix_ms, ago_ms) = reported.take(&session.id, now.monotonic_ms);
        let (user, kind, own_ms) = (user.clone(), session.kind, self.own_ms(now).saturating_sub(ago_ms));
        let recovered = LastSeen { user, kind, own_ms, unix_ms, is_replicated: false, is_awaited: true };
        // The session may be known already, from its record alone.
        let later = |seen: &mut LastSeen| seen.unix_ms = seen.unix_ms.max(unix_ms);
        self.seen.entry(session.id.clone()).and_modify(later).or_insert(recovered);
        ago_ms
    }

    /// Forgets a session that has ended.
    pub(super) fn remove(&mut self, user: &UserId, session: &SessionId) {
        self.seen.remove(session);
        self.timers.clear(&(user.clone(), session.clone()));
    }

    /// Records a liveness signal that was given `at`, if the session is known.
    pub(super) fn touch(&mut self, session: &SessionId, at: UnixMs, now: Moment) {
        let own_ms = self.own_ms(now);
        if let Some(seen) = self.seen.get_mut(session) {
            seen.refresh(at, own_ms, now.unix_ms);
        }
    }

    /// Records a heartbeat. Returns `false` if `user` has no such HTTP session, as far as is known here.
    pub(crate) fn heartbeat(&mut self, user: &UserId, session: &SessionId, now: Moment) -> bool {
        let own_ms = self.own_ms(now);
        let known = self.seen.get_mut(session).filter(|seen| seen.kind == SessionKind::Http && seen.user == *user);
        known.map(|seen| seen.refresh(now.unix_ms, own_ms, now.unix_ms)).is_some()
    }

    /// Starts the timer of a session: what `ago_ms` of silence leave of the TTL for an HTTP session, and the full grace period for a
    /// WebSocket session that is an `orphan`. Other WebSocket sessions are timed by their own node, and need no timer here.
    pub(super) fn schedule(
        &mut self,
        user: &UserId,
        session: &Session,
        orphan: Option<EndCause>,
        ago_ms: u64,
        now: Moment,
    ) {
        if orphan == Some(EndCause::NodeLost) {
            self.start_lost_node_grace(now);
        }
        let in_ms = match session.kind {
            SessionKind::Http => Some(self.config.session_ttl_ms.saturating_sub(ago_ms)),
            SessionKind::WebSocket => orphan.map(|_| self.config.grace_ms),
        };
        let key = (user.clone(), session.id.clone());
        match in_ms {
            Some(in_ms) => self.timers.set(key, now.monotonic_ms + in_ms),
            None => self.timers.clear(&key),
        }
    }

    pub(super) fn has_timer(&self, user: &UserId, session: &SessionId) -> bool {
        self.timers.contains(&(user.clone(), session.clone()))
    }

    /// Whether any session has a timer.
    pub(crate) fn has_timers(&self) -> bool {
        !self.timers.is_empty()
    }

    /// Sets the timer for the expiry of the user's manual status, or clears it.
    pub(super) fn schedule_status(&mut self, user: &UserId, record: &UserRecord) {
        match record.setting.expires_at {
            Some(at) => self.expiries.set(user.clone(), at),
            None => self.expiries.clear(user),
        }
    }

    /// Sets a timer again, a little later, because nothing could be done when it fired.
    pub(super) fn retry(&mut self, user: UserId, timer: UserTimer, now: Moment) {
        match timer {
            UserTimer::Session(session) => self.timers.set((user, session), now.monotonic_ms + TIMER_RETRY_MS),
            UserTimer::ManualStatus => self.expiries.set(user, now.unix_ms + TIMER_RETRY_MS),
        }
    }

    /// Advances the timers, and returns those that have fired. HTTP sessions that were seen within their TTL get a new timer instead.
    pub(super) fn tick(&mut self, is_clock_trusted: bool, now: Moment) -> Vec<(UserId, UserTimer)> {
        let mut fired = Vec::new();
        if self.has_quorum {
            for (user, session) in self.timers.tick(now.monotonic_ms, DUE_PER_TICK) {
                let seen = self.seen.get(&session).filter(|seen| seen.kind == SessionKind::Http);
                let until = seen.map_or(0, |seen| seen.own_ms + self.config.session_ttl_ms);
                match until.saturating_sub(self.own_ms(now)) {
                    0 => fired.push((user, UserTimer::Session(session))),
                    left_ms => self.timers.set((user, session), now.monotonic_ms + left_ms),
                }
            }
        } else {
            self.timers.pause_until(now.monotonic_ms);
        }
        if is_clock_trusted {
            let expired = self.expiries.tick(now.unix_ms, DUE_PER_TICK);
            fired.extend(expired.into_iter().map(|user| (user, UserTimer::ManualStatus)));
        }
        fired
    }

    /// The intent that ends a session whose timer has fired. There is none for a WebSocket session that is no longer an `orphan`: it was
    /// resumed in the meantime, and its new node decides.
    pub(super) fn expire(&self, session: &Session, orphan: Option<EndCause>) -> Option<Intent> {
        let (cause, attachment) = match session.kind {
            SessionKind::Http => (EndCause::Expired, None),
            SessionKind::WebSocket => (orphan?, Some(session.attachment)),
        };
        Some(Intent::EndSession {
            session: session.id.clone(),
            attachment,
            cause,
            last_contact: self.last_contact(session),
        })
    }

    /// The intent that ends the user's manual status, if its time has come. Otherwise sets the timer again.
    pub(super) fn expire_status(&mut self, user: &UserId, record: &UserRecord, now: Moment) -> Option<Intent> {
        let expired = record.setting.expires_at.filter(|at| *at <= now.unix_ms);
        if expired.is_none() {
            self.schedule_status(user, record);
        }
        expired.map(|expires_at| Intent::ExpireStatus { expires_at })
    }

    fn last_contact(&self, session: &Session) -> UnixMs {
        self.seen.get(&session.id).map_or(session.last_contact, |seen| seen.unix_ms.max(session.last_contact))
    }

    /// The sessions of a user with this record, and when each was last seen.
    pub(crate) fn list(&self, record: &UserRecord, now: Moment) -> Vec<ListedSession> {
        // A clock that was ahead may have left a time in the future.
        let listed =
            |s: &Session| ListedSession { session: s.clone(), last_seen: self.last_contact(s).min(now.unix_ms) };
        record.sessions.iter().map(listed).collect()
    }

    pub(super) fn set_quorum(&mut self, has_quorum: bool, now: Moment) {
        self.has_quorum = has_quorum;
        if !has_quorum && self.lost_until > now.monotonic_ms {
            self.start_lost_node_grace(now); // the timers of those sessions are paused
        }
    }

    fn start_lost_node_grace(&mut self, now: Moment) {
        self.lost_until = now.monotonic_ms + self.config.grace_ms + ROOM_REJOIN_MS;
    }

    pub(super) fn scanned(&mut self, live: Vec<NodeInstance>) {
        self.checked_against = live;
    }

    /// How much longer sessions of lost nodes are in their grace period, ms. `None` until all sessions were checked against `live`.
    pub(crate) fn remaining_grace(&self, live: &[NodeInstance], now: Moment) -> Option<u64> {
        let checked = &self.checked_against;
        let is_same = checked.len() == live.len() && live.iter().all(|node| checked.contains(node));
        is_same.then(|| self.lost_until.saturating_sub(now.monotonic_ms))
    }

    /// Whether the partition counts as alive now: a user is online, and every session of the previous home was seen again or had its time
    /// for that.
    pub(crate) fn is_alive(&self, now: Moment) -> bool {
        let own_ms = self.own_ms(now);
        let is_awaited = |seen: &LastSeen| seen.is_awaited && own_ms.saturating_sub(seen.own_ms) < SESSION_WAIT_MS;
        !self.seen.is_empty() && !self.seen.values().any(is_awaited)
    }

    /// When the sessions were last seen, in parts that fit a message. With `all`, every session and how long ago it was seen. Otherwise
    /// only what is new for the replicas, with how much longer the partition was alive. If nothing is new, one session is sent again to
    /// carry that time.
    pub(crate) fn report(&mut self, all: bool, alive_until: UnixMs, now: Moment) -> Vec<Vec<SessionSeen>> {
        let own_ms = self.own_ms(now);
        let mut parts: Vec<Vec<SessionSeen>> = Vec::new();
        let mut resend_one = self.seen.values().all(|seen| seen.is_replicated);
        for (session, seen) in &mut self.seen {
            if seen.is_replicated && !all && !std::mem::take(&mut resend_one) {
                continue;
            }
            seen.is_replicated = true;
            let ago_ms =
                if all { own_ms.saturating_sub(seen.own_ms) } else { alive_until.saturating_sub(seen.unix_ms) };
            let entry = SessionSeen { user: seen.user.clone(), session: session.clone(), at: seen.unix_ms, ago_ms };
            match parts.last_mut().filter(|part| part.len() < LAST_SEEN_PER_MESSAGE) {
                Some(part) => part.push(entry),
                None => parts.push(vec![entry]),
            }
        }
        parts
    }

    /// Leaves what was seen with this node's replica: the node may be the home again before another one has reported anything.
    pub(crate) fn hand_over(&mut self, reported: &mut ReportedLastSeen) {
        self.seen.drain().for_each(|(session, seen)| reported.keep(session, seen.unix_ms));
    }
}
