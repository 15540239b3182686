//! When the sessions of a partition were last seen. A home learns it from the sessions, its replicas learn it from the home.
//!
//! All of it is in memory only. Homes update their replicas every few seconds, so `last_seen` loses at most that time when a home dies.
//! What a home sends before a planned transfer is also exact enough for deadlines. If all nodes lose their memory at once, there is
//! still the time until which the partition was alive, which nodes write to disk (`lifecycle/alive.rs`).

use crate::bounds::LAST_HEARD_MAX;
use rollcall_presence::{SessionId, UnixMs, UserId};
use std::collections::HashMap;

/// The last liveness signal of a session, at its home.
#[derive(Debug, Clone)]
pub(super) struct SessionHeard {
    pub(super) user: UserId,
    /// By the clock of the partition's deadlines.
    pub(super) own_ms: u64,
    pub(super) unix_ms: UnixMs,
    /// Whether the replicas know it.
    pub(super) told: bool,
    /// Whether it only comes from the previous home: this home has not seen the session itself yet.
    pub(super) awaited: bool,
}

/// A liveness signal that reaches the home.
#[derive(Debug, Clone, Copy)]
pub(super) struct SignOfLife {
    /// When it was given, by the clock of the partition's deadlines.
    pub(super) own_ms: u64,
    /// When it was given, by the wall clock; never later than `now`.
    pub(super) unix_ms: UnixMs,
    /// The wall clock now.
    pub(super) now: UnixMs,
}

/// What another home reported about a session.
#[derive(Debug)]
pub(super) struct HeardElsewhere {
    pub(super) unix_ms: UnixMs,
    /// Only for sessions that were transferred. Only these times can be used for deadlines.
    pub(super) handed: Option<HandedOver>,
}

/// When a session that another home has transferred was last seen, by this node's monotonic clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct HandedOver {
    pub(super) heard_ms: u64,
    /// When it was transferred.
    pub(super) at_ms: u64,
}

/// When the sessions of a partition were last seen.
#[derive(Debug, Default)]
pub(super) struct LastHeardTable {
    pub(super) here: HashMap<SessionId, SessionHeard>,
    pub(super) elsewhere: HashMap<SessionId, HeardElsewhere>,
    /// Until when the partition had a home that received liveness signals, as far as this node knows.
    pub(super) alive_until: UnixMs,
}

impl LastHeardTable {
    pub(super) fn get(&self, session: &SessionId) -> Option<&SessionHeard> {
        self.here.get(session)
    }

    /// Records a liveness signal.
    pub(super) fn hear(&mut self, user: &UserId, session: &SessionId, sign: SignOfLife) {
        match self.here.get_mut(session) {
            Some(heard) => heard.again(sign),
            None => {
                let SignOfLife { own_ms, unix_ms, .. } = sign;
                let heard = SessionHeard { user: user.clone(), own_ms, unix_ms, told: false, awaited: false };
                self.here.insert(session.clone(), heard);
            }
        }
    }

    /// Records a liveness signal if the session is known here.
    pub(super) fn hear_known(&mut self, session: &SessionId, sign: SignOfLife) {
        if let Some(heard) = self.here.get_mut(session) {
            heard.again(sign);
        }
    }

    pub(super) fn forget(&mut self, session: &SessionId) {
        self.here.remove(session);
    }

    /// Forgets sessions that have ended.
    pub(super) fn ended(&mut self, sessions: &[SessionId]) {
        for session in sessions {
            self.elsewhere.remove(session);
            self.here.remove(session);
        }
    }

    /// Keeps what was seen when the home moves away: the home may come back before another one has sent anything.
    pub(super) fn lay_down(&mut self) {
        for (session, SessionHeard { unix_ms, .. }) in self.here.drain() {
            if self.elsewhere.len() >= LAST_HEARD_MAX && !self.elsewhere.contains_key(&session) {
                continue;
            }
            let said = self.elsewhere.entry(session).or_insert(HeardElsewhere { unix_ms, handed: None });
            said.unix_ms = said.unix_ms.max(unix_ms);
        }
    }
}

impl SessionHeard {
    fn again(&mut self, sign: SignOfLife) {
        // If the last liveness signal lies in the future, the clock was ahead then, and it does not count.
        let before = if self.unix_ms > sign.now { 0 } else { self.unix_ms };
        self.own_ms = self.own_ms.max(sign.own_ms);
        self.told &= sign.unix_ms <= before;
        self.unix_ms = before.max(sign.unix_ms);
        self.awaited = false;
    }
}
