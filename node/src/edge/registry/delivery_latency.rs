//! Measures how long sampled changes take from their home to a watcher's socket.
//!
//! A probe follows one change to one connection that was already watching. It ends when that connection takes the change, or a newer one
//! that has replaced it. All other deliveries pay for one atomic read.

use crate::edge::outboxes::outbox::Outbox;
use parking_lot::Mutex;
use rollcall_api::{LatencyHistogram, wire::EncodedPresence};
use rollcall_presence::{UnixMs, UserId};
use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

/// The probes that can be under way. A prime, because addresses are aligned. A sample whose place is taken is skipped: replacing the older
/// probe would hide slow deliveries.
const PROBES_MAX: usize = 1_021;
/// An older probe is discarded: its watch has ended, or a clock has jumped.
const AGE_MAX_MS: u64 = 60_000;

#[derive(Debug)]
struct Probe {
    /// Keeps the address from being reused.
    outbox: Weak<Outbox>,
    user: UserId,
    version: u64,
    began: UnixMs,
}

/// The delivery latency of this node's connections.
#[derive(Debug)]
pub(crate) struct DeliveryLatency {
    pub(crate) histogram: LatencyHistogram,
    /// The address of each probe's outbox, or 0. Written under the probe's lock.
    addresses: Box<[AtomicUsize]>,
    probes: Box<[Mutex<Option<Probe>>]>,
}

impl Default for DeliveryLatency {
    fn default() -> Self {
        Self {
            histogram: LatencyHistogram::for_deliveries(),
            addresses: (0..PROBES_MAX).map(|_| AtomicUsize::new(0)).collect(),
            probes: (0..PROBES_MAX).map(|_| Mutex::default()).collect(),
        }
    }
}

impl DeliveryLatency {
    /// Starts a probe, before the change is marked in `outbox`.
    pub(super) fn begin(&self, outbox: &Arc<Outbox>, user: UserId, version: u64, began: UnixMs) {
        let address = Arc::as_ptr(outbox).addr();
        let mut probe = self.probes[address % PROBES_MAX].lock();
        if probe.as_ref().is_none_or(|old| old.outbox.strong_count() == 0 || old.began.abs_diff(began) > AGE_MAX_MS) {
            *probe = Some(Probe { outbox: Arc::downgrade(outbox), user, version, began });
            self.addresses[address % PROBES_MAX].store(address, Relaxed);
        }
    }

    /// Ends the probe of `outbox` if its change is among `presences`.
    pub(crate) fn end(&self, outbox: &Arc<Outbox>, presences: &[Arc<EncodedPresence>], now: impl FnOnce() -> UnixMs) {
        let address = Arc::as_ptr(outbox).addr();
        if self.addresses[address % PROBES_MAX].load(Relaxed) != address {
            return;
        }
        let mut probe = self.probes[address % PROBES_MAX].lock();
        let delivered = probe.take_if(|probe| {
            presences.iter().any(|presence| presence.version >= probe.version && presence.user == probe.user)
        });
        let Some(Probe { began, .. }) = delivered else { return };
        self.addresses[address % PROBES_MAX].store(0, Relaxed);
        let took_ms = now().saturating_sub(began);
        if took_ms <= AGE_MAX_MS {
            self.histogram.record(Duration::from_millis(took_ms));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::Viewer;

    #[test]
    fn a_probe_ends_once_at_its_own_watcher_even_if_the_change_was_conflated() {
        let (latency, user) = (DeliveryLatency::default(), UserId::new("alice").unwrap());
        let [probed, other] = [(); 2].map(|()| Outbox::new(Viewer { user: user.clone(), service: false }));
        let deliver = |outbox, version, now: UnixMs| {
            let before = latency.histogram.counts();
            let presence = EncodedPresence { user: user.clone(), version, stale: false, json: "{}".into() };
            latency.end(outbox, &[Arc::new(presence)], || now);
            latency.histogram.counts().since(&before).percentile_us(50).map(|us| us / 1_000)
        };
        latency.begin(&probed, user.clone(), 5, 1_000);
        latency.begin(&probed, user.clone(), 6, 1_400);
        assert_eq!([deliver(&other, 5, 1_010), deliver(&probed, 4, 1_010)], [None, None]);
        assert_eq!([deliver(&probed, 6, 1_500), deliver(&probed, 6, 9_000)], [Some(500), None]);

        latency.begin(&probed, user.clone(), 7, 10_000);
        assert_eq!(deliver(&probed, 7, 9_000), Some(0), "the home's clock is ahead");
        latency.begin(&probed, user.clone(), 8, 10_000);
        assert_eq!(deliver(&probed, 8, 3_600_000), None, "the clock has jumped");
    }
}
