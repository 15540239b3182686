//! A partition's time is corrected after a clock was ahead, even without writes. The record of that is deleted once no
//! stored time is ahead.

use crate::support::{TestNode, put_status, until, user};
use rollcall_cluster::{Cluster, Environment, WallClock};
use rollcall_presence::{PartitionId, UnixMs, limits::AHEAD_MAX_MS};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::UNIX_EPOCH,
};

const HOUR_MS: u64 = 3_600_000;
const P: PartitionId = PartitionId(0);

fn right_ms() -> UnixMs {
    u64::try_from(UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap()
}

/// Writes a status with a clock that shows `at`.
async fn write(bench: &TestNode, cluster: &Cluster, at: UnixMs) {
    let term = bench.home(cluster, P).await;
    let mut command = bench.command(&user(1), put_status(at));
    (command.term, command.at) = (term, at);
    cluster.partition(P).propose(command).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partition_time_is_corrected_without_writes_and_each_correction_is_recorded() {
    let (bench, ahead_ms) = (TestNode::new(1), Arc::new(AtomicU64::new(0)));
    let shown = Arc::clone(&ahead_ms);
    let wall_clock: WallClock = Arc::new(move || right_ms() + shown.load(Ordering::SeqCst));
    let environment = Environment { wall_clock: Some(wall_clock), ..Environment::default() };
    let cluster = bench.start_with(bench.options(), environment).await.unwrap();
    let time = || cluster.partition(P).read(|view| view.ledger().now).unwrap();
    let ahead_until = || cluster.partition(P).read(|view| view.ahead_until()).unwrap();
    let mut known = 0;
    for lead_ms in [2 * HOUR_MS, HOUR_MS] {
        ahead_ms.store(lead_ms, Ordering::SeqCst);
        write(&bench, &cluster, right_ms() + lead_ms).await;
        assert!(time() > right_ms() + lead_ms / 2, "nobody else could say that it is wrong");
        ahead_ms.store(0, Ordering::SeqCst);
        until("time is put right", || time() <= right_ms() + AHEAD_MAX_MS).await;
        assert!(ahead_until() > known, "a smaller lead is news, too");
        known = ahead_until();
    }
    let partition = cluster.partition(P);
    partition.forget_ahead(known - 1);
    write(&bench, &cluster, right_ms()).await;
    assert_eq!(ahead_until(), known, "that was said of an earlier lead");
    partition.forget_ahead(known);
    until("it is forgotten", || ahead_until() == 0).await;
    cluster.stop().await;
    let again = bench.start().await;
    assert_eq!(again.partition(P).read(|view| view.ahead_until()).unwrap(), 0, "for good");
    again.stop().await;
}
