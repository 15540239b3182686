//! Remembers whose groups or profile this node has just synchronized with which token, so that a busy client does not cause a read at its
//! home with every request.
//!
//! A token whose list changed nothing does not move the user's mark. An older token can then still change the list on another node, and
//! this one has to set it again. Entries therefore expire.

use quick_cache::sync::Cache;
use rollcall_presence::{UserId, groups::renewal_interval_ms};
use std::time::Duration;
use tokio::time::Instant;

/// How long a token counts as synchronized.
const VALID_FOR: Duration = Duration::from_secs(10);
/// The users that are remembered. This covers the busiest clients of a node in a few MiB.
const USERS_MAX: usize = 28_672;

/// For each user, the digest of the last claim that was synchronized, and until when that counts.
#[derive(Debug)]
pub(crate) struct SyncedClaims(Cache<UserId, (u64, Instant)>);

impl Default for SyncedClaims {
    fn default() -> Self {
        Self(Cache::new(USERS_MAX))
    }
}

impl SyncedClaims {
    pub(crate) fn contains(&self, user: &UserId, digest: u64) -> bool {
        self.0.get(user).is_some_and(|(synced, until)| synced == digest && Instant::now() < until)
    }

    /// Adds a claim. If its groups are kept for only `keep_s`, the entry expires in time for their renewal.
    pub(crate) fn insert(&self, user: &UserId, digest: u64, keep_s: Option<u64>) {
        let renewal = keep_s.map_or(VALID_FOR, |keep_s| Duration::from_millis(renewal_interval_ms(keep_s)));
        self.0.insert(user.clone(), (digest, Instant::now() + VALID_FOR.min(renewal)));
    }

    /// Forgets a user before a write, which may take effect even if it fails.
    pub(crate) fn remove(&self, user: &UserId) {
        self.0.remove(user);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_entry_lasts_until_it_expires_or_another_token_replaces_it() {
        let (synced, alice) = (SyncedClaims::default(), UserId::new("alice").unwrap());
        synced.insert(&alice, 1, None);
        assert!(synced.contains(&alice, 1) && !synced.contains(&alice, 2));
        synced.insert(&alice, 2, Some(86_400));
        assert!(!synced.contains(&alice, 1) && synced.contains(&alice, 2));
        tokio::time::advance(VALID_FOR).await;
        assert!(!synced.contains(&alice, 2));
        synced.insert(&alice, 3, Some(10));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(!synced.contains(&alice, 3), "a renewal is due");
    }
}
