//! Keeps the key sets of identity providers current, with one task per provider, so that a slow one delays no other.
//!
//! [`RemoteKeySet`] decides when a fetch is due. A new set is stored before it is used, so a token that was accepted once is also accepted
//! after a restart while the provider is down.

mod fetch;
mod files;

use fetch::{Fetched, Fetcher};
use rollcall_api::{
    Keys,
    keys::{RemoteKeySet, SUPPORTED_ALGORITHMS},
    warnings::{WarningCode, Warnings},
};
use rollcall_cluster::spawn_supervised;
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    task::{JoinHandle, spawn_blocking},
    time::timeout,
};

/// How long a new set waits for the disk. Requests with its keys are waiting too.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// What the tasks share.
#[derive(Clone)]
struct Refresher {
    keys: Arc<Keys>,
    directory: PathBuf,
    warnings: Warnings,
}

/// The task of one provider. It ends when this value is dropped.
struct ProviderTask {
    set: Arc<RemoteKeySet>,
    task: JoinHandle<()>,
}

impl Drop for ProviderTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Restores the stored key sets, and starts to refresh them. Aborting the returned task ends all others.
pub(crate) fn start(keys: &Arc<Keys>, data_dir: &Path, warnings: &Warnings) -> JoinHandle<()> {
    let directory = data_dir.join(files::DIRECTORY);
    for set in keys.remote_key_sets() {
        if let Some(stored) = files::read(&files::path(&directory, &set)) {
            keys.replace_key_set(&set, stored);
        }
    }
    let refresher = Refresher { keys: keys.clone(), directory, warnings: warnings.clone() };
    spawn_supervised("following the configured identity providers", move || refresher.clone().follow_settings())
}

impl Refresher {
    /// Starts and ends tasks as reloads add and remove providers.
    async fn follow_settings(self) {
        let mut tasks: Vec<ProviderTask> = Vec::new();
        loop {
            let sets = self.keys.remote_key_sets();
            tasks.retain(|task| sets.iter().any(|set| Arc::ptr_eq(set, &task.set)));
            self.warnings.retain(WarningCode::KeySetUnavailable, |issuer| sets.iter().any(|set| set.issuer == issuer));
            for set in &sets {
                if !tasks.iter().any(|task| Arc::ptr_eq(set, &task.set)) {
                    let (refresher, of) = (self.clone(), set.clone());
                    let task = spawn_supervised("refreshing a key set", move || refresher.clone().refresh(of.clone()));
                    tasks.push(ProviderTask { set: set.clone(), task });
                }
            }
            let directory = self.directory.clone();
            spawn_blocking(move || files::remove_others(&directory, &sets));
            self.keys.reloaded().await;
        }
    }

    async fn refresh(self, set: Arc<RemoteKeySet>) {
        let (mut fetcher, issuer) = (Fetcher::default(), &set.issuer);
        loop {
            set.fetch_due().await;
            // A reload may have changed the file's name.
            let provider = self.keys.loaded().0.providers.into_iter().find(|provider| provider.issuer == *issuer);
            let ca_file = provider.and_then(|provider| provider.ca_file);
            match fetcher.fetch(&set, ca_file.as_deref()).await {
                Ok(Fetched { keys, .. }) if !set.accepts(&keys) => {
                    self.warn_empty(issuer, "the last good set stays in use until another fetch confirms that");
                    set.fetch_failed();
                }
                Ok(Fetched { keys, document, cache_control }) => {
                    self.store(&set, document).await;
                    if keys.is_empty() {
                        self.warn_empty(issuer, "its tokens get 401");
                    } else {
                        self.warnings.clear(WarningCode::KeySetUnavailable, issuer);
                    }
                    self.keys.replace_key_set(&set, keys);
                    set.fetch_succeeded(&cache_control);
                }
                Err(error) => {
                    let effect = if set.has_keys() { "the last good set stays in use" } else { "its tokens get 503" };
                    self.warn(issuer, &format!("cannot be fetched, so {effect}: {error}"));
                    set.fetch_failed();
                }
            }
        }
    }

    fn warn_empty(&self, issuer: &str, effect: &str) {
        self.warn(issuer, &format!("has no usable key; {effect}. Make the provider sign with {SUPPORTED_ALGORITHMS}"));
    }

    fn warn(&self, issuer: &str, problem: &str) {
        self.warnings.raise(WarningCode::KeySetUnavailable, issuer, format!("the key set of {issuer} {problem}"));
    }

    async fn store(&self, set: &RemoteKeySet, document: Vec<u8>) {
        let path = files::path(&self.directory, set);
        let written = match timeout(STORE_TIMEOUT, spawn_blocking(move || files::write(&path, &document))).await {
            Ok(joined) => joined.unwrap_or_else(|panic| Err(io::Error::other(panic))),
            Err(elapsed) => Err(elapsed.into()),
        };
        if let Err(error) = written {
            tracing::warn!(issuer = %set.issuer, %error, "cannot store a key set; the next fetch tries again");
        }
    }
}
