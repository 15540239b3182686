//! Records which home failed to serve a request, for the failure log. The service records it on the request's own task.

use super::waits::{add_waits, with_waits};
use rollcall_presence::{NodeName, PartitionId};
use std::cell::RefCell;

/// Reports a failed request to the home.
pub type NotifyHome = Box<dyn FnOnce(FailedRequest) + Send>;

/// A failed request, as reported to its home.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedRequest {
    /// The id that the client got.
    pub id: String,
    /// The code of the problem that the client got.
    pub code: &'static str,
}

/// The home of a partition that did not serve a request.
pub(crate) struct FailedHome {
    pub(crate) partition: PartitionId,
    /// The node, if one is known to be the home.
    pub(crate) node: Option<NodeName>,
    pub(crate) notify: NotifyHome,
}

tokio::task_local! {
    static LAST: RefCell<Option<FailedHome>>;
}

/// Records that the home of `partition` failed to serve this task's request. Does nothing outside of a request.
pub fn record_failed_home(partition: PartitionId, node: Option<NodeName>, notify: NotifyHome) {
    let _ = LAST.try_with(|last| last.replace(Some(FailedHome { partition, node, notify })));
}

/// Serves a request. Also returns the last home that failed to serve it.
pub(crate) async fn with_failed_home<T>(request: impl Future<Output = T>) -> (T, Option<FailedHome>) {
    let served = async {
        let response = request.await;
        (response, LAST.with(RefCell::take))
    };
    LAST.scope(RefCell::default(), served).await
}

/// Runs `work` for this task's request in a separate task, which continues if the client disconnects. `None` if it panicked.
pub fn spawn_detached<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Option<T>> {
    run_detached(Box::pin(work))
}

async fn run_detached<T: Send + 'static>(work: futures::future::BoxFuture<'static, T>) -> Option<T> {
    let ((response, failed), waits) = tokio::spawn(with_waits(with_failed_home(work))).await.ok()?;
    add_waits(waits);
    if let Some(failed) = failed {
        let _ = LAST.try_with(|last| last.replace(Some(failed)));
    }
    Some(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_failed_home_is_recorded_per_request() {
        let node = NodeName::new("n2").ok();
        let at = node.clone();
        let failing = spawn_detached(async { record_failed_home(PartitionId(7), at, Box::new(drop)) });
        let (failed, served) = tokio::join!(with_failed_home(failing), with_failed_home(async {}));
        let failed = failed.1.unwrap();
        assert_eq!((failed.partition, failed.node), (PartitionId(7), node.clone()));
        assert!(served.1.is_none());
        record_failed_home(PartitionId(7), node, Box::new(drop));
    }
}
