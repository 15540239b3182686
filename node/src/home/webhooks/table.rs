//! What a node keeps in memory about the webhooks of a partition. It outlives leader terms: registrations and claims expire by themselves.

use parking_lot::Mutex;
use rollcall_presence::NodeName;
use std::collections::BTreeMap;
use tokio::sync::watch;

/// How long a registration lasts, ms. Nodes repeat theirs every 5 s, so a webhook that expires is configured on no running node.
const REGISTRATION_TTL_MS: u64 = 15_000;
/// How long a node's claim on a reset lasts unless it is renewed, ms. It outlasts a request to the receiver.
const CLAIM_TTL_MS: u64 = 30_000;

#[derive(Debug, Default)]
struct ByName {
    /// When a node last registered each webhook, ms of the monotonic clock.
    registered: BTreeMap<String, u64>,
    /// The node that sends each webhook's reset, and when it last renewed its claim.
    claims: BTreeMap<String, (NodeName, u64)>,
}

/// The registrations and claims of a partition's webhooks.
#[derive(Debug, Default)]
pub(crate) struct WebhookTable {
    by_name: Mutex<ByName>,
    resets: watch::Sender<()>,
    /// Signals when the occupants of rooms, or the webhooks that name rooms, have changed.
    pub(crate) occupancy: watch::Sender<()>,
}

impl WebhookTable {
    /// Wakes the senders, because a webhook was paused or resumed.
    pub(crate) fn notify(&self) {
        self.resets.send_replace(());
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        self.resets.subscribe()
    }

    pub(crate) fn register(&self, webhook: &str, now: u64) {
        self.by_name.lock().registered.insert(webhook.into(), now);
    }

    pub(super) fn registered(&self, now: u64) -> Vec<String> {
        let registered = &mut self.by_name.lock().registered;
        registered.retain(|_, at| now < *at + REGISTRATION_TTL_MS);
        registered.keys().cloned().collect()
    }

    /// Lets `node` send the `pending` reset unless another node does. Returns the number of that reset, or 0.
    pub(crate) fn claim(&self, webhook: String, pending: Option<u64>, node: NodeName, now: u64) -> u64 {
        let claims = &mut self.by_name.lock().claims;
        let Some(reset) = pending else {
            claims.remove(&webhook);
            return 0;
        };
        if claims.get(&webhook).is_some_and(|(holder, at)| *holder != node && now < at + CLAIM_TTL_MS) {
            return 0;
        }
        claims.insert(webhook, (node, now));
        reset
    }
}
