//! What a node does after a fatal error: it requests a full check at the next start, and exits.

use crate::{
    base::{limits::FATAL_MARKER_TIMEOUT_MS, tasks::OnFatal},
    lifecycle::options::{Environment, Options},
    storage::{data_dir, disk, reserve},
};
use std::{
    sync::{Arc, mpsc},
    time::Duration,
};

/// Logs the reason and terminates the process, because a half-working node must not continue.
#[must_use]
pub fn exit_process() -> OnFatal {
    Arc::new(|reason| {
        tracing::error!(reason, "fatal error, exiting");
        std::process::exit(1);
    })
}

/// The handler of fatal errors. It first marks the directory for a full check at the next start, because damage that the startup check
/// skipped can fail a read, a group or the scrub.
pub(super) fn fatal_handler(options: &Options, environment: &mut Environment) -> OnFatal {
    let on_fatal = environment.on_fatal.take().unwrap_or_else(exit_process);
    if environment.pace.is_some() {
        return on_fatal; // such a store is always checked in full
    }
    let path = options.data_dir.clone();
    Arc::new(move |reason| {
        let advised = reason
            .contains(disk::FULL)
            .then(|| format!("{reason}; {}, then restart this node", reserve::advice(&path.join("store"))));
        // On a thread of its own, because the disk may hang. Its end disconnects the channel.
        let (path, (running, ended)) = (path.clone(), mpsc::channel::<()>());
        let _ = std::thread::Builder::new().spawn(move || {
            data_dir::mark_check_required(&path);
            drop(running);
        });
        let _ = ended.recv_timeout(Duration::from_millis(FATAL_MARKER_TIMEOUT_MS));
        on_fatal(advised.as_deref().unwrap_or(reason));
    })
}
