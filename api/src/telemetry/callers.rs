//! Counts the requests of each caller on this node.
//!
//! A request counts as soon as its caller is known, so one that is still waiting or was abandoned counts too.

use crate::{auth::token::Identity, base::sketch::Sketch};
use rollcall_presence::UserId;
use std::time::Instant;

/// A subject and its scope.
pub type CallerKey = (UserId, &'static str);

/// The highest scope of a token.
pub(crate) fn scope_of(identity: &Identity) -> &'static str {
    match identity {
        Identity { admin: true, .. } => "admin",
        Identity { service: true, .. } => "service",
        Identity { monitor: true, .. } => "monitor",
        _ => "user",
    }
}

/// The heaviest callers of one node.
#[derive(Debug)]
pub struct Callers {
    sketch: Sketch<CallerKey, 3>,
    started: Instant,
}

impl Default for Callers {
    fn default() -> Self {
        Self { sketch: Sketch::default(), started: Instant::now() }
    }
}

impl Callers {
    /// The callers with the most work, each with its work, requests and rejections.
    pub fn top(&self, limit: usize) -> Vec<(CallerKey, [u64; 3])> {
        self.sketch.top(limit, self.now_ms())
    }

    /// Counts a call, a connect or a frame, with the work of one ID.
    pub(crate) fn count_request(&self, identity: &Identity) {
        self.add(identity, [1, 1, 0]);
    }

    /// The same for the user of a gateway's stream.
    pub(crate) fn count_stream_request(&self, user: &UserId) {
        self.sketch.add(&(user.clone(), "user"), [1, 1, 0], self.now_ms());
    }

    /// Counts the IDs that a request touches. The first was counted with the request.
    pub(crate) fn count_ids(&self, identity: &Identity, ids: usize) {
        if ids > 1 {
            self.add(identity, [ids as u64 - 1, 0, 0]);
        }
    }

    /// Counts the error that a request gets.
    pub(crate) fn count_rejection(&self, identity: &Identity) {
        self.add(identity, [0, 0, 1]);
    }

    fn add(&self, identity: &Identity, counts: [u64; 3]) {
        self.sketch.add(&(identity.user.clone(), scope_of(identity)), counts, self.now_ms());
    }

    fn now_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }
}
