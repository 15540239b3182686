//! What connections are sent when a partition's stale flag changes.

use super::StaleMarks;
use crate::edge::{
    outboxes::outbox_tests::{CONTACT, Watch, outbox_of, refresh, subscribe, user, view},
    registry::connections::{ConnectionLimits, ConnectionRegistry},
};
use crate::{time::clock::SystemClock, wire::subscription::Source};
use parking_lot::Mutex;
use rollcall_api::service::Delivery;
use rollcall_presence::{NodeInstance, NodeName, PartitionId, UserId, partition_of};
use std::{
    sync::{Arc, mpsc},
    task::{Context, Wake, Waker},
    time::Duration,
};

const LOST: PartitionId = PartitionId(0);

fn users_of(partition: PartitionId) -> impl Iterator<Item = UserId> {
    (0..).map(|n| user(&format!("u{n}"))).filter(move |user| partition_of(user, 2) == partition)
}

/// Eight connections that watch two users of each of two partitions.
fn connect() -> (Arc<ConnectionRegistry>, Vec<Watch>, StaleMarks) {
    let instance = NodeInstance { node: NodeName::new("n1").unwrap(), generation: 1 };
    let limits = ConnectionLimits { node: 9, user: 9, watches_of_user: 9 };
    let registry = ConnectionRegistry::new(instance, limits, 2, Arc::new(SystemClock::default()));
    let watch = |n: u8| {
        let outbox = outbox_of(&format!("viewer{n}"), registry.subjects());
        registry.admit(&outbox, 0).unwrap();
        for user in users_of(LOST).take(2).chain(users_of(PartitionId(1)).take(2)) {
            subscribe(&outbox, registry.subjects(), view(&user, 1, 1), CONTACT);
        }
        Watch::with(outbox)
    };
    let watches = (0..8).map(watch).collect();
    (registry, watches, StaleMarks::default())
}

/// The `stale` fields in the next delivery of each connection that has one.
fn delivered(watches: &[Watch]) -> Vec<Vec<bool>> {
    let flags = |delivery| match delivery {
        Delivery::Presences(all) => all.iter().map(|presence| presence.json.ends_with("true}")).collect(),
        other => panic!("{other:?}"),
    };
    watches.iter().filter_map(Watch::poll).map(flags).collect()
}

#[test]
fn the_flag_applies_at_once_and_each_connection_gets_one_delivery_in_its_turn() {
    let (registry, watches, marks) = connect();
    for stale in [true, false] {
        marks.set(&registry, LOST, stale);
        assert!(
            registry.subjects().of_partition(LOST).iter().all(|subject| subject.subscribed_stamp().is_none() == stale)
        );
        marks.advance(&registry, 1);
        assert_eq!(delivered(&watches), [[stale; 2]]);
        marks.tick(&registry);
        assert_eq!(delivered(&watches), [[stale; 2]; 7]);
        assert!(!registry.subjects().set_stale(LOST, stale), "the same value again needs no sweep");
    }
}

#[test]
fn a_home_that_returns_during_the_sweep_affects_only_connections_already_notified() {
    let (registry, watches, marks) = connect();
    marks.set(&registry, LOST, true);
    marks.advance(&registry, 1);
    assert_eq!(delivered(&watches), [[true; 2]]);
    marks.set(&registry, LOST, false);
    marks.tick(&registry);
    assert_eq!(delivered(&watches), [[false; 2]]);
}

#[test]
fn a_later_presence_keeps_its_own_staleness_until_the_flag_is_set_again() {
    for stale in [false, true] {
        let (registry, watches, marks) = connect();
        marks.set(&registry, LOST, stale);
        marks.tick(&registry);
        delivered(&watches);
        let subject = &registry.subjects().of_partition(LOST)[0];
        refresh(subject, view(subject.user(), 2, 2), if stale { Source::Home } else { Source::Replica });
        assert_eq!(delivered(&watches), [[!stale]; 8]);
        marks.set(&registry, LOST, stale);
        marks.tick(&registry);
        assert_eq!(delivered(&watches), [[stale]; 8]);
    }
}

/// Reports that it is being woken, and holds up the caller while its gate is locked.
struct SlowWaker {
    woken: mpsc::Sender<()>,
    gate: Mutex<()>,
}

impl Wake for SlowWaker {
    fn wake(self: Arc<Self>) {
        self.woken.send(()).unwrap();
        drop(self.gate.lock());
    }
}

#[test]
fn a_slow_sweep_holds_up_neither_its_worker_nor_a_change_of_the_flag() {
    const DEADLINE: Duration = Duration::from_secs(30);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
    let (registry, watches, marks) = connect();
    let (woken, steps) = mpsc::channel();
    let slow = Arc::new(SlowWaker { woken: woken.clone(), gate: Mutex::default() });
    let waker = Waker::from(Arc::clone(&slow));
    assert!(watches[0].outbox.poll_pending(&Context::from_waker(&waker), false).is_pending());
    marks.set(&registry, LOST, true);
    let shared = Arc::new((marks, registry));
    let (sweeping, setting) = (Arc::clone(&shared), Arc::clone(&shared));

    let gate = slow.gate.lock();
    let sweep = runtime.spawn(async move { sweeping.0.tick(&sweeping.1) });
    steps.recv_timeout(DEADLINE).expect("the sweep woke no connection");
    runtime.spawn(async move {
        setting.0.set(&setting.1, PartitionId(1), true);
        woken.send(())
    });
    steps.recv_timeout(DEADLINE).expect("the task waited for the sweep");
    drop(gate);

    runtime.block_on(sweep).unwrap();
    shared.0.tick(&shared.1);
    assert_eq!(delivered(&watches), [[true; 4]; 8]);
}
