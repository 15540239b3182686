//! Reads the settings of a running node again, and rejects a file that is valid but has probably lost content.

use crate::{
    admin::cluster_settings::WrittenLimits,
    process::{
        empty_config,
        keys::{cluster_key, retirement, secret_files::local_key},
    },
};
use rollcall_config::{LoadError, Loaded, Origin, Settings};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::sync::Notify;

/// Why none of the settings are applied.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Rejection {
    #[error(transparent)]
    Invalid(#[from] LoadError),
    #[error(
        "the configuration file is empty: it has lost all its settings. Restore it before the next start. To return to the \
         defaults, keep one setting"
    )]
    Empty,
    #[error(
        "the settings name no key, which would bring back the generated key. Restore the keys before the next start, or name the \
         generated key in {0}"
    )]
    GeneratedKey(&'static str),
}

/// Where a node's settings come from, and what triggers a reload.
#[derive(Clone)]
pub struct SettingsSource {
    load: Arc<dyn Fn() -> Result<Loaded, LoadError> + Send + Sync>,
    file: Option<PathBuf>,
    /// Whether the node started with an empty file.
    started_empty: bool,
    written_limits: WrittenLimits,
    pub(super) requested: Arc<Notify>,
}

impl SettingsSource {
    /// Settings that never change. The files that they name are still read again.
    #[must_use]
    pub fn fixed(settings: Settings) -> Self {
        let loaded = Loaded { settings, effective: Vec::new(), is_file_empty: false, warnings: Vec::new() };
        Self::new(None, &loaded.clone(), move || Ok(loaded.clone()))
    }

    /// Settings that `load` can load again. `file` is the configuration file, if there is one.
    pub(crate) fn new(
        file: Option<PathBuf>,
        started: &Loaded,
        load: impl Fn() -> Result<Loaded, LoadError> + Send + Sync + 'static,
    ) -> Self {
        let is_written = |key| started.origin(key).is_some_and(|origin| *origin != Origin::Default);
        let written_limits =
            WrittenLimits { entries: is_written("limits.history_entries"), age: is_written("limits.history_age_s") };
        Self {
            load: Arc::new(load),
            file,
            started_empty: started.is_file_empty,
            written_limits,
            requested: Arc::default(),
        }
    }

    /// Which history limits the settings of the start have written out.
    pub(crate) fn written_limits(&self) -> WrittenLimits {
        self.written_limits
    }

    /// The configuration file, if there is one.
    pub(crate) fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// Reads everything again whenever `requested` is notified.
    pub(crate) fn triggered_by(self, requested: Arc<Notify>) -> Self {
        Self { requested, ..self }
    }

    /// Records for the next start whether this one had settings from a file, and which keys it has retired. The node must hold the lock of
    /// its data directory.
    pub(crate) fn record_start(&self, settings: &Settings) {
        empty_config::record(&settings.node.data_dir, self.file.is_some() && !self.started_empty);
        retirement::record(settings);
    }

    /// Reads the settings that should replace those `in_effect`, and records for the next start whether the file has any.
    pub(super) fn read(&self, in_effect: &Settings) -> Result<Settings, Rejection> {
        let Loaded { settings, is_file_empty, warnings, .. } = (self.load)()?;
        if is_file_empty && !(self.started_empty && settings == *in_effect) {
            return Err(Rejection::Empty);
        }
        let is_generated = |file: PathBuf, name: &str| is_same_file(&file, &in_effect.node.data_dir.join(name));
        let names_token_key = settings.auth.key_file.is_some() || !settings.auth.keys.is_empty();
        if !names_token_key && !local_key(in_effect).is_some_and(|file| is_generated(file, "auth.key")) {
            return Err(Rejection::GeneratedKey("auth.key_file"));
        }
        if settings.cluster.key_file.is_none() && !is_generated(cluster_key::file(in_effect), "cluster.key") {
            return Err(Rejection::GeneratedKey("cluster.key_file"));
        }
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        empty_config::record(&in_effect.node.data_dir, self.file.is_some() && !is_file_empty);
        Ok(settings)
    }
}

fn is_same_file(a: &Path, b: &Path) -> bool {
    a == b || matches!((fs::canonicalize(a), fs::canonicalize(b)), (Ok(a), Ok(b)) if a == b)
}
