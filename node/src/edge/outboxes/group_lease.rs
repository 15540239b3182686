//! The lease under which this node acts on the groups of a partition's users.
//!
//! A viewer's groups and a subject's presence come from different homes. Without a lease, a node that has missed the viewer's removal from
//! a group would go on showing the other members.

use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::{GROUP_LEASE_MS, GROUP_ROOM_LEASE_MS},
    },
    time::clock::Clock,
};
use parking_lot::Mutex;
use rollcall_presence::UnixMs;
use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};
use tokio::sync::Notify;

/// A time by both clocks, ms. The monotonic clock stands still while a machine is suspended, and the wall clock may be set back.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Times {
    monotonic: u64,
    wall: UnixMs,
}

impl Times {
    pub(crate) fn now(clock: &dyn Clock) -> Self {
        Self { monotonic: clock.monotonic_ms(), wall: clock.unix_ms() }
    }

    fn elapsed_ms(self, clock: &dyn Clock) -> u64 {
        let now = Self::now(clock);
        now.monotonic.saturating_sub(self.monotonic).max(now.wall.saturating_sub(self.wall))
    }

    /// How much is left of a lease that began at this time, ms.
    pub(crate) fn lease_left_ms(self, clock: &dyn Clock) -> u64 {
        GROUP_LEASE_MS.saturating_sub(self.elapsed_ms(clock))
    }
}

/// The lease of one partition. Each connection whose user is in a group holds a reference to it.
pub(crate) struct GroupLease {
    clock: Arc<dyn Clock>,
    /// The clocks are read under this lock, so that a renewal notices every reader that has found the lease expired.
    began: Mutex<Option<Times>>,
    is_silent: AtomicBool,
    /// Wakes the task that renews the leases of all partitions.
    wanted: Arc<Notify>,
    renewed: Notify,
}

impl GroupLease {
    pub(super) fn new(clock: Arc<dyn Clock>, wanted: Arc<Notify>) -> Self {
        Self { clock, began: Mutex::default(), is_silent: false.into(), wanted, renewed: Notify::new() }
    }

    /// A reference that keeps the leases renewed.
    pub(crate) fn hold(self: &Arc<Self>) -> Arc<Self> {
        let held = self.clone();
        self.wanted.notify_one();
        held
    }

    pub(crate) fn is_held(self: &Arc<Self>) -> bool {
        Arc::strong_count(self) > 1
    }

    fn is_younger_than(&self, age_ms: u64) -> bool {
        self.began.lock().is_some_and(|began| began.elapsed_ms(&*self.clock) < age_ms)
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.is_younger_than(GROUP_LEASE_MS) || injected_bugs::is_active(InjectedBug::GroupLeaseIgnored)
    }

    /// Whether it still permits the rooms of a group, which it does for longer.
    pub(super) fn is_valid_for_rooms(&self) -> bool {
        self.is_younger_than(GROUP_ROOM_LEASE_MS)
    }

    pub(crate) async fn until_valid(&self) {
        loop {
            let renewed = self.renewed.notified();
            if self.is_valid() {
                return;
            }
            renewed.await;
        }
    }

    /// Renews the lease from the time at which a barrier was `sent`. Returns `true` if it had run out, so that a connection may have
    /// withheld changes.
    pub(crate) fn renew(&self, sent: Times) -> bool {
        let mut began = self.began.lock();
        let had_lapsed = began.is_none_or(|began| began.lease_left_ms(&*self.clock) == 0);
        *began = began.filter(|began| began.monotonic > sent.monotonic).or(Some(sent));
        drop(began);
        self.renewed.notify_waiters();
        had_lapsed
    }

    /// Whether the partition has not responded for so long that what groups show of it is stale.
    pub(crate) fn is_silent(&self) -> bool {
        self.is_silent.load(SeqCst)
    }

    /// Returns whether that has changed.
    pub(crate) fn set_silent(&self, is_silent: bool) -> bool {
        self.is_silent.swap(is_silent, SeqCst) != is_silent
    }
}

impl fmt::Debug for GroupLease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupLease").field("began", &self.began).finish_non_exhaustive()
    }
}
