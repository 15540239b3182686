//! Waits for conditions, with deadlines.

use std::{
    thread,
    time::{Duration, Instant},
};

/// How long a test waits for what must happen. This is generous, since machines can be slow and only failures take this long.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// The pause between two checks of a condition.
const PAUSE: Duration = Duration::from_millis(15);

/// Repeats `attempt` until it returns something. After [`DEADLINE`] the test fails with the message `what`.
///
/// # Panics
/// If the deadline passes.
pub async fn eventually<T>(what: &str, attempt: impl AsyncFnMut() -> Option<T>) -> T {
    eventually_within(DEADLINE, what, attempt).await
}

/// Like [`eventually`], with another deadline.
///
/// # Panics
/// If the deadline passes.
pub async fn eventually_within<T>(deadline: Duration, what: &str, attempt: impl AsyncFnMut() -> Option<T>) -> T {
    looked_for(deadline, attempt).await.unwrap_or_else(|| panic!("waited {deadline:?} in vain: {what}"))
}

/// Like [`eventually_within`], but returns `None` after the deadline.
pub async fn looked_for<T>(deadline: Duration, mut attempt: impl AsyncFnMut() -> Option<T>) -> Option<T> {
    let looking = async {
        loop {
            if let Some(found) = attempt().await {
                return found;
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::time::timeout(deadline, looking).await.ok()
}

/// Like [`eventually`], for code that may block. Returns `None` after the deadline.
pub fn poll<T>(mut attempt: impl FnMut() -> Option<T>) -> Option<T> {
    let until = Instant::now() + DEADLINE;
    while Instant::now() < until {
        if let Some(found) = attempt() {
            return Some(found);
        }
        thread::sleep(PAUSE);
    }
    None
}

/// Runs a function if the test panics while this value is in scope, to print details.
pub(crate) struct OnPanic<F: Fn()>(pub(crate) F);

impl<F: Fn()> Drop for OnPanic<F> {
    fn drop(&mut self) {
        if thread::panicking() {
            (self.0)();
        }
    }
}
