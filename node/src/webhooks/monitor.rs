//! Reports on webhooks: the lag gauge, its stored copy that outlives a restart or failover, and the warnings.
//!
//! It covers the partitions that this node leads, and also the webhooks that only other nodes have.

use super::{TICK, receiver::Receiver, stores_state};
use crate::{home::partition::HomePartition, node::Node};
use futures::future::join_all;
use rollcall_api::{stats::WebhookStats, warnings::WarningCode};
use rollcall_cluster::{Role, aligned_sleep};
use rollcall_presence::{
    UnixMs,
    webhook::{REJECTED_USERS_MAX, WebhookUpdate},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A shorter lag is not stored, ms: every ordinary request has one.
const STORED_LAG_MIN_MS: u64 = 1_000;

/// Since when a receiver has lacked a change of one partition.
struct Lag<'a> {
    home: &'a HomePartition,
    webhook: String,
    since: Option<UnixMs>,
    stored: Option<UnixMs>,
}

/// The lag of every webhook in every partition that this node leads.
fn lags<'a>(node: &'a Node, receivers: &[Arc<Receiver>]) -> Vec<Lag<'a>> {
    let mut lags = Vec::new();
    for home in node.homes.partitions().iter().filter(|home| matches!(home.role(), Role::Leader { .. })) {
        let configured = receivers.iter().map(|receiver| receiver.settings.name.clone());
        for webhook in configured.chain(home.registered_webhooks()).collect::<BTreeSet<_>>() {
            let Ok(state) = home.webhook_state(&webhook) else { continue };
            let stored = state.behind_since;
            let since = match receivers.iter().find(|receiver| receiver.settings.name == webhook) {
                Some(receiver) => {
                    receiver.status.lock().backlogs.get(&home.id()).map_or(stored, |own| own.behind_since)
                }
                None => {
                    // Nothing is sent from here, so every write since the stored progress counts.
                    let progress = home.webhook_progress(&webhook).ok().flatten();
                    let has_changed = progress.zip(home.revision().ok()).is_some_and(|(sent, latest)| sent < latest);
                    stored.or((has_changed || state.listings.pending().is_some()).then(|| node.clock.unix_ms()))
                }
            };
            lags.push(Lag { home, webhook, since, stored });
        }
    }
    lags
}

/// The metrics of each webhook, by its name.
pub(super) fn metrics(node: &Node, receivers: &[Arc<Receiver>]) -> BTreeMap<String, WebhookStats> {
    let mut metrics = BTreeMap::new();
    for receiver in receivers {
        let status = receiver.status.lock();
        let counts = WebhookStats { sent: status.accepted, failed: status.failed, behind_s: None };
        metrics.insert(receiver.settings.name.clone(), counts);
    }
    for Lag { webhook, since, .. } in lags(node, receivers) {
        let behind_s = &mut metrics.entry(webhook).or_default().behind_s;
        *behind_s = (*behind_s).max(since.map(|since| node.clock.unix_ms().saturating_sub(since) / 1_000));
    }
    metrics
}

/// Keeps the stored lags and the warnings up to date.
pub(super) async fn run(node: Arc<Node>, receivers: Vec<Arc<Receiver>>) {
    loop {
        aligned_sleep(TICK).await;
        for receiver in &receivers {
            update_warnings(&node, receiver);
        }
        if !stores_state(&node) {
            continue;
        }
        let (now, lags) = (node.clock.unix_ms(), lags(&node, &receivers));
        let mut updates = Vec::new();
        for lag in &lags {
            let is_sent_here = receivers.iter().any(|receiver| receiver.settings.name == lag.webhook);
            let since = lag.since.filter(|since| !is_sent_here || since + STORED_LAG_MIN_MS <= now);
            if since != lag.stored {
                updates.push(lag.home.update_webhook(&lag.webhook, WebhookUpdate::SetBehind(since)));
            }
        }
        // The next tick repeats what fails.
        join_all(updates).await;
    }
}

fn update_warnings(node: &Node, receiver: &Receiver) {
    let name = &receiver.settings.name;
    let (is_gone, most_rejected) = {
        let status = receiver.status.lock();
        // With nothing left to send, this node would never learn that the receiver is back.
        let is_waiting = status.held_until > node.clock.monotonic_ms()
            || status.backlogs.values().any(|backlog| backlog.behind_since.is_some());
        (status.is_gone && is_waiting, status.backlogs.values().map(|backlog| backlog.rejected_users).max())
    };
    if is_gone {
        let detail = format!(
            "webhook {name}: the receiver responded with 410 Gone and is retried hourly; correct the url or remove the webhook"
        );
        node.warnings.raise(WarningCode::WebhookGone, name, detail);
    } else {
        node.warnings.clear(WarningCode::WebhookGone, name);
    }
    let problem = match most_rejected.unwrap_or_default() {
        0 => return node.warnings.clear(WarningCode::WebhookRejectsUsers, name),
        REJECTED_USERS_MAX.. => {
            format!("{REJECTED_USERS_MAX} users of one partition (one more stops deliveries for that partition)")
        }
        _ => "the presences of some users".to_owned(),
    };
    let detail = format!("webhook {name}: the receiver rejects {problem}: find them in the log, and fix the receiver");
    node.warnings.raise(WarningCode::WebhookRejectsUsers, name, detail);
}
