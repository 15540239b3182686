//! When to send `synced`, which ends the sessions and room members that the connection has not named again.

use std::{collections::BTreeSet, time::Duration};
use tokio::time::Instant;

/// How long `synced` waits for an unavailable room member, if it has sessions of the previous process to end.
pub(super) const UNAVAILABLE_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Restoring {
    /// The earliest time for `synced`, if this connection has yet to send it.
    pub(super) sync_at: Option<Instant>,
    /// Whether sessions of the previous process may be left. Otherwise nothing is gained by an early `synced`.
    pub(super) has_inherited: bool,
    streams: BTreeSet<u64>,
    /// Those that count only until `deadline`.
    unavailable: BTreeSet<u64>,
    deadline: Option<Instant>,
}

impl Restoring {
    pub(super) fn restart(&mut self) {
        *self = Self {
            sync_at: self.sync_at.or_else(|| Some(Instant::now())),
            has_inherited: self.has_inherited,
            ..Self::default()
        };
    }

    pub(super) fn insert(&mut self, number: u64) {
        self.streams.extend(self.sync_at.map(|_| number));
    }

    pub(super) fn remove(&mut self, number: u64) {
        self.streams.remove(&number);
        self.unavailable.remove(&number);
    }

    pub(super) fn mark_unavailable(&mut self, number: u64) {
        if self.has_inherited && self.streams.remove(&number) {
            self.unavailable.insert(number);
            self.deadline = Some(Instant::now() + UNAVAILABLE_MAX);
        }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        let earliest = self.sync_at.filter(|_| self.streams.is_empty())?;
        Some(earliest).max(self.deadline.filter(|_| !self.unavailable.is_empty()))
    }

    pub(super) fn take_frame(&mut self, now: Instant) -> Option<String> {
        self.due().filter(|at| *at <= now)?;
        *self = Self::default();
        Some(r#"{"type":"synced","id":0}"#.to_owned())
    }
}
