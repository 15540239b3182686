//! Checks how often each write took effect. A write is recognized by its marker: a unique text or metadata.
//!
//! A node's own retries never apply a request twice. A client's retry is a new request, and may take effect again only if the write has no
//! key, or if the key may have expired.

use super::workload::Workload;
use crate::lock;
use rollcall_api::service::ServiceError;
use rollcall_presence::{CommandReply, Intent, Meta, Outcome, PublicPresence, UserId};
use serde_json::Value;
use std::collections::BTreeMap;

/// The start of a heartbeat's marker, and its field in the session's metadata.
pub(super) const HEARTBEAT: &str = "heartbeat";

/// What a client knows of the requests that it has sent for one write.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Attempts {
    /// The requests that were acknowledged, or whose outcome is unknown.
    possible: usize,
    is_acknowledged: bool,
    has_key: bool,
}

impl Attempts {
    /// What is wrong with a write that took effect `count` times.
    fn violation(self, count: usize, keys_may_expire: bool) -> Option<(&'static str, String)> {
        let possible = self.possible;
        if count > possible {
            Some(("once", format!("took effect {count} times, but only {possible} of its requests may have")))
        } else if count > 1 && self.has_key && !keys_may_expire {
            Some(("once", "took effect again although the home had to remember its key".into()))
        } else {
            (self.is_acknowledged && count == 0).then(|| ("acknowledged-is-kept", "was never committed".into()))
        }
    }
}

fn status_marker(text: Option<&str>, meta: &Meta) -> Option<String> {
    text.or((!meta.is_empty()).then(|| meta.as_json())).map(str::to_owned)
}

/// The marker of a write, if it has one.
pub(super) fn marker_of(intent: &Intent) -> Option<String> {
    let Intent::PutStatus(write) = intent else { return None };
    status_marker(write.text.as_deref(), &write.meta)
}

/// The markers of the heartbeats whose state a presence shows.
fn heartbeat_markers(presence: &PublicPresence) -> Vec<String> {
    let meta: Value = serde_json::from_str(presence.meta.as_json()).unwrap_or_default();
    let shown = presence.text.as_deref().into_iter().chain(meta[HEARTBEAT].as_str());
    shown.filter(|marker| marker.starts_with(HEARTBEAT)).map(str::to_owned).collect()
}

/// How often each marker took effect in the outcomes of one user.
fn effects<'a>(outcomes: impl Iterator<Item = &'a Outcome>) -> BTreeMap<String, usize> {
    let (mut effects, mut shown) = (BTreeMap::new(), Vec::new());
    for outcome in outcomes {
        let mut markers = Vec::new();
        if let Ok(CommandReply::Status { setting, .. }) = &outcome.reply {
            markers.extend(status_marker(setting.text.as_deref(), &setting.meta));
        }
        if let Some(presence) = &outcome.presence {
            let before = std::mem::replace(&mut shown, heartbeat_markers(presence));
            markers.extend(shown.iter().filter(|marker| !before.contains(marker)).cloned());
        }
        markers.into_iter().for_each(|marker| *effects.entry(marker).or_default() += 1);
    }
    effects
}

impl Workload {
    /// Sends one `request` for the write with this marker, and records its result. Returns the reply if it was acknowledged.
    pub(super) async fn record_attempt<T>(
        &self,
        user: &UserId,
        marker: Option<String>,
        has_key: bool,
        request: impl Future<Output = Option<Result<T, ServiceError>>>,
    ) -> Option<T> {
        let update = |change: &dyn Fn(&mut Attempts)| {
            if let Some(marker) = marker.clone() {
                let mut all = lock(&self.attempts);
                change(all.entry(user.clone()).or_default().entry(marker).or_default());
            }
        };
        update(&|attempts| (attempts.possible, attempts.has_key) = (attempts.possible + 1, has_key));
        match request.await? {
            Ok(reply) => {
                update(&|attempts| attempts.is_acknowledged = true);
                return Some(reply);
            }
            Err(ServiceError::Unavailable { why, .. }) if why.contains("outcome is unknown") => {
                self.count("unknown_outcomes");
            }
            Err(ServiceError::Internal) => {}
            Err(_) => update(&|attempts| attempts.possible -= 1),
        }
        None
    }
}

/// Compares all writes with the committed history.
pub(super) fn check(workload: &Workload) {
    let commits = workload.commits();
    for (user, writes) in &*lock(&workload.attempts) {
        let effects = effects(commits.outcomes(user).map(|(_, outcome)| outcome));
        let keys_may_expire = commits.outlasts_keys(user);
        for (marker, attempts) in writes {
            let count = effects.get(marker).copied().unwrap_or_default();
            if let Some((check, what)) = attempts.violation(count, keys_may_expire) {
                workload.world.record_violation(check, format!("{marker} of {user} {what}"));
            }
        }
    }
}

/// Tests the check itself.
pub(super) fn self_test() -> Result<(), String> {
    let fails = |possible, count, keys_may_expire| {
        Attempts { possible, is_acknowledged: true, has_key: true }.violation(count, keys_may_expire).is_some()
    };
    match [fails(1, 1, false), fails(2, 2, true), fails(1, 2, true), fails(2, 2, false), fails(1, 0, false)] {
        [false, false, true, true, true] => Ok(()),
        found => Err(format!("once: {found:?}")),
    }
}
