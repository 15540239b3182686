//! Caches tokens that were verified recently. Clients send the same token with every request, and a signature check
//! costs more than the rest of a small request.
//!
//! This serves the busiest clients. For the others, [`signature_cache`](super::signature_cache) saves the signature check.
//!
//! Each set of keys has its own cache, so a reload clears it, and so does a key that leaves a provider's set.
//! Two generations limit its size: when the young one is full, the old one is dropped.

use super::token::Identity;
use parking_lot::Mutex;
use rollcall_presence::UnixMs;
use std::{collections::HashMap, mem, sync::Arc};

/// Tokens in one generation. This covers the busiest clients of a node with at most 16 MiB of tokens in both.
const GENERATION_MAX: usize = 4_096;
/// The longest token that is cached, bytes. It allows for the many claims in an identity provider's tokens. Longer ones are verified every
/// time.
const TOKEN_MAX_BYTES: usize = 2_048;

type Generation = HashMap<Box<str>, Arc<Identity>>;

#[derive(Debug, Default)]
struct Generations {
    young: Generation,
    old: Generation,
}

/// The cache of verified tokens.
#[derive(Debug, Default)]
pub(crate) struct TokenCache(Mutex<Generations>);

impl TokenCache {
    /// The identity of `token` if the token is cached and not expired.
    pub(crate) fn look_up(&self, token: &str, now: UnixMs) -> Option<Arc<Identity>> {
        let mut generations = self.0.lock();
        let identity = match generations.young.get(token) {
            Some(identity) => identity.clone(),
            None => {
                let (token, identity) = generations.old.remove_entry(token)?;
                generations.insert(token, identity.clone());
                identity
            }
        };
        (now < identity.until).then_some(identity)
    }

    /// Adds a verified token.
    pub(crate) fn remember(&self, token: &str, identity: &Arc<Identity>) {
        if token.len() <= TOKEN_MAX_BYTES {
            self.0.lock().insert(token.into(), identity.clone());
        }
    }
}

impl Generations {
    fn insert(&mut self, token: Box<str>, identity: Arc<Identity>) {
        if self.young.len() >= GENERATION_MAX {
            self.old = mem::take(&mut self.young);
        }
        self.young.insert(token, identity);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::UserId;

    fn identity(until: UnixMs) -> Arc<Identity> {
        let user = UserId::new("alice").unwrap();
        Arc::new(Identity {
            user,
            own: true,
            service: false,
            admin: false,
            monitor: false,
            rooms: Default::default(),
            until,
            issued_at: None,
            key: Arc::default(),
            policy: Arc::default(),
            groups: None,
            profile: None,
            group_scope: Default::default(),
        })
    }

    #[test]
    fn a_remembered_token_is_no_longer_true_once_it_expires() {
        let verified = TokenCache::default();
        verified.remember("t", &identity(10));
        assert!(verified.look_up("t", 9).is_some());
        assert!(verified.look_up("t", 10).is_none());
        assert!(verified.look_up("u", 9).is_none());
    }

    #[test]
    fn what_is_used_stays_and_the_number_is_bounded() {
        let verified = TokenCache::default();
        for n in 0..GENERATION_MAX * 5 {
            verified.remember(&n.to_string(), &identity(10));
            assert!(verified.look_up("0", 9).is_some());
        }
        assert!(verified.look_up("1", 9).is_none());
        let generations = verified.0.lock();
        assert!(generations.young.len() + generations.old.len() <= GENERATION_MAX * 2);
    }

    #[test]
    fn a_long_token_is_not_remembered() {
        let verified = TokenCache::default();
        let long = "t".repeat(TOKEN_MAX_BYTES + 1);
        verified.remember(&long, &identity(10));
        assert!(verified.look_up(&long, 9).is_none());
    }
}
