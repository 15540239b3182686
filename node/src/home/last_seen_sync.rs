//! Tracks at a home when its sessions were last seen, and passes that between the home, its replicas and the next home.

use super::{
    last_seen::{LivenessSignal, RemoteLastSeen, SessionLastSeen, TransferredLastSeen},
    partition::HomePartition,
};
use crate::{
    limits::{CLOCK_SET_FROM_MS, LAST_SEEN_MAX, LAST_SEEN_PER_MESSAGE, SESSION_WAIT_MS, TRANSFER_AGE_MAX_MS},
    messages::peer::SessionSeen,
};
use rollcall_presence::{Session, SessionId, UnixMs, UserId};
use std::{collections::HashMap, sync::Arc};

impl HomePartition {
    /// A liveness signal that was given `at`, or now. It is never later than now, even if the clock of the node that reports it is ahead.
    pub(super) fn liveness_signal(&self, at: Option<UnixMs>) -> LivenessSignal {
        let now = self.clock.unix_ms();
        let own_ms = self.deadlines.lock().unpaused_time(self.clock.monotonic_ms());
        LivenessSignal { own_ms, unix_ms: at.unwrap_or(now).min(now), now }
    }

    /// Until when the partition is known to have been alive. At its home that is now, if any user is online and every session of the
    /// previous home was seen again or had its time for that. At a replica it is what the home reported last.
    #[must_use]
    pub fn alive_until(&self) -> UnixMs {
        let is_home = self.leader_term().is_some();
        let own_now = self.deadlines.lock().unpaused_time(self.clock.monotonic_ms());
        let mut table = self.last_seen.lock();
        let is_awaited = |seen: &SessionLastSeen| seen.awaited && own_now.saturating_sub(seen.own_ms) < SESSION_WAIT_MS;
        if is_home && !table.local.is_empty() && !table.local.values().any(is_awaited) {
            table.alive_until = self.clock.unix_ms();
        }
        table.alive_until
    }

    /// Restores the time that this node had written to disk before it started. It cannot lie in the future, unless the machine has no clock
    /// of its own and has not synchronized its time yet.
    pub fn restore_alive_until(&self, until: UnixMs) {
        let now = self.clock.unix_ms();
        let until = if now < CLOCK_SET_FROM_MS { until } else { until.min(now) };
        let mut table = self.last_seen.lock();
        table.alive_until = table.alive_until.max(until);
    }

    /// Merges last-seen times from the partition's home. A replica drops what exceeds its limit.
    pub fn merge_last_seen(&self, seen: Vec<SessionSeen>, is_transfer: bool) {
        let (now, latest) = (self.clock.monotonic_ms(), self.clock.unix_ms());
        let mut table = self.last_seen.lock();
        for SessionSeen { session, at, ago_ms, .. } in seen {
            table.alive_until = table.alive_until.max(at.saturating_add(ago_ms).min(latest));
            let at = at.min(latest);
            if table.remote.len() >= LAST_SEEN_MAX && !table.remote.contains_key(&session) {
                continue;
            }
            let transferred =
                is_transfer.then(|| TransferredLastSeen { seen_ms: now.saturating_sub(ago_ms), at_ms: now });
            let remote = table.remote.entry(session).or_insert(RemoteLastSeen { unix_ms: at, transferred });
            remote.unix_ms = remote.unix_ms.max(at);
            remote.transferred = transferred.or(remote.transferred);
        }
    }

    /// Records a liveness signal of a session that this home has seen before.
    pub(super) fn touch_known(&self, session: &SessionId, at: UnixMs) {
        let liveness_signal = self.liveness_signal(Some(at));
        self.last_seen.lock().touch_known(session, liveness_signal);
    }

    /// Recovers what the previous home reported about a session. Returns how long ago the session was seen, if that was transferred just
    /// now. For a session that no node remembers, the last liveness signal is the time until which the partition was alive.
    pub(super) fn recover_last_seen(&self, user: &UserId, session: &Session) -> Option<u64> {
        let (kind, session) = (session.kind, &session.id);
        let now = self.clock.monotonic_ms();
        let own_now = self.deadlines.lock().unpaused_time(now);
        let mut table = self.last_seen.lock();
        let remote =
            table.remote.remove(session).unwrap_or(RemoteLastSeen { unix_ms: table.alive_until, transferred: None });
        let ago = remote.transferred.filter(|transferred| now.saturating_sub(transferred.at_ms) <= TRANSFER_AGE_MAX_MS);
        let ago_ms = ago.map(|transferred| now.saturating_sub(transferred.seen_ms));
        let own_ms = own_now.saturating_sub(ago_ms.unwrap_or(0));
        let (user, unix_ms) = (user.clone(), remote.unix_ms);
        let known = SessionLastSeen { user, kind, own_ms, unix_ms, is_replicated: false, awaited: true };
        // The session may be known already, from its record alone.
        let later = |seen: &mut SessionLastSeen| seen.unix_ms = seen.unix_ms.max(unix_ms);
        table.local.entry(session.clone()).and_modify(later).or_insert(known);
        ago_ms
    }

    /// Forgets what other homes reported once all live sessions are recovered: the rest is about sessions that have ended.
    pub(super) fn finish_recovery(&self) {
        self.last_seen.lock().remote = HashMap::new();
    }

    /// When the sessions here were last seen, in parts that fit a message. With `all`, every session and how long ago it was seen.
    /// Otherwise only what is new for the replicas, with how much longer the partition was alive. If nothing is new, one session is sent
    /// again to carry that time.
    #[must_use]
    pub fn last_seen(self: &Arc<Self>, all: bool) -> Vec<Vec<SessionSeen>> {
        let own_now = self.deadlines.lock().unpaused_time(self.clock.monotonic_ms());
        let alive_until = self.alive_until();
        let mut parts: Vec<Vec<SessionSeen>> = Vec::new();
        let mut table = self.last_seen.lock();
        let mut resend_one = table.local.values().all(|seen| seen.is_replicated);
        for (session, seen) in &mut table.local {
            if seen.is_replicated && !all && !std::mem::take(&mut resend_one) {
                continue;
            }
            seen.is_replicated = true;
            let ago_ms =
                if all { own_now.saturating_sub(seen.own_ms) } else { alive_until.saturating_sub(seen.unix_ms) };
            let entry = SessionSeen { user: seen.user.clone(), session: session.clone(), at: seen.unix_ms, ago_ms };
            match parts.last_mut().filter(|part| part.len() < LAST_SEEN_PER_MESSAGE) {
                Some(part) => part.push(entry),
                None => parts.push(vec![entry]),
            }
        }
        parts
    }
}
