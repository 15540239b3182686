//! Spawns tasks without compiling tokio's task machinery again for each type of future, and handles their panics.

use super::{limits::RESTART_PAUSE_MS, panics::panic_text};
use futures::FutureExt as _;
use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};
use tokio::{task::JoinHandle, time::sleep};

/// Called with the reason when the process must exit.
pub type OnFatal = Arc<dyn Fn(&str) + Send + Sync>;

/// `tokio::spawn` with a boxed future. That costs an allocation, so the tasks that every write starts do not use it.
pub fn spawn_boxed<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(task.boxed())
}

/// Runs a task that the node cannot work without. If it panics, the node exits.
pub fn spawn_critical(
    what: &'static str,
    on_fatal: &OnFatal,
    run: impl Future<Output = ()> + Send + 'static,
) -> JoinHandle<()> {
    let on_fatal = Arc::clone(on_fatal);
    spawn_boxed(async move {
        if let Err(panic) = AssertUnwindSafe(run).catch_unwind().await {
            on_fatal(&format!("{what} panicked: {}", panic_text(&*panic)));
        }
    })
}

/// Runs a non-critical task. If it panics, the panic is logged, and the task starts again after a pause of 5 s.
pub fn spawn_supervised<F>(what: &'static str, run: impl Fn() -> F + Send + 'static) -> JoinHandle<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    spawn_boxed(async move {
        loop {
            let running = AssertUnwindSafe(run()).catch_unwind();
            let Err(panic) = running.await else { return };
            tracing::error!(what, panic = panic_text(&*panic), "a task panicked; restarting it after a delay");
            sleep(Duration::from_millis(RESTART_PAUSE_MS)).await;
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering};
    use tokio::{sync::watch, time::Instant};

    #[tokio::test]
    async fn a_critical_task_is_fatal_when_it_panics_but_not_when_it_returns() {
        let (says, mut said) = watch::channel(String::new());
        let on_fatal: OnFatal = Arc::new(move |reason| drop(says.send_replace(reason.to_owned())));
        spawn_critical("the first", &on_fatal, async {}).await.unwrap();
        assert!(!said.has_changed().unwrap());
        spawn_critical("the second", &on_fatal, async { panic!("planned") }).await.unwrap();
        assert_eq!(*said.borrow_and_update(), "the second panicked: planned");
    }

    #[tokio::test(start_paused = true)]
    async fn a_background_task_that_panics_is_restarted_after_a_delay_until_it_returns() {
        let (starts, began) = (Arc::new(AtomicU64::new(0)), Instant::now());
        let counted = Arc::clone(&starts);
        let restarted = spawn_supervised("the side work", move || {
            let earlier = counted.fetch_add(1, Ordering::SeqCst);
            async move { assert!(earlier == 2, "planned") }
        });
        restarted.await.unwrap();
        assert_eq!(starts.load(Ordering::SeqCst), 3);
        assert!(began.elapsed() >= Duration::from_millis(2 * RESTART_PAUSE_MS));
    }
}
