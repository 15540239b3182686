//! What a sampled socket has received: which presences are stale, and when changes of the probe users arrived.

use rollcall_client::{Frame, Presence};
use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};
use tokio::time::Instant;

/// The changes of one probe user that arrived without `stale`.
struct Deliveries {
    /// When the latest of them was made, in Unix ms.
    made_ms: u64,
    latest: Instant,
    longest_gap: Duration,
    /// When the first arrived that was made after the mark.
    first_after_mark: Option<Instant>,
}

#[derive(Default)]
pub(super) struct View {
    /// Whether the watched users have sessions, so that version 0 can only mean a denied watch.
    expects_online: bool,
    probes: HashMap<String, Deliveries>,
    mark_ms: u64,
    stale: HashSet<String>,
    /// How often a presence became stale since the mark.
    pub(super) stale_marks: usize,
    /// When a stale presence last became fresh since the mark.
    pub(super) refreshed: Option<Instant>,
    /// The presences in the snapshot of the current connection.
    pub(super) snapshot_size: usize,
}

impl View {
    pub(super) fn new(probes: impl Iterator<Item = String>, expects_online: bool) -> Self {
        let none =
            || Deliveries { made_ms: 0, latest: Instant::now(), longest_gap: Duration::ZERO, first_after_mark: None };
        Self { expects_online, probes: probes.map(|user| (user, none())).collect(), ..Self::default() }
    }

    pub(super) fn receive(&mut self, text: &str) {
        let (frame, now) = (Frame::read(text).expect("a valid frame"), Instant::now());
        match &*frame.kind {
            "welcome" => self.snapshot_size = 0,
            "snapshot" => self.snapshot_size += frame.presences.len(),
            _ => {}
        }
        for presence in frame.presences {
            let presence = Presence::read(presence).expect("a valid presence");
            if presence.stale {
                self.stale_marks += usize::from(self.stale.insert(presence.user.into_owned()));
                continue;
            }
            assert!(presence.version > 0 || !self.expects_online, "a contact was not allowed to see {}", presence.user);
            if self.stale.remove(&*presence.user) {
                self.refreshed = Some(now);
            }
            let made_ms = presence.text.and_then(|text| text.parse().ok()).unwrap_or(0);
            if let Some(probe) = self.probes.get_mut(&*presence.user).filter(|probe| made_ms > probe.made_ms) {
                probe.longest_gap = probe.longest_gap.max(now - probe.latest);
                (probe.made_ms, probe.latest) = (made_ms, now);
                probe.first_after_mark = probe.first_after_mark.or((made_ms > self.mark_ms).then_some(now));
            }
        }
    }

    /// Starts a measurement at this Unix time.
    pub(super) fn mark(&mut self, unix_ms: u64) {
        (self.mark_ms, self.stale_marks, self.refreshed) = (unix_ms, 0, None);
        for probe in self.probes.values_mut() {
            (probe.longest_gap, probe.first_after_mark) = (Duration::ZERO, None);
        }
    }

    pub(super) fn has_stale(&self) -> bool {
        !self.stale.is_empty()
    }

    /// For each probe user, when the first change arrived that was made after the mark.
    pub(super) fn first_deliveries(&self) -> Vec<Option<Instant>> {
        self.probes.values().map(|probe| probe.first_after_mark).collect()
    }

    /// The longest time without a change of some probe user since the mark, including a gap that has not ended.
    pub(super) fn longest_gap(&self) -> Duration {
        self.probes.values().map(|probe| probe.longest_gap.max(probe.latest.elapsed())).max().unwrap_or_default()
    }
}
