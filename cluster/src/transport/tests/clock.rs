//! Virtual time for tests with real sockets.
//!
//! tokio's paused clock jumps to the next timer even while bytes are in the kernel. Here it advances by one [`STEP`] only after a real one
//! has passed. A stall of any length counts as one step, so a slow machine does not make a handshake or a request time out.

use std::{
    cell::RefCell,
    sync::{Arc, Weak},
    thread,
    time::Duration,
};
use tokio::{task::spawn_blocking, time::sleep};

const STEP: Duration = Duration::from_millis(5);

/// Paces the clock of the current test until its runtime ends. It has no effect on the real clock, or when it is called again.
pub(super) fn pace() {
    thread_local! {
        static RUNNING: RefCell<Weak<()>> = const { RefCell::new(Weak::new()) };
    }
    if RUNNING.with_borrow(Weak::strong_count) > 0 {
        return;
    }
    let running = Arc::new(());
    RUNNING.set(Arc::downgrade(&running));
    tokio::spawn(async move {
        let _running = running;
        // The paused clock stands still while a blocking task runs.
        while spawn_blocking(|| thread::sleep(STEP)).await.is_ok() {
            sleep(STEP).await;
        }
    });
}
