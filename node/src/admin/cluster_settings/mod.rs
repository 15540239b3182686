//! Compares this node's settings and keys with those of the other members, raises warnings, and applies the strictest visibility and
//! the longest history.
//!
//! Nodes gossip their reports. A node contacts a peer only while it does not know that both hold the same reports.

mod differences;
mod file;
mod local;
mod table;

pub(crate) use local::LocalSettings;
pub use table::WrittenLimits;

use crate::{
    edge::{node::Node, sync::HomeSync},
    home::effective_settings::EffectiveSettings,
    wire::{
        peer::PeerRequest,
        settings::{ReportVersions, SettingsExchange},
    },
};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use rollcall_api::warnings::WarningCode;
use rollcall_cluster::{aligned_sleep, spawn_supervised};
use rollcall_config::{Limits, Settings};
use rollcall_presence::{NodeInstance, NodeName, Policy, command::HISTORY_AGE_NEVER, limits::RESTORED_HISTORY_MAX};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use table::ReportTable;
use tokio::{
    sync::{Notify, watch},
    task::{JoinHandle, spawn_blocking},
    time::{Instant, sleep},
};

/// The pause before a failed exchange is repeated. A starting node waits for its first exchanges, so it is short.
const RETRY: Duration = Duration::from_millis(100);
/// How often this node checks its own keys and secret files for changes: as often as it checks for files to reload.
const REFRESH: Duration = Duration::from_secs(1);
/// How long a peer may take to respond. It syncs a small file first.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a starting node waits for current reports before it takes the visibility from the stored ones: a few elections.
const STORED_REPORTS_AFTER: Duration = Duration::from_secs(5);

/// The limits for log entries until the other members' reports are known. They delete no history.
pub(crate) fn initial_policy(limits: &Limits) -> Policy {
    Policy {
        contacts_max: limits.contacts,
        blocks_max: limits.blocks,
        sessions_max: limits.sessions,
        history_max: u32::try_from(RESTORED_HISTORY_MAX).unwrap_or(u32::MAX),
        history_age_ms: HISTORY_AGE_NEVER,
    }
}

/// What the comparison reads and changes.
pub(crate) struct ClusterSettingsParts {
    pub(crate) local: LocalSettings,
    pub(crate) written_limits: WrittenLimits,
    pub(crate) node: Arc<Node>,
    pub(crate) home_sync: Arc<HomeSync>,
    /// The limits that this node proposes with each log entry.
    pub(crate) policy: watch::Sender<Policy>,
}

/// The settings of all members, as this node knows them.
pub(crate) struct ClusterSettings {
    parts: ClusterSettingsParts,
    started: Instant,
    table: Mutex<ReportTable>,
    /// The reports that the current warnings are based on.
    compared: Mutex<ReportVersions>,
    /// The reports that were last written to the file. The lock is held while writing.
    stored: tokio::sync::Mutex<ReportVersions>,
    /// Wakes the exchange: there may be a report to pass on.
    changed: Notify,
    exchanged: watch::Sender<bool>,
}

impl PeerRequest for SettingsExchange {
    type Reply = Self;
    type Server = ClusterSettings;

    async fn serve(self, settings: &ClusterSettings, _: &NodeInstance) -> Option<Self> {
        Some(settings.respond(self).await)
    }
}

impl ClusterSettings {
    /// Reads the stored reports.
    pub(crate) fn new(parts: ClusterSettingsParts) -> Arc<Self> {
        let (own, stored) = (parts.local.report(), file::read(&parts.local.settings.node.data_dir));
        let table = ReportTable::new(own, stored, parts.written_limits);
        Arc::new(Self {
            parts,
            started: Instant::now(),
            stored: tokio::sync::Mutex::default(),
            table: Mutex::new(table),
            compared: Mutex::default(),
            changed: Notify::new(),
            exchanged: watch::Sender::new(false),
        })
    }

    /// Starts the task that keeps the reports current. It runs until it is aborted.
    pub(crate) fn spawn(self: &Arc<Self>) -> JoinHandle<()> {
        let this = self.clone();
        spawn_supervised("comparing settings", move || {
            let this = this.clone();
            async move {
                this.store().await;
                tokio::join!(this.exchange_reports(), this.refresh_own_report());
            }
        })
    }

    /// Replaces the cluster keys that fingerprints are keyed with.
    pub(crate) fn set_cluster_keys(&self, keys: Vec<Vec<u8>>) {
        *self.parts.local.cluster_keys.lock() = keys;
    }

    /// Reports `settings` from now on: those in effect after a reload.
    pub(crate) fn set_reloaded(&self, settings: Settings) {
        *self.parts.local.in_effect.lock() = settings;
    }

    /// The value of `retention.inactive_s` that is in effect on this node.
    pub(crate) fn guest_retention_s(&self) -> Option<u64> {
        self.parts.local.in_effect.lock().retention.inactive_s
    }

    /// Whether all members are known to have this node's values of the settings `keys`.
    pub(crate) fn all_agree_on(&self, keys: &[&str]) -> bool {
        self.table.lock().all_agree_on(&self.parts.node.homes.peers().placement(), keys)
    }

    /// Waits until this node has current reports, and every member that it reaches has its report.
    pub(crate) async fn exchanged(&self) {
        let _ = self.exchanged.subscribe().wait_for(|exchanged| *exchanged).await;
    }

    /// Responds to a peer's request, once its reports are applied and stored.
    async fn respond(&self, request: SettingsExchange) -> SettingsExchange {
        let SettingsExchange { versions, reports } = request;
        if self.update(|table| table.merge(reports)) {
            self.changed.notify_one();
        }
        self.store().await;
        self.table.lock().message_for(&versions)
    }

    async fn refresh_own_report(self: &Arc<Self>) {
        loop {
            aligned_sleep(REFRESH).await;
            let this = self.clone();
            if let Ok(own) = spawn_blocking(move || this.parts.local.report()).await {
                self.update(|table| table.set_own(own));
            }
            self.changed.notify_one();
            self.store().await;
        }
    }

    async fn exchange_reports(&self) {
        let mut placement = self.parts.node.homes.peers().links().placement();
        let (mut in_flight, mut busy) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            let members = placement.borrow_and_update().clone();
            self.update(|_| {});
            {
                let table = self.table.lock();
                for (name, member) in table.peers(&members) {
                    if let Some(request) = table.request_for(member.raft_id).filter(|_| busy.insert(member.raft_id)) {
                        in_flight.push(self.exchange_with(name.clone(), member.raft_id, request));
                    }
                }
            }
            let is_starting = !*self.exchanged.borrow();
            tokio::select! {
                Some(peer) = in_flight.next() => { busy.remove(&peer); }
                Ok(()) = placement.changed() => {}
                () = self.changed.notified() => {}
                () = sleep(RETRY), if is_starting => {}
            }
        }
    }

    /// One exchange with a peer, and the pause before the next one. Returns the peer's Raft id.
    async fn exchange_with(&self, name: NodeName, raft_id: u64, request: SettingsExchange) -> u64 {
        let peers = self.parts.node.homes.peers();
        if let Ok(response) = peers.request(&name, &request, RESPONSE_TIMEOUT).await {
            self.update(|table| table.apply_response(raft_id, response));
            self.store().await;
        }
        sleep(RETRY).await;
        raft_id
    }

    /// Changes the table and applies the result. Returns whether the table holds other reports than before.
    fn update(&self, change: impl FnOnce(&mut ReportTable)) -> bool {
        let ClusterSettingsParts { node, home_sync, policy, .. } = &self.parts;
        // The lock is held to the end, so that results are applied in the order in which they were computed.
        let mut table = self.table.lock();
        let (peers, before) = (node.homes.peers(), table.versions());
        let placement = peers.placement();
        change(&mut table);
        table.apply_placement(&placement);
        if let Some((entries, age_s)) = table.history() {
            policy.send_modify(|policy| {
                (policy.history_max, policy.history_age_ms) = (entries, age_s.saturating_mul(1_000))
            });
        }
        let use_stored = self.started.elapsed() >= STORED_REPORTS_AFTER;
        let Policy { history_age_ms, history_max, .. } = *policy.borrow();
        let effective =
            EffectiveSettings { visibility: table.visibility(&placement, use_stored), history_age_ms, history_max };
        node.homes.partitions().iter().for_each(|home| home.set_effective(effective));
        if let Some(visibility) = effective.visibility {
            home_sync.set_visibility(visibility);
        }
        if table.is_caught_up() || use_stored {
            self.warn(&table);
        }
        let mut reached = table.peers(&placement).filter(|(name, _)| peers.links().reaches(name));
        if table.is_caught_up() && reached.all(|(_, member)| table.is_acknowledged_by(member.raft_id)) {
            self.exchanged.send_replace(true);
        }
        table.versions() != before
    }

    fn warn(&self, table: &ReportTable) {
        let versions = table.versions();
        if std::mem::replace(&mut *self.compared.lock(), versions.clone()) == versions {
            return;
        }
        let (warnings, found) = (&self.parts.node.warnings, differences::find(table.reports().collect()));
        for code in [WarningCode::SettingsDiffer, WarningCode::KeysDiffer] {
            warnings.retain(code, |subject| found.iter().any(|difference| difference.subject == subject));
        }
        for difference in found {
            let code = if difference.is_key { WarningCode::KeysDiffer } else { WarningCode::SettingsDiffer };
            warnings.raise_about(code, &difference.subject, difference.detail, difference.nodes);
        }
    }

    /// Writes the reports to the file, if they have changed.
    async fn store(&self) {
        let mut stored = self.stored.lock().await;
        let (versions, reports) = {
            let table = self.table.lock();
            (table.versions(), table.reports().cloned().collect::<Vec<_>>())
        };
        if *stored == versions {
            return;
        }
        let data_dir = self.parts.local.settings.node.data_dir.clone();
        let written = spawn_blocking(move || file::write(&data_dir, &reports)).await;
        match written.unwrap_or_else(|panic| Err(std::io::Error::other(panic))) {
            Ok(()) => *stored = versions,
            Err(error) => {
                tracing::warn!(%error, "cannot store the settings of the nodes; check the data directory")
            }
        }
    }
}
