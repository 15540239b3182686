//! The signals that stop the process: SIGINT (Ctrl-C), SIGTERM and SIGHUP.

use tokio::signal::unix::{SignalKind, signal};

/// Returns on SIGINT or SIGTERM. Never returns if the signal handlers cannot be installed.
pub(crate) async fn signaled() {
    let (Ok(mut interrupt), Ok(mut terminate)) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
    else {
        return std::future::pending().await;
    };
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}

/// Returns on SIGHUP, which means that the terminal was closed.
pub(crate) async fn hung_up() {
    let Ok(mut hangup) = signal(SignalKind::hangup()) else { return std::future::pending().await };
    hangup.recv().await;
}
