//! Tracks at a home when its sessions were last seen, and passes that between the home, its replicas and the next home.

use super::{
    last_heard::{HandedOver, HeardElsewhere, SessionHeard, SignOfLife},
    partition::HomePartition,
};
use crate::{
    bounds::{AWAITED_MS, CLOCK_SET_FROM_MS, HANDED_OVER_MAX_MS, LAST_HEARD_MAX, LAST_HEARD_PER_MESSAGE},
    messages::peer::LastHeard,
};
use rollcall_presence::{SessionId, UnixMs, UserId};
use std::{collections::HashMap, sync::Arc};

impl HomePartition {
    /// A liveness signal that was given `at`, or now. It is never later than now, even if the clock of the node that reports it is ahead.
    pub(super) fn sign(&self, at: Option<UnixMs>) -> SignOfLife {
        let now = self.clock.unix_ms();
        let own_ms = self.deadlines.lock().unpaused_time(self.clock.monotonic_ms());
        SignOfLife { own_ms, unix_ms: at.unwrap_or(now).min(now), now }
    }

    /// Until when the partition is known to have been alive. At its home that is now, if any user is online and every session of the
    /// previous home was seen again or had its time for that. At a replica it is what the home reported last.
    #[must_use]
    pub fn alive_until(&self) -> UnixMs {
        let is_home = self.tenure().is_some();
        let own_now = self.deadlines.lock().unpaused_time(self.clock.monotonic_ms());
        let mut table = self.last_heard.lock();
        let is_awaited = |heard: &SessionHeard| heard.awaited && own_now.saturating_sub(heard.own_ms) < AWAITED_MS;
        if is_home && !table.here.is_empty() && !table.here.values().any(is_awaited) {
            table.alive_until = self.clock.unix_ms();
        }
        table.alive_until
    }

    /// Restores the time that this node had written to disk before it started. It cannot lie in the future, unless the machine has no clock
    /// of its own and has not synchronized its time yet.
    pub fn was_alive(&self, until: UnixMs) {
        let now = self.clock.unix_ms();
        let until = if now < CLOCK_SET_FROM_MS { until } else { until.min(now) };
        let mut table = self.last_heard.lock();
        table.alive_until = table.alive_until.max(until);
    }

    /// Merges last-seen times from the partition's home. A replica drops what exceeds its limit.
    pub fn was_heard(&self, heard: Vec<LastHeard>, handed_over: bool) {
        let (now, latest) = (self.clock.monotonic_ms(), self.clock.unix_ms());
        let mut table = self.last_heard.lock();
        for LastHeard { session, at, ago_ms, .. } in heard {
            table.alive_until = table.alive_until.max(at.saturating_add(ago_ms).min(latest));
            let at = at.min(latest);
            if table.elsewhere.len() >= LAST_HEARD_MAX && !table.elsewhere.contains_key(&session) {
                continue;
            }
            let handed = handed_over.then(|| HandedOver { heard_ms: now.saturating_sub(ago_ms), at_ms: now });
            let said = table.elsewhere.entry(session).or_insert(HeardElsewhere { unix_ms: at, handed });
            said.unix_ms = said.unix_ms.max(at);
            said.handed = handed.or(said.handed);
        }
    }

    /// Records a liveness signal of a session that this home has seen before.
    pub(super) fn hear_known(&self, session: &SessionId, at: UnixMs) {
        let sign = self.sign(Some(at));
        self.last_heard.lock().hear_known(session, sign);
    }

    /// Recovers what the previous home reported about a session. Returns how long ago the session was seen, if that was transferred just
    /// now. For a session that no node remembers, the last liveness signal is the time until which the partition was alive.
    pub(super) fn recall(&self, user: &UserId, session: &SessionId) -> Option<u64> {
        let now = self.clock.monotonic_ms();
        let own_now = self.deadlines.lock().unpaused_time(now);
        let mut table = self.last_heard.lock();
        let said =
            table.elsewhere.remove(session).unwrap_or(HeardElsewhere { unix_ms: table.alive_until, handed: None });
        let ago = said.handed.filter(|handed| now.saturating_sub(handed.at_ms) <= HANDED_OVER_MAX_MS);
        let ago_ms = ago.map(|handed| now.saturating_sub(handed.heard_ms));
        let own_ms = own_now.saturating_sub(ago_ms.unwrap_or(0));
        let (user, unix_ms) = (user.clone(), said.unix_ms);
        let known = SessionHeard { user, own_ms, unix_ms, told: false, awaited: true };
        // The session may be known already, from its record alone.
        let later = |heard: &mut SessionHeard| heard.unix_ms = heard.unix_ms.max(unix_ms);
        table.here.entry(session.clone()).and_modify(later).or_insert(known);
        ago_ms
    }

    /// Forgets what other homes reported once all live sessions are recovered: the rest is about sessions that have ended.
    pub(super) fn recalled(&self) {
        self.last_heard.lock().elsewhere = HashMap::new();
    }

    /// When the sessions here were last seen, in parts that fit a message. With `all`, every session and how long ago it was seen.
    /// Otherwise only what is new for the replicas, with how much longer the partition was alive. If nothing is new, one session is sent
    /// again to carry that time.
    #[must_use]
    pub fn last_heard(self: &Arc<Self>, all: bool) -> Vec<Vec<LastHeard>> {
        let own_now = self.deadlines.lock().unpaused_time(self.clock.monotonic_ms());
        let alive_until = self.alive_until();
        let mut parts: Vec<Vec<LastHeard>> = Vec::new();
        let mut table = self.last_heard.lock();
        let mut again = table.here.values().all(|heard| heard.told);
        for (session, heard) in &mut table.here {
            if heard.told && !all && !std::mem::take(&mut again) {
                continue;
            }
            heard.told = true;
            let ago_ms =
                if all { own_now.saturating_sub(heard.own_ms) } else { alive_until.saturating_sub(heard.unix_ms) };
            let told = LastHeard { user: heard.user.clone(), session: session.clone(), at: heard.unix_ms, ago_ms };
            match parts.last_mut().filter(|part| part.len() < LAST_HEARD_PER_MESSAGE) {
                Some(part) => part.push(told),
                None => parts.push(vec![told]),
            }
        }
        parts
    }
}
