//! Counts the lost connections, resumes and retried steps of a replay, and how long they took.
//!
//! These are not violations. Only the checker decides what is one.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// The counters of one replay.
#[derive(Debug, Default)]
pub(crate) struct Disruptions {
    disconnected: AtomicU64,
    reconnects: AtomicU64,
    resumed: AtomicU64,
    not_resumed: AtomicU64,
    opens_retried: AtomicU64,
    closes_retried: AtomicU64,
    longest_reconnect_ms: AtomicU64,
    longest_retry_ms: AtomicU64,
}

/// The counts at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Connections that ended unexpectedly and were replaced.
    pub(crate) reconnects: u64,
    /// Sessions that were resumed.
    pub(crate) resumed: u64,
    /// Sessions that had ended before they could be resumed.
    pub(crate) not_resumed: u64,
    pub(crate) opens_retried: u64,
    pub(crate) closes_retried: u64,
    /// The longest time without a connection.
    pub(crate) longest_reconnect_ms: u64,
    /// The longest time until a retried step was acknowledged.
    pub(crate) longest_retry_ms: u64,
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl Disruptions {
    /// Counts a connection that ended unexpectedly.
    pub(crate) fn lost(&self) {
        self.disconnected.fetch_add(1, Relaxed);
    }

    /// The user is connected again after `time`, or has given up.
    pub(crate) fn reconnect_finished(&self, time: Duration, connected: bool) {
        self.disconnected.fetch_sub(1, Relaxed);
        self.reconnects.fetch_add(u64::from(connected), Relaxed);
        self.longest_reconnect_ms.fetch_max(ms(time), Relaxed);
    }

    /// How many users have lost their connection and wait for a new one.
    pub(crate) fn disconnected(&self) -> u64 {
        self.disconnected.load(Relaxed)
    }

    /// Counts an attempt to resume a session.
    pub(crate) fn resume_attempted(&self, resumed: bool) {
        let counter = if resumed { &self.resumed } else { &self.not_resumed };
        counter.fetch_add(1, Relaxed);
    }

    /// Counts an open that was retried and took `time`.
    pub(crate) fn open_retried(&self, time: Duration) {
        self.opens_retried.fetch_add(1, Relaxed);
        self.longest_retry_ms.fetch_max(ms(time), Relaxed);
    }

    /// Counts a close that was retried and took `time`.
    pub(crate) fn close_retried(&self, time: Duration) {
        self.closes_retried.fetch_add(1, Relaxed);
        self.longest_retry_ms.fetch_max(ms(time), Relaxed);
    }

    pub(crate) fn counts(&self) -> Counts {
        Counts {
            reconnects: self.reconnects.load(Relaxed),
            resumed: self.resumed.load(Relaxed),
            not_resumed: self.not_resumed.load(Relaxed),
            opens_retried: self.opens_retried.load(Relaxed),
            closes_retried: self.closes_retried.load(Relaxed),
            longest_reconnect_ms: self.longest_reconnect_ms.load(Relaxed),
            longest_retry_ms: self.longest_retry_ms.load(Relaxed),
        }
    }
}
