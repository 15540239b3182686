//! The live sessions of a partition: when each was last seen, and the timers that end sessions and manual statuses.
//!
//! A heartbeat only updates a number, and leaves the timer alone. When the timer fires, it is set again if the session was seen in the
//! meantime. Session timers do not count pauses of this process, or time without a quorum.

use super::{
    last_seen::ReportedLastSeen,
    report_schedule::ReportSchedule,
    table::{LiveSession, SessionTable, Slot},
};
use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{
            DUE_PER_TICK, LAST_SEEN_PER_MESSAGE, ROOM_REJOIN_MS, SESSION_WAIT_MS, STREAM_EXPIRY_SPREAD_MS,
            STREAM_EXPIRY_STEP_MS, STREAMS_PER_PAGE, TICK_MS, TIMER_RETRY_MS, TIMERS_CHECKED_PER_TICK,
            TRANSFER_AGE_MAX_MS, TRANSITION_WEIGHT,
        },
    },
    home::{
        nodes::HomeConfig,
        rooms::Moment,
        term::events::{Context, UserTimer},
    },
    time::grace_clock::Holder,
    wire::message::SessionSeen,
};
use rollcall_presence::{
    Activity, Cause, EndCause, GatewayId, Intent, NodeInstance, Session, SessionId, SessionKind, SessionStatus, UnixMs,
    UserId, UserRecord, deadline::Deadlines, displacement::Displaceable, dnd::QuietWindow, limits::DISPLACEABLE_MAX,
};
use std::collections::HashMap;

/// The grace period of a session.
#[derive(Debug, Clone, Copy)]
struct Grace {
    /// When it began, by the monotonic clock.
    since: u64,
    /// Whether the connection's node has reported its end. Otherwise that node may return with it.
    is_reported: bool,
    /// Whether that node is lost, and a pause has extended the period.
    keeps_rooms_stale: bool,
    /// What happened to the connection, if its node has reported that.
    cause: Option<Cause>,
}

impl Grace {
    fn new(since: u64) -> Self {
        Self { since, is_reported: false, keeps_rooms_stale: false, cause: None }
    }
}

fn seen(live: &LiveSession, ago_ms: u64) -> SessionSeen {
    SessionSeen { user: live.user.clone(), session: live.id.clone(), at: live.unix_ms, ago_ms }
}

/// The live sessions of a partition, and the timers of its users.
#[derive(Debug)]
pub(crate) struct Sessions {
    config: HomeConfig,
    table: SessionTable,
    timers: Deadlines<Slot>,
    graces: HashMap<Slot, Grace>,
    /// How many sessions have ended in their grace period.
    abandoned: usize,
    /// When manual statuses expire. This uses the wall clock, as the API guarantees, so a pause of this process does not delay them.
    expiries: Deadlines<UserId>,
    /// The same for do not disturb and scheduled statuses. Expiries must not queue behind the quiet hours of a whole time zone.
    transitions: Deadlines<UserId>,
    reports: ReportSchedule,
    /// Until when another node may use the times of a [`page`](Self::page) for deadlines, ms of the monotonic clock.
    transferred_until: u64,
    has_quorum: bool,
    /// How many sessions of the previous home were not seen again yet.
    awaited: usize,
    /// When the last of them has had its time for that, by the clock of the session timers.
    awaited_until: u64,
    /// The live nodes at the last sweep. `None` until all sessions are recovered.
    checked_against: Option<Vec<NodeInstance>>,
    /// When the latest grace period of a lost node's session began, ms of the monotonic clock.
    lost_since: Option<u64>,
}

impl Sessions {
    pub(crate) fn new(config: HomeConfig, now: Moment) -> Self {
        Self {
            config,
            table: SessionTable::default(),
            timers: Deadlines::new(now.monotonic_ms, TICK_MS),
            expiries: Deadlines::new(0, u64::MAX), // no tick counts as late
            transitions: Deadlines::new(0, u64::MAX),
            reports: ReportSchedule::new(now.monotonic_ms),
            transferred_until: 0,
            has_quorum: true,
            graces: HashMap::new(),
            abandoned: 0,
            awaited: 0,
            awaited_until: 0,
            checked_against: None,
            lost_since: None,
        }
    }

    pub(crate) fn table(&self) -> &SessionTable {
        &self.table
    }

    fn own_ms(&self, now: Moment) -> u64 {
        self.timers.unpaused_time(now.monotonic_ms)
    }

    fn get(&self, user: &UserId, session: &SessionId) -> Option<&LiveSession> {
        self.table.get(self.table.find(user, session)?)
    }

    /// Adds a session whose silence counts from now, or updates a known one from its record. Also returns whether its timer must be
    /// started anew: it is new, or another connection holds it.
    pub(crate) fn upsert(&mut self, user: &UserId, session: &Session, now: Moment) -> (Slot, bool) {
        if let Some(slot) = self.table.find(user, &session.id) {
            let has_moved = self.table.update(slot, session);
            if has_moved && self.graces.remove(&slot).is_some_and(|grace| grace.keeps_rooms_stale) {
                self.lost_since = Some(now.monotonic_ms); // it has yet to join its rooms again
            }
            return (slot, has_moved);
        }
        let live = LiveSession::new(user, session, self.own_ms(now), session.last_contact.min(now.unix_ms));
        (self.table.insert(live), true)
    }

    /// Adds a session of the previous home. Also returns for how long it counts as silent already: 0, unless that home has just transferred
    /// it. `None` if the session is known, because a heartbeat, a change or an announcement came first.
    pub(crate) fn recover(
        &mut self,
        user: &UserId,
        session: &Session,
        reported: &mut ReportedLastSeen,
        now: Moment,
    ) -> Option<(Slot, u64)> {
        let (unix_ms, mut ago_ms) = reported.take(&session.id, now.monotonic_ms);
        if injected_bugs::is_active(InjectedBug::TtlNotRestartedAtTakeover) {
            ago_ms = now.unix_ms.saturating_sub(session.last_contact);
        }
        if let Some(live) = self.table.find(user, &session.id).and_then(|slot| self.table.get_mut(slot)) {
            live.is_replicated &= unix_ms <= live.unix_ms;
            live.unix_ms = live.unix_ms.max(unix_ms);
            return None;
        }
        let mut live = LiveSession::new(user, session, self.own_ms(now).saturating_sub(ago_ms), unix_ms);
        live.is_awaited = !live.is_stream();
        self.awaited += usize::from(live.is_awaited);
        self.awaited_until = self.awaited_until.max(live.own_ms + SESSION_WAIT_MS);
        Some((self.table.insert(live), ago_ms))
    }

    /// Forgets a session that has ended. If it is a gateway's lease, the timers of the streams fire next.
    pub(crate) fn remove(&mut self, user: &UserId, session: &SessionId, cause: EndCause, now: Moment) {
        let Some(slot) = self.table.find(user, session) else { return };
        let last_seen = self.table.get(slot).map_or(0, |live| live.unix_ms);
        if let Some(gateway) = user.as_lease_holder().and_then(|(gateway, _)| self.table.by_gateway.get_mut(&gateway)) {
            gateway.ended = Some((cause, last_seen));
            let count = gateway.streams.len() as u64;
            let spread_ms =
                if cause == EndCause::Closed { 0 } else { STREAM_EXPIRY_SPREAD_MS.min(count * STREAM_EXPIRY_STEP_MS) };
            for (n, (_, stream)) in (0..).zip(&gateway.streams) {
                self.timers.set(*stream, now.monotonic_ms + n * spread_ms / count);
            }
        }
        self.timers.clear(&slot);
        self.abandoned += usize::from(self.graces.remove(&slot).is_some());
        self.awaited -= usize::from(self.table.remove(slot).is_some_and(|live| live.is_awaited));
    }

    /// Records a liveness signal that was given `at`, if the session is known.
    pub(crate) fn touch(&mut self, user: &UserId, session: &SessionId, at: UnixMs, now: Moment) {
        if let Some(slot) = self.table.find(user, session) {
            self.refresh(slot, at, now);
        }
    }

    /// Records a liveness signal that the previous home has reported, unless a later one is known.
    pub(crate) fn merge(&mut self, seen: &SessionSeen, now: Moment) {
        if self.get(&seen.user, &seen.session).is_some_and(|live| live.unix_ms < seen.at) {
            self.touch(&seen.user, &seen.session, seen.at, now);
        }
    }

    /// Records a heartbeat. Returns `false` if `user` has no such HTTP session, as far as is known here.
    pub(crate) fn heartbeat(&mut self, user: &UserId, session: &SessionId, now: Moment) -> bool {
        let is_http = |slot: &Slot| self.table.get(*slot).is_some_and(LiveSession::is_http);
        let Some(slot) = self.table.find(user, session).filter(is_http) else { return false };
        self.refresh(slot, now.unix_ms, now);
        true
    }

    /// The signal is never later than `now`, even if the clock of the node that reports it is ahead.
    fn refresh(&mut self, slot: Slot, at: UnixMs, now: Moment) {
        let own_ms = self.own_ms(now);
        let Some(live) = self.table.get_mut(slot) else { return };
        // If the last signal lies in the future, the clock was ahead then, and it does not count.
        let (at, before) = (at.min(now.unix_ms), if live.unix_ms > now.unix_ms { 0 } else { live.unix_ms });
        live.own_ms = live.own_ms.max(own_ms);
        live.is_replicated &= at <= before;
        live.unix_ms = before.max(at);
        self.awaited -= usize::from(std::mem::take(&mut live.is_awaited));
    }

    /// Whether `user` has this HTTP session, and it already has the values that are given.
    pub(crate) fn has(
        &self,
        user: &UserId,
        session: &SessionId,
        activity: Option<Activity>,
        session_status: Option<&SessionStatus>,
    ) -> bool {
        self.get(user, session).is_some_and(|live| live.has(activity, session_status))
    }

    /// Starts the timer of a session: what `ago_ms` of silence leave of the TTL for an HTTP session, and the full grace period for a
    /// WebSocket session that is an `orphan`. One with a connection needs no timer.
    pub(crate) fn schedule(&mut self, slot: Slot, orphan: Option<EndCause>, ago_ms: u64, now: Moment) {
        if orphan == Some(EndCause::NodeLost) {
            self.lost_since = Some(now.monotonic_ms);
        }
        if self.table.get(slot).is_some_and(LiveSession::is_http) {
            self.timers.set(slot, now.monotonic_ms + self.config.session_ttl_ms.saturating_sub(ago_ms));
        } else if orphan.is_some() && self.table.get(slot).is_some_and(LiveSession::is_stream) {
            self.timers.set(slot, now.monotonic_ms); // its lease had the grace period
        } else if orphan.is_some() {
            let new = Grace::new(now.monotonic_ms);
            self.timers.set(slot, self.graces.entry(slot).or_insert(new).since + self.config.grace_ms);
        } else {
            self.graces.remove(&slot);
            self.timers.clear(&slot);
        }
    }

    /// Starts the grace period of a session whose connection ended at `since`, unless its node has reported that before.
    pub(crate) fn disconnect(&mut self, slot: Slot, since: u64) {
        let grace = self.graces.entry(slot).or_insert(Grace::new(since));
        if !std::mem::replace(&mut grace.is_reported, true) {
            grace.since = since;
            self.timers.set(slot, since + self.config.grace_ms);
        }
    }

    /// The same for a report that was repeated after a grace period. A lease keeps its timer, or gets a full one: its gateway may have
    /// resumed while this partition was unavailable.
    pub(crate) fn disconnect_late(&mut self, slot: Slot, now: Moment) {
        if self.table.get(slot).is_none_or(|live| live.user.as_lease_holder().is_none()) {
            self.disconnect(slot, now.monotonic_ms.saturating_sub(self.config.grace_ms));
        } else if let Some(grace) = self.graces.get_mut(&slot).filter(|_| self.timers.contains(&slot)) {
            grace.is_reported = true;
        } else {
            self.disconnect(slot, now.monotonic_ms);
        }
    }

    /// Keeps the cause of a disconnect until the grace period ends.
    pub(crate) fn set_cause(&mut self, slot: Slot, cause: Option<Cause>) {
        if let Some(grace) = self.graces.get_mut(&slot) {
            grace.cause = grace.cause.or(cause);
        }
    }

    /// Notes that the stream of a session is open on the connection with this epoch.
    pub(crate) fn set_named(&mut self, user: &UserId, session: &SessionId, epoch: u32) {
        if let Some(live) = self.table.find(user, session).and_then(|slot| self.table.get_mut(slot)) {
            live.named_in = live.named_in.max(epoch);
        }
    }

    /// The last such epoch, or 0.
    pub(crate) fn named_in(&self, user: &UserId, session: &SessionId) -> u32 {
        self.get(user, session).map_or(0, |live| live.named_in)
    }

    /// Whether any user may have [`displaceable`](Self::displaceable) sessions.
    pub(crate) fn has_displaceable(&self) -> bool {
        !self.graces.is_empty() || self.table.by_gateway.values().any(|gateway| gateway.lease.is_none())
    }

    /// The user's sessions that are in their grace period, or whose gateway is. The oldest comes first.
    pub(crate) fn displaceable(&self, user: &UserId, record: &UserRecord) -> Vec<Displaceable> {
        let in_grace = |session: &Session| {
            let slot = self.table.find(user, &session.id)?;
            let live = self.table.get(slot)?;
            // Not that of the record, which may have a resume already.
            let attachment = live.attachment()?;
            let timed = self.table.gateway_of(live).map_or(Some(slot), |gateway| gateway.lease);
            let displaceable = || Displaceable {
                session: session.id.clone(),
                attachment,
                last_contact: self.last_contact(user, session),
            };
            timed.is_none_or(|slot| self.graces.contains_key(&slot)).then(displaceable)
        };
        record.sessions.iter().filter_map(in_grace).take(DISPLACEABLE_MAX).collect()
    }

    pub(crate) fn is_disconnected(&self, slot: Slot) -> bool {
        self.graces.get(&slot).is_some_and(|grace| grace.is_reported)
    }

    /// How many sessions are in their grace period.
    pub(crate) fn in_grace(&self) -> usize {
        self.graces.len()
    }

    /// The same with those that have ended in it, so that only a resume lowers the number.
    pub(crate) fn unresumed(&self) -> usize {
        self.graces.len() + self.abandoned
    }

    /// Sets the timer again if pauses have left some of a session's grace period. Returns whether they have.
    pub(crate) fn extend_grace(&mut self, slot: Slot, session: &Session, cause: EndCause, cx: Context<'_>) -> bool {
        let Some(grace) = self.graces.get_mut(&slot) else { return false };
        let holder = self
            .table
            .get(slot)
            .and_then(LiveSession::held_by)
            .map_or(Holder::Unknown, |at| Holder::Node(&at.instance));
        // Unlike the start of the grace period, the last sign of life outlasts a change of the home.
        let last_seen = self.table.get(slot).map_or(0, |live| live.unix_ms).max(session.last_contact);
        let silent_ms = cx.now.unix_ms.saturating_sub(last_seen);
        let elapsed = cx.nodes.grace_elapsed(silent_ms, grace.since, holder, cx.now.monotonic_ms);
        if elapsed >= self.config.grace_ms {
            return false;
        }
        let since = cx.now.monotonic_ms.saturating_sub(elapsed);
        self.timers.set(slot, since + self.config.grace_ms);
        if cause == EndCause::NodeLost {
            (grace.keeps_rooms_stale, self.lost_since) = (true, self.lost_since.max(Some(since)));
        }
        true
    }

    pub(crate) fn has_timer(&self, slot: Slot) -> bool {
        self.timers.contains(&slot)
    }

    /// Until when a [`tick`](Self::tick) has nothing to do. `None` while session timers run or are paused.
    pub(crate) fn idle_until(&self) -> Option<UnixMs> {
        let due = self.expiries.first().into_iter().chain(self.transitions.first());
        (self.has_quorum && !self.has_timers() && !self.reports.is_behind).then(|| due.min().unwrap_or(UnixMs::MAX))
    }

    /// Whether the last check has found a quorum.
    pub(crate) fn has_quorum(&self) -> bool {
        self.has_quorum
    }

    /// Whether any session has a timer.
    pub(crate) fn has_timers(&self) -> bool {
        !self.timers.is_empty()
    }

    /// Sets the timers for the user's manual status, do not disturb and scheduled statuses, or clears them. Counts the user's status.
    pub(crate) fn schedule_status(&mut self, user: &UserId, record: &UserRecord) {
        if let Some(oldest) = record.sessions.first().and_then(|session| self.table.find(user, &session.id)) {
            self.table.count_as(oldest, record.shown.status);
        }
        match record.next_expiry() {
            Some(at) => self.expiries.set(user.clone(), at),
            None => self.expiries.clear(user),
        }
        match record.next_dnd_transition().into_iter().chain(record.scheduled.next_transition()).min() {
            Some(at) => self.transitions.set(user.clone(), at),
            None => self.transitions.clear(user),
        }
    }

    /// Sets a timer again, a little later, because nothing could be done when it fired.
    pub(crate) fn retry(&mut self, user: UserId, timer: UserTimer, now: Moment) {
        match timer {
            UserTimer::Session(session) => {
                if let Some(slot) = self.table.find(&user, &session) {
                    self.timers.set(slot, now.monotonic_ms + TIMER_RETRY_MS);
                }
            }
            UserTimer::ManualStatus => self.expiries.set(user, now.unix_ms + TIMER_RETRY_MS),
            UserTimer::Transition => self.transitions.set(user, now.unix_ms + TIMER_RETRY_MS),
        }
    }

    /// Advances the timers, and returns those that have fired, with at most `may_end` paced ones, sessions first. The others stay due.
    pub(crate) fn tick(&mut self, is_clock_trusted: bool, may_end: usize, now: Moment) -> Vec<(UserId, UserTimer)> {
        let mut fired = Vec::new();
        if self.has_quorum {
            fired = self.silent_sessions(may_end, now);
        } else {
            self.timers.pause_until(now.monotonic_ms);
        }
        if is_clock_trusted {
            let allowed = may_end.saturating_sub(fired.len()).div_ceil(TRANSITION_WEIGHT);
            let due = self.transitions.tick(now.unix_ms, allowed);
            fired.extend(due.into_iter().map(|user| (user, UserTimer::Transition)));
            let expired = self.expiries.tick(now.unix_ms, DUE_PER_TICK);
            fired.extend(expired.into_iter().map(|user| (user, UserTimer::ManualStatus)));
        }
        fired
    }

    /// HTTP sessions that were seen within their TTL get a new timer instead, and do not count against `max`. After a failover all timers
    /// are due at about the same time, and the few silent sessions must not wait for the pace of commits behind the others.
    fn silent_sessions(&mut self, max: usize, now: Moment) -> Vec<(UserId, UserTimer)> {
        let mut silent = Vec::new();
        for _ in 0..TIMERS_CHECKED_PER_TICK {
            let wanted = usize::from(silent.len() < max); // the timers' clock must advance even if none is wanted
            let Some(slot) = self.timers.tick(now.monotonic_ms, wanted).pop() else { break };
            let Some(live) = self.table.get(slot) else { continue };
            let until = if live.is_http() { live.own_ms + self.config.session_ttl_ms } else { 0 };
            match until.saturating_sub(self.own_ms(now)) {
                0 => silent.push((live.user.clone(), UserTimer::Session(live.id.clone()))),
                left_ms => self.timers.set(slot, now.monotonic_ms + left_ms),
            }
        }
        silent
    }

    /// The intent that ends a session whose timer has fired. There is none for a WebSocket session that is no longer an `orphan`: it was
    /// resumed in the meantime.
    pub(crate) fn expire(&self, user: &UserId, session: &Session, orphan: Option<EndCause>) -> Option<Intent> {
        let (cause, attachment) = match session.kind {
            SessionKind::Http => (EndCause::Expired, None),
            SessionKind::WebSocket | SessionKind::Gateway => (orphan?, Some(session.attachment)),
        };
        let grace = self.table.find(user, &session.id).and_then(|slot| self.graces.get(&slot));
        let may_record = user.as_lease_holder().is_none(); // a lease has no history
        let (last_contact, session) = (self.last_contact(user, session), session.id.clone());
        Some(match attachment.zip(grace.and_then(|grace| grace.cause)).filter(|_| may_record) {
            Some((attachment, reported)) => {
                Intent::EndLostSession { session, attachment, cause, last_contact, reported }
            }
            None => Intent::EndSession { session, attachment, cause, last_contact },
        })
    }

    /// The intent that ends the user's manual status, if its time has come. Otherwise sets the timer again.
    pub(crate) fn expire_status(&mut self, user: &UserId, record: &UserRecord, now: Moment) -> Option<Intent> {
        let expired = record.next_expiry().filter(|at| *at <= now.unix_ms);
        if expired.is_none() {
            self.schedule_status(user, record);
        }
        expired.map(|expires_at| Intent::ExpireStatus { expires_at })
    }

    /// The same for the start or end of a scheduled status, or of do not disturb, whose window the user's actor fills in. Scheduled statuses
    /// go first, so that a user whose meeting begins as the quiet hours end is not online in between.
    pub(crate) fn transition(&mut self, user: &UserId, record: &UserRecord, now: Moment) -> Option<Intent> {
        let is_due = |at: Option<UnixMs>| at.is_some_and(|at| at <= now.unix_ms);
        if is_due(record.scheduled.next_transition()) {
            return Some(Intent::AdvanceScheduledStatuses);
        }
        if is_due(record.next_dnd_transition()) {
            return Some(Intent::AdvanceDnd(QuietWindow::default()));
        }
        self.schedule_status(user, record);
        None
    }

    fn last_contact(&self, user: &UserId, session: &Session) -> UnixMs {
        let Some(live) = self.get(user, &session.id) else { return session.last_contact };
        let of_gateway = self.table.gateway_of(live).and_then(|gateway| match gateway.lease {
            Some(lease) => self.table.get(lease).map(|lease| lease.unix_ms),
            None => gateway.ended.map(|(_, last_seen)| last_seen),
        });
        of_gateway.unwrap_or(live.unix_ms).max(session.last_contact)
    }

    /// When a session was last seen, as its user is shown it. A clock that was ahead may have left a time in the future.
    pub(crate) fn shown_last_seen(&self, user: &UserId, session: &Session, now: Moment) -> UnixMs {
        self.last_contact(user, session).min(now.unix_ms)
    }

    /// A page of a gateway's open streams, from the number `from` on. `None` until all sessions are recovered.
    pub(crate) fn streams(&self, gateway: GatewayId, from: i64) -> Option<Vec<(i64, UserId)>> {
        let streams = self.table.by_gateway.get(&gateway).into_iter().flat_map(|of| of.streams.range((from, 0)..));
        let with_users = streams.filter_map(|(number, slot)| Some((*number, self.table.get(*slot)?.user.clone())));
        self.is_recovered().then(|| with_users.take(STREAMS_PER_PAGE).collect())
    }

    pub(crate) fn set_quorum(&mut self, has_quorum: bool, now: Moment) {
        self.has_quorum = has_quorum;
        let length = self.config.grace_ms + ROOM_REJOIN_MS;
        if !has_quorum && self.lost_since.is_some_and(|since| since + length > now.monotonic_ms) {
            self.lost_since = Some(now.monotonic_ms); // the timers of those sessions are paused
        }
    }

    pub(crate) fn is_recovered(&self) -> bool {
        self.checked_against.is_some()
    }

    /// Whether `node` was live at the last sweep.
    pub(crate) fn was_live(&self, node: &NodeInstance) -> bool {
        self.checked_against.as_ref().is_some_and(|live| live.contains(node))
    }

    /// Notes that all sessions are recovered, and that those of nodes other than `live` are in their grace period.
    pub(crate) fn set_checked(&mut self, live: Vec<NodeInstance>) {
        self.checked_against = Some(live);
    }

    /// How much longer sessions of lost nodes are in their grace period, ms. `None` until all sessions were checked against `live`.
    pub(crate) fn remaining_grace(&self, live: &[NodeInstance], cx: Context<'_>) -> Option<u64> {
        let checked = self.checked_against.as_ref()?;
        let is_same = checked.len() == live.len() && live.iter().all(|node| checked.contains(node));
        let left =
            |since| (self.config.grace_ms + ROOM_REJOIN_MS).saturating_sub(cx.grace_elapsed(since, Holder::Current));
        is_same.then(|| self.lost_since.map_or(0, left))
    }

    /// Whether the partition counts as alive now: a user is online, and every session of the previous home was seen again or had its time
    /// for that.
    pub(crate) fn is_alive(&self, now: Moment) -> bool {
        self.is_recovered() && self.table.count() > 0 && (self.awaited == 0 || self.own_ms(now) >= self.awaited_until)
    }

    /// The times that the replicas do not know yet, of the sessions whose turn has come, in parts that fit a message. Call it on every
    /// tick. Each entry also says how much longer the partition was alive.
    pub(crate) fn due_reports(&mut self, now: Moment) -> Vec<Vec<SessionSeen>> {
        let alive_until = if self.is_alive(now) { now.unix_ms } else { 0 };
        let mut parts: Vec<Vec<SessionSeen>> = Vec::new();
        for slot in self.reports.due(self.table.end(), now.monotonic_ms) {
            let Some(live) = self.table.get_mut(slot).filter(|live| !live.is_replicated && !live.is_stream()) else {
                continue;
            };
            live.is_replicated = true;
            let entry = seen(live, alive_until.saturating_sub(live.unix_ms));
            match parts.last_mut().filter(|part| part.len() < LAST_SEEN_PER_MESSAGE) {
                Some(part) => part.push(entry),
                None => parts.push(vec![entry]),
            }
        }
        parts
    }

    /// Any one session, with how much longer the partition was alive. It carries that time to the replicas while no session is seen.
    pub(crate) fn alive_report(&self, alive_until: UnixMs) -> Option<SessionSeen> {
        self.table.iter().next().map(|live| seen(live, alive_until.saturating_sub(live.unix_ms)))
    }

    /// A page of all sessions that fits a message, with how long ago each was seen, and where the next page begins. The first begins at 0.
    pub(crate) fn page(&mut self, from: u32, now: Moment) -> (Vec<SessionSeen>, Option<u32>) {
        self.transferred_until = now.monotonic_ms + TRANSFER_AGE_MAX_MS;
        let (own_ms, to) = (self.own_ms(now), self.table.end().min(from + LAST_SEEN_PER_MESSAGE as u32));
        let sessions = (from..to).filter_map(|slot| self.table.get(slot)).filter(|live| !live.is_stream());
        let page = sessions.map(|live| seen(live, own_ms.saturating_sub(live.own_ms))).collect();
        (page, (to < self.table.end()).then_some(to))
    }

    /// The report of a heartbeat that cannot wait for its turn: the next home would count the TTL from the time that was transferred.
    pub(crate) fn urgent_report(&self, user: &UserId, session: &SessionId, now: Moment) -> Option<SessionSeen> {
        (now.monotonic_ms < self.transferred_until).then(|| self.get(user, session))?.map(|live| seen(live, 0))
    }

    /// Leaves what was seen with this node's replica: the node may be the home again before another one has reported anything.
    pub(crate) fn hand_over(&self, reported: &mut ReportedLastSeen) {
        self.table.iter().filter(|live| !live.is_stream()).for_each(|live| reported.keep(&live.id, live.unix_ms));
    }
}
