//! What a home remembers of a user's latest writes for ten minutes, for those who have missed their outcome.
//!
//! - Idempotency keys: a repeated request takes effect once. It gets the same response if its key is among the latest.
//! - Before protocol version 11, which remembers all keys, the highest evicted stamp of each node: it stopped a node's own retries.
//! - Tombstones: a node learns whether the session of a connection was revoked, or has expired.
//!
//! They are part of the replicated state, so that a new home gives the same response as the old one.

use crate::{
    UnixMs,
    id::SessionId,
    limits::{EVICTED_STAMPS_MAX, KEY_LIFETIME_MS, KEY_RESPONSES_MAX, SESSION_TOMBSTONES_MAX},
    outcome::{CommandReply, Rejection},
    protocol::PROTOCOL_WITH_USED_KEYS,
    request_key::{RequestKey, WriteStamp},
    used_keys::UsedKeys,
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};

/// Replaces the number of replies in an encoded table that has the newer fields.
const EXTENDED: u8 = 250;
/// Begins an encoded table that has used keys. The rest follows them.
const WITH_USED_KEYS: u8 = 251;
const _: () = assert!(KEY_RESPONSES_MAX < EXTENDED as usize);

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct StoredReply {
    request: RequestKey,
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
    /// The key was used, and its response is no longer kept.
    ResponseGone,
    /// The key is unknown, but its stamp shows that it may have been evicted.
    Overtaken,
}

/// The latest keys, evicted stamps and tombstones of a user, oldest first. With only keys, its encoding is that of older protocol versions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeyTable {
    replies: Vec<StoredReply>,
    evicted: Vec<(WriteStamp, UnixMs)>,
    tombstones: Vec<(SessionId, UnixMs)>,
    used: UsedKeys,
}

fn is_current(at: UnixMs, now: UnixMs) -> bool {
    now < at.saturating_add(KEY_LIFETIME_MS)
}

impl KeyTable {
    /// Whether the table is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.times().next().is_none()
    }

    fn times(&self) -> impl Iterator<Item = UnixMs> {
        let others = self.evicted.iter().map(|(_, at)| *at).chain(self.tombstones.iter().map(|(_, at)| *at));
        self.replies.iter().map(|r| r.at).chain(others).chain(self.used.times())
    }

    /// Looks `key` up at the time `now`.
    #[must_use]
    pub fn look_up(&self, key: &RequestKey, now: UnixMs) -> KeyLookup {
        let is_overtaken = |stamp: WriteStamp| {
            self.evicted.iter().any(|(highest, _)| highest.origin == stamp.origin && highest.sequence >= stamp.sequence)
        };
        // A node retries only for seconds, so its copy looks expired only after a jump of the partition's time.
        let is_copy = |reply: &StoredReply| key.stamp.is_some() && reply.request.stamp == key.stamp;
        match self.replies.iter().find(|r| r.request.key == key.key && (is_current(r.at, now) || is_copy(r))) {
            None if self.used.contains(key, now) => KeyLookup::ResponseGone,
            None if key.stamp.is_some_and(is_overtaken) => KeyLookup::Overtaken,
            None => KeyLookup::New,
            Some(r) if r.request.digest == key.digest => KeyLookup::Repeated(Box::new(r.reply.clone())),
            Some(_) => KeyLookup::Reused,
        }
    }

    /// How long the sender of the new `key` has to wait because it has used too many, ms. 0 if it has not.
    #[must_use]
    pub fn wait_ms(&self, key: &RequestKey, now: UnixMs) -> u64 {
        self.used.wait_ms(key, now)
    }

    /// Whether `session` has a tombstone.
    #[must_use]
    pub fn is_revoked(&self, session: &SessionId) -> bool {
        self.tombstones.iter().any(|(id, _)| id == session)
    }

    /// Whether `session` has a tombstone that has not expired at `now`.
    #[must_use]
    pub fn is_recently_revoked(&self, session: &SessionId, now: UnixMs) -> bool {
        self.tombstones.iter().any(|(id, at)| id == session && is_current(*at, now))
    }

    /// Clamps future timestamps to `now`. Returns whether there were any.
    pub(crate) fn clamp_future_times(&mut self, now: UnixMs) -> bool {
        let is_ahead = self.is_ahead(now);
        let others = self.evicted.iter_mut().map(|(_, at)| at).chain(self.tombstones.iter_mut().map(|(_, at)| at));
        self.replies
            .iter_mut()
            .map(|r| &mut r.at)
            .chain(others)
            .chain(self.used.times_mut())
            .for_each(|at| *at = now.min(*at));
        is_ahead
    }

    /// Whether any entry has a time later than `now`.
    #[must_use]
    pub fn is_ahead(&self, now: UnixMs) -> bool {
        self.times().any(|at| at > now)
    }

    /// Whether any entry has expired at `now`.
    #[must_use]
    pub fn has_expired(&self, now: UnixMs) -> bool {
        self.times().any(|at| !is_current(at, now))
    }

    /// Drops expired entries. Returns whether there were any.
    pub fn drop_expired(&mut self, now: UnixMs) -> bool {
        let has_expired = self.has_expired(now);
        self.replies.retain(|r| is_current(r.at, now));
        self.evicted.retain(|(_, at)| is_current(*at, now));
        self.tombstones.retain(|(_, at)| is_current(*at, now));
        self.used.drop_expired(now);
        has_expired
    }

    /// Stores `key` with its response. Drops expired entries, and the oldest responses if there are too many.
    pub fn remember(
        &mut self,
        key: &RequestKey,
        now: UnixMs,
        reply: Result<CommandReply, Rejection>,
        protocol_version: u16,
    ) {
        self.replies.retain(|r| r.request.key != key.key);
        self.evict(KEY_RESPONSES_MAX - 1, now, protocol_version);
        self.replies.push(StoredReply { request: key.clone(), at: now, reply });
        if protocol_version >= PROTOCOL_WITH_USED_KEYS {
            self.used.add(key, now);
        }
    }

    /// Drops expired entries, and all responses but the latest `kept`.
    pub(crate) fn evict(&mut self, kept: usize, now: UnixMs, protocol_version: u16) {
        self.drop_expired(now);
        for StoredReply { request, at, .. } in self.replies.drain(..self.replies.len().saturating_sub(kept)) {
            let Some(mut stamp) = request.stamp.filter(|_| protocol_version < PROTOCOL_WITH_USED_KEYS) else {
                continue;
            };
            if let Some(index) = self.evicted.iter().position(|(known, _)| known.origin == stamp.origin) {
                stamp.sequence = stamp.sequence.max(self.evicted.remove(index).0.sequence);
            }
            self.evicted.push((stamp, at));
        }
        self.evicted.drain(..self.evicted.len().saturating_sub(EVICTED_STAMPS_MAX));
    }

    /// Adds tombstones. Returns whether there were any sessions.
    pub(crate) fn add_tombstones(&mut self, sessions: impl Iterator<Item = SessionId>, now: UnixMs) -> bool {
        let earlier = self.tombstones.len();
        self.tombstones.extend(sessions.map(|id| (id, now)));
        let count = self.tombstones.len();
        if count > earlier {
            self.tombstones.drain(..earlier.min(count.saturating_sub(SESSION_TOMBSTONES_MAX)));
        }
        count > earlier
    }
}

impl Encode for KeyTable {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        if !self.used.is_empty() {
            (WITH_USED_KEYS, &self.used).encode(encoder)?;
        }
        if !self.evicted.is_empty() || !self.tombstones.is_empty() {
            (EXTENDED, &self.evicted, &self.tombstones).encode(encoder)?;
        }
        self.replies.encode(encoder)
    }
}

impl<C> Decode<C> for KeyTable {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (used, next) = match u8::decode(decoder)? {
            WITH_USED_KEYS => Decode::decode(decoder)?,
            next => (UsedKeys::default(), next),
        };
        let (evicted, tombstones, count) = match next {
            EXTENDED => Decode::decode(decoder)?,
            count => (Vec::new(), Vec::new(), count),
        };
        if count >= EXTENDED {
            return Err(DecodeError::Other("keys"));
        }
        let replies = (0..count).map(|_| Decode::decode(decoder)).collect::<Result<_, _>>()?;
        Ok(Self { replies, evicted, tombstones, used })
    }
}

bincode::impl_borrow_decode!(KeyTable);
