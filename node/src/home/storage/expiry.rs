//! The sweep deletes expired data: history beyond its limits, idempotency keys, bans, revocations, and what deletions leave behind. On the
//! way, it corrects times that a wrong clock had put into the future.
//!
//! `apply` decides what is deleted, the home decides when. Each pass covers all users of a partition in steps of a fixed size, and
//! proposes nothing for users without expired data.

use crate::{
    base::limits::{EXPIRY_PASS_MS, EXPIRY_SCAN_MS, EXPIRY_SCAN_USERS, EXPIRY_SKIPPED_SCANS_MAX},
    home::partition::HomePartition,
};
use futures::future::join_all;
use rollcall_cluster::aligned_interval;
use rollcall_presence::{Intent, UnixMs, UserId};
use std::{sync::Arc, time::Duration};

/// Every command names a user. The one that drops tombstones must not name a deleted one.
const PLACEHOLDER_USER: &str = "sweep";

/// The progress of a partition's pass.
#[derive(Debug, Default)]
struct ExpiryPass {
    after: Option<UserId>,
    /// When the next pass begins if this one has ended, by the monotonic clock, ms.
    next_ms: Option<u64>,
    /// How far into the future the partition's time had been when this pass began; 0 if it never was.
    ahead_until: UnixMs,
    /// Whether this pass has found a time in the future.
    found_ahead: bool,
    /// Steps skipped in a row because no other node confirmed the time.
    skipped_steps: u32,
    /// The maximum age of history with which this pass began, ms.
    age_ms: u64,
    /// The same for its maximum length.
    history_max: u32,
}

impl ExpiryPass {
    /// Starts over with the first user, at once.
    fn begin(&mut self, ahead_until: UnixMs) {
        *self = Self { ahead_until, after: None, next_ms: None, found_ahead: false, ..*self };
    }

    /// Whether to trust the clock, since deleted data cannot be restored. If no other node confirms the time for too long, this node's
    /// clock must do.
    fn trusts_clock(&mut self, is_confirmed: bool) -> bool {
        let trusts_clock = is_confirmed || self.skipped_steps >= EXPIRY_SKIPPED_SCANS_MAX;
        self.skipped_steps = if is_confirmed { 0 } else { self.skipped_steps.saturating_add(1) };
        trusts_clock
    }
}

/// Goes through the users of all `partitions` for which this node is the home, again and again.
pub async fn drop_expired(partitions: Vec<Arc<HomePartition>>) {
    let mut passes: Vec<(Arc<HomePartition>, ExpiryPass)> =
        partitions.into_iter().map(|p| (p, ExpiryPass::default())).collect();
    let mut ticks = aligned_interval(Duration::from_millis(EXPIRY_SCAN_MS));
    loop {
        ticks.tick().await;
        for (partition, pass) in &mut passes {
            partition.guard_async("deleting expired data", drop_some_expired(partition, pass)).await;
        }
    }
}

/// The time between two passes, ms. It is shorter when history is kept only briefly.
fn pass_ms(home: &HomePartition) -> u64 {
    (home.reads.history_age_ms() / 8).clamp(EXPIRY_SCAN_MS, EXPIRY_PASS_MS)
}

async fn drop_some_expired(home: &Arc<HomePartition>, pass: &mut ExpiryPass) {
    let now_ms = home.clock.monotonic_ms();
    if home.term().is_none() || home.is_suspended() {
        *pass = ExpiryPass::default(); // another home goes through its users
        return;
    }
    let ahead_until = home.group.read(|view| view.ahead_until()).unwrap_or_default();
    if ahead_until > 0 && ahead_until != pass.ahead_until {
        pass.begin(ahead_until); // the time was corrected: start over, so that no user keeps a time in the future
    }
    let age_ms = home.reads.history_age_ms();
    let history_max = home.reads.effective.read().history_max;
    if pass.age_ms > age_ms || pass.history_max > history_max {
        pass.begin(ahead_until); // a limit was lowered, so entries that this pass kept may have expired
    }
    (pass.age_ms, pass.history_max) = (age_ms, history_max);
    if pass.next_ms.is_some_and(|next| now_ms < next) {
        return;
    }
    let now = home.clock.unix_ms();
    if !pass.trusts_clock(home.clock.is_confirmed()) {
        return;
    }
    let read = home
        .group
        .read(|view| view.batch(|| view.expired(pass.after.as_ref(), EXPIRY_SCAN_USERS, now, age_ms, history_max)));
    let found = match read {
        Ok(Ok(found)) => found,
        Ok(Err(error)) => return tracing::error!(partition = %home.id(), %error, "failed to read expired rows"),
        Err(_) => return, // the replica was dropped, and the home with it
    };
    let placeholder = UserId::new(PLACEHOLDER_USER).ok().filter(|_| found.has_tombstones);
    let mut writes = Vec::new();
    for (users, intent) in [
        (found.users, Intent::DropExpired),
        (Vec::from_iter(placeholder), Intent::DropExpired),
        (found.remains, Intent::DropRemains),
    ] {
        writes.extend(users.into_iter().map(|user| home.write(user, intent.clone(), None)));
    }
    // The next pass finds again what fails, or what one command does not delete.
    join_all(writes).await;
    pass.found_ahead |= found.is_ahead;
    match (found.is_end && !found.has_tombstones, pass.found_ahead) {
        (false, _) => pass.after = found.last,
        (true, true) => pass.begin(ahead_until), // the next pass checks that all of them are corrected
        (true, false) => {
            if ahead_until > 0 {
                home.group.forget_ahead(ahead_until);
            }
            (pass.after, pass.next_ms) = (None, Some(now_ms.saturating_add(pass_ms(home))));
        }
    }
}
