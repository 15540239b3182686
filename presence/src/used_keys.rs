//! The fingerprints of all idempotency keys that were used for a user within their lifetime.
//!
//! Every write with a key decodes and stores them, so they are kept as plain bytes, in one batch for each second.

use crate::{
    UnixMs,
    limits::{KEY_LIFETIME_MS, USED_KEYS_MAX, USED_KEYS_RESERVE},
    request_key::RequestKey,
    ring::key_fingerprint,
};
use alloc::vec::Vec;
use bincode::{Decode, Encode};

const FINGERPRINT_BYTES: usize = size_of::<u64>();

/// The keys that the user, or else services, sent in one second.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct Batch {
    /// The time of the last key. All expire with it.
    at: UnixMs,
    is_service: bool,
    fingerprints: Vec<u8>,
}

impl Batch {
    fn keys(&self) -> &[[u8; FINGERPRINT_BYTES]] {
        self.fingerprints.as_chunks().0
    }

    fn remaining_ms(&self, now: UnixMs) -> u64 {
        self.at.saturating_add(KEY_LIFETIME_MS).saturating_sub(now)
    }
}

/// The batches, oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct UsedKeys(Vec<Batch>);

impl UsedKeys {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, key: &RequestKey, now: UnixMs) -> bool {
        let fingerprint = key_fingerprint(&key.key).to_le_bytes();
        self.0.iter().any(|batch| batch.remaining_ms(now) > 0 && batch.keys().contains(&fingerprint))
    }

    /// How long the sender of `key` has at least `count` keys, ms.
    fn remaining_ms_with(&self, count: usize, key: &RequestKey, now: UnixMs) -> u64 {
        let mut newer = 0;
        let oldest = self.0.iter().rev().filter(|batch| batch.is_service == key.is_service).find(|batch| {
            newer += batch.keys().len();
            newer >= count
        });
        oldest.map_or(0, |batch| batch.remaining_ms(now))
    }

    /// How long the sender of `key` has to wait until it may use another one, ms.
    pub(crate) fn wait_ms(&self, key: &RequestKey, now: UnixMs) -> u64 {
        self.remaining_ms_with(USED_KEYS_MAX, key, now)
    }

    /// Adds `key`, unless the reserve of its sender is used up too.
    pub(crate) fn add(&mut self, key: &RequestKey, now: UnixMs) {
        if self.remaining_ms_with(USED_KEYS_MAX + USED_KEYS_RESERVE, key, now) > 0 {
            return;
        }
        let fingerprint = key_fingerprint(&key.key).to_le_bytes();
        match self.0.iter_mut().rfind(|batch| batch.is_service == key.is_service) {
            Some(batch) if batch.at / 1_000 == now / 1_000 => {
                batch.at = batch.at.max(now);
                batch.fingerprints.extend(fingerprint);
            }
            _ => self.0.push(Batch { at: now, is_service: key.is_service, fingerprints: fingerprint.into() }),
        }
    }

    pub(crate) fn drop_expired(&mut self, now: UnixMs) {
        self.0.retain(|batch| batch.remaining_ms(now) > 0);
    }

    pub(crate) fn times(&self) -> impl Iterator<Item = UnixMs> {
        self.0.iter().map(|batch| batch.at)
    }

    pub(crate) fn times_mut(&mut self) -> impl Iterator<Item = &mut UnixMs> {
        self.0.iter_mut().map(|batch| &mut batch.at)
    }
}
