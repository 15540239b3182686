//! Spawns tasks without compiling tokio's task machinery again for each type of future.

use futures::FutureExt as _;
use tokio::task::JoinHandle;

/// `tokio::spawn` with a boxed future. That costs an allocation, so the tasks that every write starts do not use it.
pub fn spawn_boxed<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(task.boxed())
}
