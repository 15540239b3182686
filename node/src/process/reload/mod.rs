//! Reads keys, certificates and some settings again while the node serves: on request, and when a file has changed.
//!
//! Each group of settings keeps its last accepted values, and keeps following the files that those name. A file that may still be
//! written is left alone until it has stopped changing.

mod failures;
mod groups;
mod source;
mod stamps;

pub use source::SettingsSource;
pub(crate) use stamps::FileStamps;

use super::{
    keys::{
        certificates::{self, CertificatesInUse, Loaded},
        cluster_key::ClusterSecrets,
        key_file, retirement,
        secret_files::{local_key, no_privileged_key, read_local_key, warn_if_exposed},
    },
    logging,
};
use crate::{admin::cluster_settings::ClusterSettings, base::trust_store, webhooks::Webhooks};
use failures::Failures;
use groups::Group;
use rollcall_api::{
    AUDIT_TARGET, Api, Certificates, Keys,
    warnings::{WarningCode, Warnings},
};
use rollcall_cluster::{Cluster, PeersError, aligned_sleep};
use rollcall_config::Settings;
use source::Rejection;
use std::{error::Error, sync::Arc, time::Duration};

/// How often the files are checked. A withdrawn key must end its connections within 10 s, and a change takes two checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

type ReloadResult = Result<(), Box<dyn Error>>;

/// Everything that can be replaced while the node serves.
#[derive(Clone)]
pub(crate) struct Reloader {
    pub(crate) source: SettingsSource,
    pub(crate) api: Api,
    pub(crate) webhooks: Arc<Webhooks>,
    pub(crate) keys: Arc<Keys>,
    pub(crate) certificates: Option<Arc<Certificates>>,
    /// The validity of the certificates in use.
    pub(crate) in_use: CertificatesInUse,
    /// When a rejected certificate becomes valid, Unix seconds. The files are then read again although they have not changed.
    pub(crate) retry_at_s: Option<u64>,
    pub(crate) cluster: Arc<Cluster>,
    /// Compares keys with those of the other nodes.
    pub(crate) cluster_settings: Arc<ClusterSettings>,
    /// The cluster keys that are in use.
    pub(crate) cluster_keys: ClusterSecrets,
    /// The settings from the start, with the last accepted values of each group.
    pub(crate) in_effect: Settings,
    /// What is in effect once every group of the configuration is accepted.
    pub(crate) wanted: Settings,
    /// Why the configuration was rejected when it was last read.
    pub(crate) rejection: Option<Arc<Rejection>>,
    /// The files as they were last seen. The first ones are from when the node started: that can take long, and files may change meanwhile.
    pub(crate) seen: FileStamps,
    pub(crate) warnings: Warnings,
}

impl Reloader {
    /// Checks the files at intervals. Never returns.
    pub(crate) async fn run(mut self) {
        self.update_auth_warnings();
        let mut changing = false;
        loop {
            self.in_use.update_warnings(&self.warnings);
            self.keys.expire_warnings();
            let requested = tokio::select! {
                () = self.source.requested.notified() => true,
                () = aligned_sleep(POLL_INTERVAL) => false,
            };
            let now = FileStamps::of(&self.source, [&self.in_effect, &self.wanted]);
            let watch_config = self.in_effect.node.watch_config;
            let is_unchanged = !now.changed_since(&self.seen, watch_config);
            self.seen = now;
            let retries = self.retry_at_s.take_if(|at_s| *at_s <= certificates::now_s()).is_some();
            if requested || (changing || retries) && is_unchanged {
                let trigger = match (requested, changing) {
                    (true, _) => "signal",
                    (false, true) => "file_changed",
                    (false, false) => "certificate_valid",
                };
                self.reload(trigger, requested || watch_config).await;
                changing = false;
            } else if !is_unchanged {
                changing = true;
            }
        }
    }

    /// Replaces everything that can be used, and writes the audit line.
    async fn reload(&mut self, trigger: &str, read_config: bool) {
        let (mut working, before) = (self.clone(), self.in_effect.clone());
        // Reading may block, for example on a network disk.
        let read = tokio::task::spawn_blocking(move || {
            working.seen = FileStamps::of(&working.source, [&working.in_effect, &working.wanted]);
            let skipped = if read_config { working.read_config() } else { Vec::new() };
            (skipped, working.reload_groups(), working)
        });
        let (mut skipped, mut failures) = (Vec::new(), Failures::default());
        match read.await {
            Ok(reloaded) => (skipped, failures, *self) = reloaded,
            Err(panic) => failures.add("files", &panic),
        }
        failures.update_warnings(&self.warnings);
        // A new webhook gets the changes that follow the audit line.
        self.webhooks.apply().await;
        logging::audited_change(
            || logging::filter(&self.in_effect.log).into_iter().for_each(logging::replace_filter),
            || self.audit(trigger, &before, &failures.parts(), &skipped),
        );
    }

    /// Reads the wanted settings. Returns the names of those that need a restart.
    fn read_config(&mut self) -> Vec<&'static str> {
        match self.source.read(&self.in_effect) {
            Ok(settings) => {
                (self.wanted, self.rejection) = (groups::merge_all(&self.in_effect, &settings), None);
                self.seen.add([&self.in_effect, &self.wanted]);
                let skipped = groups::needing_restart(&self.in_effect, &settings);
                self.update_restart_warning(&skipped);
                skipped
            }
            Err(rejection) => {
                (self.wanted, self.rejection) = (self.in_effect.clone(), Some(Arc::new(rejection)));
                Vec::new()
            }
        }
    }

    fn reload_groups(&mut self) -> Failures {
        let mut failures = Failures::default();
        if let Some(rejection) = &self.rejection {
            failures.add_rejection(rejection);
        }
        warn_if_exposed(&self.wanted);
        self.retry_at_s = None;
        for group in Group::ALL {
            let candidate = group.merge(self.in_effect.clone(), &self.wanted);
            match self.apply(group, &candidate) {
                Ok(()) => self.in_effect = candidate,
                Err(error) => {
                    failures.add(group.name(), &error);
                    // A mistyped path must not keep the key or certificate in use from being replaced.
                    if candidate != self.in_effect
                        && let Err(error) = self.apply(group, &self.in_effect.clone())
                    {
                        failures.add(group.name(), &error);
                    }
                }
            }
        }
        for error in self.webhooks.reload_credentials() {
            failures.add("webhook secrets", &error);
        }
        retirement::record(&self.in_effect);
        self.cluster_settings.set_reloaded(self.in_effect.clone());
        self.update_auth_warnings();
        failures
    }

    /// Puts one group of `settings` to use, or changes nothing.
    fn apply(&mut self, group: Group, settings: &Settings) -> ReloadResult {
        match group {
            Group::Keys => self.reload_keys(settings)?,
            Group::Certificate => {
                if let Some((http, loaded)) = self.certificates.clone().zip(certificates::load_http(settings)?) {
                    self.replace_if_valid(group, loaded, |fresh| {
                        http.replace(fresh);
                        Ok(())
                    })?;
                }
            }
            Group::PeerCertificate => {
                if let Some(loaded) = certificates::load_peer(settings)? {
                    let cluster = self.cluster.clone();
                    self.replace_if_valid(group, loaded, |pem| cluster.replace_certificates(&pem))?;
                }
            }
            Group::ClusterKey => self.reload_cluster_keys(settings)?,
            Group::Runtime => {
                self.webhooks.configure(&settings.webhooks)?;
                self.api.reload(settings);
            }
            // It is installed with the audit line.
            Group::LogFilter => drop(logging::filter(&settings.log)?),
            // These are read from the settings in effect.
            Group::Retention | Group::WatchConfig => {}
        }
        Ok(())
    }

    /// Writes the audit line of a reload.
    fn audit(&self, trigger: &str, before: &Settings, failed: &[&str], skipped: &[&str]) {
        let mut kids: Vec<String> = self.keys.loaded().1.into_iter().map(|key| key.kid).collect();
        kids.sort_unstable();
        let list = |names: &[&str]| (!names.is_empty()).then(|| names.join(","));
        tracing::info!(
            target: AUDIT_TARGET,
            action = "reload",
            trigger,
            result = if failed.is_empty() { "ok" } else { "failed" },
            failed = list(failed),
            changed = list(&groups::differences(before, &self.in_effect)),
            skipped = list(skipped),
            kids = kids.join(","),
            log_filter = self.in_effect.log.filter.as_str(),
            "administrative action"
        );
    }

    /// Passes certificates to `replace` if they are valid now.
    fn replace_if_valid<T>(
        &mut self,
        group: Group,
        Loaded { tls, validity }: Loaded<T>,
        replace: impl FnOnce(T) -> Result<(), PeersError>,
    ) -> ReloadResult {
        if let Err(invalid) = validity.iter().try_for_each(|validity| validity.check(certificates::now_s())) {
            self.retry_at_s = self.retry_at_s.into_iter().chain(invalid.valid_from_s).min();
            return Err(invalid.into());
        }
        replace(tls)?;
        self.in_use.record(validity);
        tracing::info!("reloaded the {}", group.name());
        Ok(())
    }

    /// Logs the changed settings that need a restart, and keeps a warning raised for each until it has its old value again.
    fn update_restart_warning(&self, changed: &[&str]) {
        if !changed.is_empty() {
            // A warning is logged only when it is raised, but every reload should say what it skipped.
            tracing::warn!(settings = %changed.join(","), "the reload skipped changed settings that need a restart");
        }
        self.warnings.retain(WarningCode::RestartRequired, |setting| changed.contains(&setting));
        for setting in changed {
            let detail = format!(
                "{setting} was changed, but the old value is still in use: restart the node, or revert the change"
            );
            self.warnings.raise(WarningCode::RestartRequired, setting, detail);
        }
    }

    fn update_auth_warnings(&self) {
        match no_privileged_key(&self.in_effect.auth) {
            Some(detail) => self.warnings.raise(WarningCode::NoPrivilegedKey, "auth.keys", detail),
            None => self.warnings.clear(WarningCode::NoPrivilegedKey, "auth.keys"),
        }
    }

    fn reload_cluster_keys(&mut self, settings: &Settings) -> ReloadResult {
        let now = ClusterSecrets::read(settings)?;
        if now == self.cluster_keys {
            return Ok(());
        }
        if !now.overlaps(&self.cluster_keys) {
            return Err(
                "nodes that have the old key could not connect; set cluster.old_key_file to the old key until all \
             nodes have the new one"
                    .into(),
            );
        }
        self.cluster.replace_keys(&now.all());
        self.cluster_settings.set_cluster_keys(now.all());
        self.cluster_keys = now;
        tracing::info!("reloaded the cluster key");
        Ok(())
    }

    fn reload_keys(&self, settings: &Settings) -> ReloadResult {
        // A file that is already in use must not block the withdrawal of a key. Its next fetch reports it.
        let new_providers = settings
            .auth
            .providers
            .iter()
            .filter(|new| self.in_effect.auth.providers.iter().all(|old| old.ca_file != new.ca_file));
        for file in new_providers.filter_map(|provider| provider.ca_file.as_ref()) {
            trust_store::read(file)?;
        }
        let file = local_key(settings);
        let local = read_local_key(settings, key_file::read)?;
        self.keys.reload(&settings.auth, local.as_deref()).map_err(|error| error.with_local_path(file.as_deref()))?;
        tracing::info!(kids = ?self.keys, "reloaded the token keys");
        Ok(())
    }
}
