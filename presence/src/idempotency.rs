//! Idempotency keys: a repeated request takes effect once and gets the same response.
//!
//! They are part of the replicated state, so that a new home gives the same response as the old one.

use crate::{
    UnixMs,
    command::RequestKey,
    limits::{KEY_LIFETIME_MS, KEYS_MAX},
    outcome::{CommandReply, Rejection},
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{Decode, Encode};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct StoredReply {
    key: Box<str>,
    digest: [u8; 32],
    at: UnixMs,
    reply: Result<CommandReply, Rejection>,
}

/// What the table knows about a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyLookup {
    /// The key is new, or was used too long ago.
    New,
    /// The same request was made before and got this response.
    Repeated(Box<Result<CommandReply, Rejection>>),
    /// The key was used for another request.
    Reused,
}

/// The most recent keys of a user, oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct KeyTable(Vec<StoredReply>);

impl KeyTable {
    /// Whether the table is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Looks `key` up at the time `now`.
    #[must_use]
    pub fn look_up(&self, key: &RequestKey, now: UnixMs) -> KeyLookup {
        match self.0.iter().find(|r| r.key == key.key && now < r.at.saturating_add(KEY_LIFETIME_MS)) {
            None => KeyLookup::New,
            Some(r) if r.digest == key.digest => KeyLookup::Repeated(Box::new(r.reply.clone())),
            Some(_) => KeyLookup::Reused,
        }
    }

    /// Clamps future timestamps to `now`. Returns whether there were any.
    pub(crate) fn clamp_future_times(&mut self, now: UnixMs) -> bool {
        let mut is_ahead = false;
        for remembered in self.0.iter_mut().filter(|r| r.at > now) {
            (remembered.at, is_ahead) = (now, true);
        }
        is_ahead
    }

    /// Whether any key has a time later than `now`.
    #[must_use]
    pub fn is_ahead(&self, now: UnixMs) -> bool {
        self.0.iter().any(|r| r.at > now)
    }

    /// Whether any key has expired at `now`.
    #[must_use]
    pub fn has_expired(&self, now: UnixMs) -> bool {
        self.0.iter().any(|r| now >= r.at.saturating_add(KEY_LIFETIME_MS))
    }

    /// Drops expired keys. Returns whether there were any.
    pub fn drop_expired(&mut self, now: UnixMs) -> bool {
        let before = self.0.len();
        self.0.retain(|r| now < r.at.saturating_add(KEY_LIFETIME_MS));
        self.0.len() != before
    }

    /// Stores the response for `key`. Drops expired keys, and the oldest ones if there are too many.
    pub fn remember(&mut self, key: &RequestKey, now: UnixMs, reply: Result<CommandReply, Rejection>) {
        self.0.retain(|r| r.key != key.key && now < r.at.saturating_add(KEY_LIFETIME_MS));
        if self.0.len() >= KEYS_MAX {
            self.0.drain(..=self.0.len() - KEYS_MAX);
        }
        self.0.push(StoredReply { key: key.key.clone(), digest: key.digest, at: now, reply });
    }
}
