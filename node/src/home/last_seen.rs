//! When the sessions of a partition were last seen. A home learns it from the sessions, its replicas learn it from the home.
//!
//! All of it is in memory only. Homes update their replicas every few seconds, so `last_seen` loses at most that time when a home dies.
//! What a home sends before a planned transfer is also exact enough for deadlines. If all nodes lose their memory at once, there is
//! still the time until which the partition was alive, which nodes write to disk (`lifecycle/alive.rs`).

use crate::limits::LAST_SEEN_MAX;
use rollcall_presence::{SessionId, SessionKind, UnixMs, UserId};
use std::collections::HashMap;

/// The last liveness signal of a session, at its home.
#[derive(Debug, Clone)]
pub(super) struct SessionLastSeen {
    pub(super) user: UserId,
    pub(super) kind: SessionKind,
    /// By the clock of the partition's deadlines.
    pub(super) own_ms: u64,
    pub(super) unix_ms: UnixMs,
    /// Whether the replicas know it.
    pub(super) is_replicated: bool,
    /// Whether it only comes from the previous home: this home has not seen the session itself yet.
    pub(super) awaited: bool,
}

/// A liveness signal that reaches the home.
#[derive(Debug, Clone, Copy)]
pub(super) struct LivenessSignal {
    /// When it was given, by the clock of the partition's deadlines.
    pub(super) own_ms: u64,
    /// When it was given, by the wall clock; never later than `now`.
    pub(super) unix_ms: UnixMs,
    /// The wall clock now.
    pub(super) now: UnixMs,
}

/// What another home reported about a session.
#[derive(Debug)]
pub(super) struct RemoteLastSeen {
    pub(super) unix_ms: UnixMs,
    /// Only for sessions that were transferred. Only these times can be used for deadlines.
    pub(super) transferred: Option<TransferredLastSeen>,
}

/// When a session that another home has transferred was last seen, by this node's monotonic clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct TransferredLastSeen {
    pub(super) seen_ms: u64,
    /// When it was transferred.
    pub(super) at_ms: u64,
}

/// When the sessions of a partition were last seen.
#[derive(Debug, Default)]
pub(super) struct LastSeenTable {
    pub(super) local: HashMap<SessionId, SessionLastSeen>,
    pub(super) remote: HashMap<SessionId, RemoteLastSeen>,
    /// Until when the partition had a home that received liveness signals, as far as this node knows.
    pub(super) alive_until: UnixMs,
}

impl LastSeenTable {
    pub(super) fn get(&self, session: &SessionId) -> Option<&SessionLastSeen> {
        self.local.get(session)
    }

    /// Records a liveness signal.
    pub(super) fn touch(&mut self, user: &UserId, session: &SessionId, kind: SessionKind, signal: LivenessSignal) {
        match self.local.get_mut(session) {
            Some(seen) => seen.refresh(signal),
            None => {
                let LivenessSignal { own_ms, unix_ms, .. } = signal;
                let seen =
                    SessionLastSeen { user: user.clone(), kind, own_ms, unix_ms, is_replicated: false, awaited: false };
                self.local.insert(session.clone(), seen);
            }
        }
    }

    /// Records a liveness signal if the session is known here.
    pub(super) fn touch_known(&mut self, session: &SessionId, signal: LivenessSignal) {
        if let Some(seen) = self.local.get_mut(session) {
            seen.refresh(signal);
        }
    }

    /// Records a liveness signal of an HTTP session of `user`. Returns `false` if no such session is known here.
    pub(super) fn touch_http(&mut self, user: &UserId, session: &SessionId, signal: LivenessSignal) -> bool {
        let known = self.local.get_mut(session).filter(|seen| seen.kind == SessionKind::Http && seen.user == *user);
        known.map(|seen| seen.refresh(signal)).is_some()
    }

    pub(super) fn forget(&mut self, session: &SessionId) {
        self.local.remove(session);
    }

    /// Forgets sessions that have ended.
    pub(super) fn ended(&mut self, sessions: &[SessionId]) {
        for session in sessions {
            self.remote.remove(session);
            self.local.remove(session);
        }
    }

    /// Keeps what was seen when the home moves away: the home may come back before another one has sent anything.
    pub(super) fn reset(&mut self) {
        for (session, SessionLastSeen { unix_ms, .. }) in self.local.drain() {
            if self.remote.len() >= LAST_SEEN_MAX && !self.remote.contains_key(&session) {
                continue;
            }
            let entry = self.remote.entry(session).or_insert(RemoteLastSeen { unix_ms, transferred: None });
            entry.unix_ms = entry.unix_ms.max(unix_ms);
        }
    }
}

impl SessionLastSeen {
    fn refresh(&mut self, signal: LivenessSignal) {
        // If the last liveness signal lies in the future, the clock was ahead then, and it does not count.
        let before = if self.unix_ms > signal.now { 0 } else { self.unix_ms };
        self.own_ms = self.own_ms.max(signal.own_ms);
        self.is_replicated &= signal.unix_ms <= before;
        self.unix_ms = before.max(signal.unix_ms);
        self.awaited = false;
    }
}
