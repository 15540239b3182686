//! Records who sent a request and what it has waited for, for the logs. Both are recorded on the request's own task.

use crate::auth::token::Identity;
use rollcall_presence::{NodeName, PartitionId};
use std::{cell::RefCell, sync::Arc, time::Duration};
use tokio::time::Instant;

/// The waits of one request.
#[derive(Debug, Default)]
pub(crate) struct Waits {
    /// `None` until a token is verified.
    pub(crate) caller: Option<Arc<Identity>>,
    pub(super) admission: Duration,
    /// Waits for several homes at once count once.
    pub(super) homes: Duration,
    counted_until: Option<Instant>,
    /// The longest wait for a home, with its partition and its node, if one is known.
    pub(super) slowest: Option<(Duration, PartitionId, Option<NodeName>)>,
}

tokio::task_local! {
    static WAITS: RefCell<Waits>;
}

/// Does nothing outside of a request.
fn update(change: impl FnOnce(&mut Waits)) {
    let _ = WAITS.try_with(|waits| change(&mut waits.borrow_mut()));
}

/// Records who sent this task's request.
pub(crate) fn record_caller(identity: &Arc<Identity>) {
    update(|waits| waits.caller = Some(identity.clone()));
}

/// Records that this task's request has waited for admission from `began` until now.
pub fn record_admission_wait(began: Instant) {
    update(|waits| waits.admission += began.elapsed());
}

/// Records that this task's request has waited for the `home` of `partition` from `began` until now.
pub fn record_home_wait(began: Instant, partition: PartitionId, home: impl FnOnce() -> Option<NodeName>) {
    update(|waits| {
        let now = Instant::now();
        waits.homes += now - waits.counted_until.replace(now).map_or(began, |until| until.max(began));
        if waits.slowest.as_ref().is_none_or(|(longest, ..)| now - began > *longest) {
            waits.slowest = Some((now - began, partition, home()));
        }
    });
}

/// Serves a request. Also returns its waits.
pub(crate) fn with_waits<T>(request: impl Future<Output = T>) -> impl Future<Output = (T, Waits)> {
    WAITS.scope(RefCell::default(), futures::FutureExt::map(request, |response| (response, WAITS.with(RefCell::take))))
}

/// Adds the waits of another task that has worked for this task's request.
pub(super) fn add_waits(other: Waits) {
    update(|waits| {
        waits.admission += other.admission;
        waits.homes += other.homes;
        waits.slowest = waits.slowest.take().max(other.slowest);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn concurrent_waits_count_once_and_the_slowest_home_is_named() {
        let wait = async |seconds: u16| {
            let began = Instant::now();
            tokio::time::sleep(Duration::from_secs(seconds.into())).await;
            record_home_wait(began, PartitionId(seconds), || None);
        };
        let ((), waits) = with_waits(async {
            tokio::join!(wait(5), wait(2));
            add_waits(with_waits(wait(1)).await.1);
        })
        .await;
        assert_eq!((waits.homes.as_secs(), waits.slowest.unwrap().1), (6, PartitionId(5)));
    }
}
