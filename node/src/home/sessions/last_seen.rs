//! What a replica knows of when the partition's sessions were last seen. Homes report it, and the next leader term starts from it.
//!
//! All of it is in memory only. Homes update their replicas every few seconds, so `last_seen` loses at most that time when a home dies.
//! What a home sends before a planned transfer is also exact enough for deadlines, because it reports each later heartbeat at once. If all
//! nodes lose their memory at once, there is still the time until which the partition was alive, which nodes write to disk
//! (`process/alive.rs`).

use crate::{
    base::limits::{CLOCK_SET_FROM_MS, LAST_SEEN_MAX, TRANSFER_AGE_MAX_MS},
    home::rooms::Moment,
    wire::message::SessionSeen,
};
use rollcall_presence::{SessionId, UnixMs};
use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
};

/// A keyed hash of a session id, so that an entry takes 16 bytes and no allocation. In a full table, two sessions share one with a
/// probability below one in a billion. One of them is then recovered with the other's time, and the other with the partition's.
type SessionHash = u64;

/// When a session that another home has transferred was last seen, by this node's monotonic clock.
#[derive(Debug, Clone, Copy)]
struct Transferred {
    seen_ms: u64,
    /// When it was transferred.
    at_ms: u64,
}

/// When the sessions of a partition were last seen by earlier homes. What exceeds the limit is dropped.
#[derive(Debug, Default)]
pub(crate) struct ReportedLastSeen {
    hasher: RandomState,
    sessions: HashMap<SessionHash, UnixMs>,
    /// Those of them that were transferred. Only these times can be used for deadlines.
    transferred: HashMap<SessionHash, Transferred>,
    /// When the last of them was transferred, by the monotonic clock.
    transferred_at_ms: u64,
    /// Until when the partition had a home that received liveness signals, as far as this node knows.
    pub(crate) alive_until: UnixMs,
}

impl ReportedLastSeen {
    /// Restores the time that this node had written to disk before it started. It cannot lie in the future, unless the machine has no clock
    /// of its own and has not synchronized its time yet.
    pub(crate) fn restore_alive_until(&mut self, until: UnixMs, now: UnixMs) {
        self.alive_until = self.alive_until.max(if now < CLOCK_SET_FROM_MS { until } else { until.min(now) });
    }

    /// Merges a report of the partition's home.
    pub(crate) fn merge(&mut self, seen: &[SessionSeen], is_transfer: bool, now: Moment) {
        let at_ms = now.monotonic_ms;
        if at_ms.saturating_sub(self.transferred_at_ms) > TRANSFER_AGE_MAX_MS {
            self.transferred = HashMap::new(); // that transfer was aborted
        }
        if is_transfer {
            self.transferred_at_ms = at_ms;
        }
        for &SessionSeen { ref session, at, ago_ms, .. } in seen {
            self.alive_until = self.alive_until.max(at.saturating_add(ago_ms).min(now.unix_ms));
            let hash = self.hasher.hash_one(session);
            if !self.transferred.is_empty() && self.sessions.get(&hash).is_some_and(|known| *known < at) {
                self.transferred.remove(&hash); // it was seen again after the transfer
            }
            if self.upsert(hash, at.min(now.unix_ms)) && is_transfer {
                self.transferred.insert(hash, Transferred { seen_ms: at_ms.saturating_sub(ago_ms), at_ms });
            }
        }
    }

    /// Keeps a time that this node has seen as the home.
    pub(super) fn keep(&mut self, session: &SessionId, unix_ms: UnixMs) {
        self.upsert(self.hasher.hash_one(session), unix_ms);
    }

    /// Returns `false` if the table is full.
    fn upsert(&mut self, hash: SessionHash, unix_ms: UnixMs) -> bool {
        let fits = self.sessions.len() < LAST_SEEN_MAX || self.sessions.contains_key(&hash);
        if fits {
            let known = self.sessions.entry(hash).or_default();
            *known = unix_ms.max(*known);
        }
        fits
    }

    /// Removes a session. Returns when it was last seen, and how long ago that was if it has just been transferred, otherwise 0. For a
    /// session that no node remembers, the last liveness signal is the time until which the partition was alive.
    pub(crate) fn take(&mut self, session: &SessionId, monotonic_ms: u64) -> (UnixMs, u64) {
        let hash = self.hasher.hash_one(session);
        let unix_ms = self.sessions.remove(&hash).unwrap_or(self.alive_until);
        let transferred = self.transferred.remove(&hash);
        let recent =
            transferred.filter(|transferred| monotonic_ms.saturating_sub(transferred.at_ms) <= TRANSFER_AGE_MAX_MS);
        (unix_ms, recent.map_or(0, |transferred| monotonic_ms.saturating_sub(transferred.seen_ms)))
    }

    /// Forgets a session that has ended.
    pub(crate) fn forget(&mut self, session: &SessionId) {
        self.take(session, 0);
    }

    /// Forgets all sessions. Once a new home has taken the live ones, the rest have ended.
    pub(crate) fn clear(&mut self) {
        (self.sessions, self.transferred) = Default::default();
    }
}
