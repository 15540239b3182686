//! Tests of the second stage, in virtual time.

use super::{Priority::*, *};
use crate::admission::limits::ISOLATED_PERMITS;
use futures::{FutureExt as _, future::join_all};

const HEALTHY: PartitionId = PartitionId(0);
const LOST: PartitionId = PartitionId(1);
const STEP_MS: u64 = TURN_STALL_MS * 4 / 5;

/// When each piece of work starts, in ms of virtual time, if all arrive at once for two turns and take `work_ms`. Each counts as
/// `misses` requests without a home.
async fn starts(work_ms: &[u64], misses: u64) -> Vec<u64> {
    let (turns, began) = (&Gate::new(2, 0, 2, Arc::default()), Instant::now());
    let work = |ms| async move {
        let started = u64::try_from(began.elapsed().as_millis()).unwrap();
        turns.missed_homes.fetch_add(misses, Ordering::Relaxed);
        sleep(Duration::from_millis(ms)).await;
        started
    };
    join_all(work_ms.iter().map(|ms| async move { turns.turn(Resume).await.unwrap().run(work(*ms)).await })).await
}

#[tokio::test(start_paused = true)]
async fn work_beyond_the_limit_waits_until_a_turn_ends_or_all_work_stalls_for_longer_than_a_failover() {
    assert_eq!(starts(&[10; 3], 0).await, [0, 0, 10]);
    let expected = [0, 0, FAILOVER_MS, FAILOVER_MS, FAILOVER_MS + TURN_STALL_MS];
    assert_eq!(starts(&[10 * FAILOVER_MS; 5], 0).await, expected);
}

#[tokio::test(start_paused = true)]
async fn slow_work_keeps_its_turn_unless_a_home_is_missing() {
    let work_ms = [vec![10 * FAILOVER_MS], vec![STEP_MS; 12]].concat();
    assert_eq!(starts(&work_ms, 0).await[12], 11 * STEP_MS);
    assert_eq!(starts(&work_ms, 1).await[12], FAILOVER_MS);
}

#[tokio::test(start_paused = true)]
async fn turns_go_by_priority() {
    let (gate, order) = (Gate::new(SUBSCRIBE_TURNS, 0, 2, Arc::default()), Mutex::new(Vec::new()));
    let work = async |priority| {
        let turn = gate.turn(priority).await.unwrap();
        order.lock().push(priority);
        turn.run(sleep(Duration::from_millis(10))).await;
    };
    join_all([Snapshot, NewSession, Snapshot, Resume, Connected].map(&work)).await;
    assert_eq!(*order.lock(), [Snapshot, Connected, Resume, Snapshot, NewSession]);
}

#[tokio::test(start_paused = true)]
async fn a_resume_displaces_a_waiting_new_session_and_only_its_rejection_is_overload() {
    let gate = Gate::new(0, 1, 2, Arc::default());
    let (_new, mut waiting) = (gate.open(NewSession, HEALTHY, 0).unwrap(), pin!(gate.turn(NewSession)));
    assert!(futures::poll!(&mut waiting).is_pending() && gate.open(NewSession, HEALTHY, 0).is_err());
    assert!(futures::poll!(Box::pin(gate.turn(NewSession))).is_pending(), "this one gives up");
    let _resume = gate.open(Resume, HEALTHY, 0).unwrap();
    assert!(futures::poll!(waiting).is_ready() && !gate.is_overloaded());
    assert!(gate.open(Resume, HEALTHY, 0).is_err() && gate.is_overloaded());
    sleep(Duration::from_millis(OVERLOAD_WAIT_MS)).await;
    assert!(!gate.is_overloaded());
}

#[tokio::test(start_paused = true)]
async fn a_delayed_resume_is_overload_unless_a_home_is_missing_and_every_wait_ends() {
    let gate = Gate::new(0, 1, 2, Arc::default());
    let mut waiting = pin!(join_all([Connected, Resume, Snapshot, NewSession].map(|priority| gate.turn(priority))));
    assert!(futures::poll!(&mut waiting).is_pending() && !gate.is_overloaded());
    sleep(Duration::from_millis(OVERLOAD_WAIT_MS + 1)).await;
    assert!(gate.is_overloaded());
    gate.missed_homes.fetch_add(1, Ordering::Relaxed);
    assert!(!gate.is_overloaded());
    assert!(waiting.await.iter().all(Result::is_err));
}

/// 17,000 clients resume on a node that serves 100 a second. They retry within 5 s, and abandon an attempt after `patience_s`.
/// Returns the attempts and the opened sessions per client.
async fn storm(patience_s: u64) -> (f64, f64) {
    const CLIENTS: u64 = 17_000;
    let (gate, counts) = (Gate::new(192, 2_048, 2, Arc::default()), Arc::new(Mutex::new((0.0, 0.0))));
    let client = |number: u64| {
        let (gate, counts) = (gate.clone(), counts.clone());
        tokio::spawn(async move {
            loop {
                sleep(Duration::from_millis(500 + number % 4_500)).await;
                counts.lock().0 += 1.0;
                let attempt = async {
                    let (opening, turn) = gate.admit(Resume, HEALTHY, Duration::ZERO, usize::MAX).await.ok()?;
                    counts.lock().1 += 1.0;
                    turn.run(sleep(Duration::from_millis(480))).await;
                    drop(opening);
                    gate.turn(Snapshot).await.ok()?.run(sleep(Duration::from_millis(240))).await;
                    Some(())
                };
                if timeout(Duration::from_secs(patience_s), attempt).await == Ok(Some(())) {
                    return;
                }
            }
        })
    };
    let ended = timeout(Duration::from_secs(240), join_all((0..CLIENTS).map(client))).await;
    assert!(ended.expect("the storm did not end").iter().all(Result::is_ok));
    let (attempts, sessions) = *counts.lock();
    (attempts / CLIENTS as f64, sessions / CLIENTS as f64)
}

#[tokio::test(start_paused = true)]
async fn a_storm_of_impatient_clients_ends_with_little_repeated_work() {
    for (patience_s, attempts_max) in [(60, 3.0), (20, 6.0)] {
        let (attempts, sessions) = storm(patience_s).await;
        assert!(attempts < attempts_max && sessions < 1.2, "{patience_s} s: {attempts} attempts, {sessions} sessions");
    }
}

#[tokio::test(start_paused = true)]
async fn resumes_that_give_up_before_any_rejection_do_not_waste_the_turns() {
    // For 20 s, 500 clients a second arrive at a node that serves 50.
    let gate = Gate::new(25, 2_048, 2, Arc::default());
    let client = |number: u64| {
        let gate = gate.clone();
        tokio::spawn(async move {
            sleep(Duration::from_millis(2 * number)).await;
            let attempt = async {
                let (_opening, turn) = gate.admit(Resume, HEALTHY, Duration::ZERO, usize::MAX).await.unwrap();
                tokio::spawn(turn.run(sleep(Duration::from_millis(500)))).await.unwrap();
            };
            usize::from(timeout(Duration::from_secs(3), attempt).await.is_ok())
        })
    };
    let served: usize = join_all((0..10_000).map(client)).await.into_iter().map(Result::unwrap).sum();
    assert!(served > 900, "{served}");
}

#[tokio::test(start_paused = true)]
async fn clients_are_held_only_after_many_rejections_with_room_and_for_a_limited_time() {
    let gate = Gate::new(0, 1, 2, Arc::default());
    let admit = |room| Box::pin(gate.admit(Resume, HEALTHY, Duration::ZERO, room));
    let (mut first, mut held) = (admit(9), admit(9));
    assert!(futures::poll!(&mut first).is_pending());
    assert!((0..PROMPT_REJECTIONS_MAX).all(|_| gate.open(Resume, HEALTHY, 9).is_err()));
    assert!(futures::poll!(&mut held).is_pending() && gate.open(Resume, HEALTHY, 2).is_err());
    drop(first);
    gate.missed_homes.fetch_add(1, Ordering::Relaxed);
    assert!(timeout(Duration::from_millis(DEADLINE_MS - 1), &mut held).await.is_err());
    assert!(gate.is_overloaded());
    assert!(timeout(Duration::from_millis(2), held).await.unwrap().is_err());
    assert_eq!(gate.state.lock().openings, 0);
}

#[tokio::test(start_paused = true)]
async fn a_resume_that_was_delayed_in_front_of_the_gate_is_overload() {
    let gate = Gate::new(1, 1, 2, Arc::default());
    for (priority, queued_s, expected) in [(NewSession, 2, false), (Resume, 0, false), (Resume, 2, true)] {
        gate.admit(priority, HEALTHY, Duration::from_secs(queued_s), 0).await.unwrap();
        assert_eq!(gate.is_overloaded(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lagging_node_admits_less_even_if_the_work_stalls() {
    let gate = Gate::new(4 * SUBSCRIBE_TURNS, 0, 2, Arc::default());
    (0..20).for_each(|_| gate.adapt(true));
    let mut stalled = pin!(gate.turn(Snapshot).await.unwrap().run(std::future::pending::<()>()));
    assert!(timeout(Duration::from_millis(2 * FAILOVER_MS), &mut stalled).await.is_err());
    let mut next = pin!(gate.turn(Resume));
    assert!(futures::poll!(&mut next).is_pending());
    gate.adapt(false);
    assert!(next.await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn only_waiting_resumes_are_a_backlog_and_it_is_overload() {
    for (priority, fewer, expected) in [(NewSession, 0, false), (Resume, 1, false), (Resume, 0, true)] {
        let gate = Gate::new(0, 1, 2, Arc::default());
        let clients = 0..PROMPT_REJECTIONS_MAX as usize + HELD_RESUMES_MAX - fewer;
        let mut all = Box::pin(join_all(clients.map(|_| gate.admit(priority, HEALTHY, Duration::ZERO, usize::MAX))));
        assert!(timeout(Duration::from_millis(10), &mut all).await.is_err());
        assert_eq!((gate.has_resume_backlog(), gate.is_overloaded()), (expected, priority == Resume));
        drop(all);
        assert!(!gate.has_resume_backlog());
    }
}

#[test]
fn a_rejected_snapshot_is_overload() {
    let gate = Gate::new(0, 1, 2, Arc::default());
    gate.reject(Priority::NewSession);
    assert!(!gate.is_overloaded());
    gate.reject(Priority::Snapshot);
    assert!(gate.state.lock().overloaded_at.is_some());
}

#[tokio::test(start_paused = true)]
async fn the_wait_in_the_first_stage_counts_toward_the_deadline() {
    let gate = Gate::new(0, 1, 2, Arc::default());
    let late = gate.admit(Resume, HEALTHY, Duration::from_millis(DEADLINE_MS - 10), 9);
    assert!(timeout(Duration::from_millis(20), late).await.unwrap().is_err());
}

async fn cut_off(gate: &Gate, partitions: &[PartitionId]) {
    gate.update_partitions(|id| partitions.contains(&id));
    assert_eq!(gate.isolated_partitions(), 0, "it may be a failover");
    sleep(Duration::from_millis(FAILOVER_MS)).await;
    gate.update_partitions(|id| partitions.contains(&id));
}

#[tokio::test(start_paused = true)]
async fn a_lost_partition_leaves_the_turns_the_openings_and_the_first_stage_to_others() {
    let gate = Gate::new(8, 16, 2, Arc::default());
    (0..20).for_each(|_| gate.adapt(true));
    for _ in 0..3_000 {
        let gate = gate.clone();
        tokio::spawn(async move {
            if let Ok((_opening, turn)) = gate.admit(Resume, LOST, Duration::ZERO, usize::MAX).await {
                turn.run(std::future::pending::<()>()).await;
            }
        });
    }
    cut_off(&gate, &[LOST]).await;
    assert!(gate.has_resume_backlog());
    sleep(Duration::from_millis(2 * TURN_STALL_MS)).await;
    assert_eq!((gate.has_resume_backlog(), gate.is_overloaded(), gate.counts().0), (false, false, 16));
    gate.admit(NewSession, HEALTHY, Duration::ZERO, 0).now_or_never().unwrap().unwrap();
    sleep(Duration::from_millis(ISOLATED_WAIT_MS)).await;
    assert_eq!((gate.is_overloaded(), gate.counts().0), (false, 0));
}

#[tokio::test(start_paused = true)]
async fn an_isolation_ends_with_a_success_with_the_home_or_if_most_partitions_are_lost() {
    for cause in ["success", "home", "most"] {
        let gate = Gate::new(1, 1, 2, Arc::default());
        cut_off(&gate, &[LOST]).await;
        let admit = || gate.admit(Resume, LOST, Duration::ZERO, 9);
        let (trying, mut waiting) = (join_all((0..ISOLATED_PERMITS).map(|_| admit())).await, pin!(admit()));
        assert!(futures::poll!(&mut waiting).is_pending());
        match cause {
            "success" => trying[0].as_ref().unwrap().0.note_welcome(),
            "home" => gate.update_partitions(|_| false),
            _ => {
                gate.update_partitions(|_| true);
                sleep(Duration::from_millis(FAILOVER_MS)).await;
                gate.update_partitions(|_| true);
            }
        }
        assert!(waiting.await.is_ok(), "{cause}");
    }
}

#[tokio::test(start_paused = true)]
async fn on_a_starved_node_snapshots_come_before_a_ping_times_out() {
    let gate = Gate::new(24, 2_048, 2, Arc::default());
    let client = async |_| {
        let (_opening, turn) = gate.admit(Resume, HEALTHY, Duration::ZERO, usize::MAX).await.ok()?;
        turn.run(sleep(Duration::from_millis(480))).await;
        let snapshot = async { gate.turn(Snapshot).await.unwrap().run(sleep(Duration::from_millis(240))).await };
        Some(timeout(Duration::from_secs(9), snapshot).await.is_ok())
    };
    let served: Vec<_> = join_all((0..2_000).map(&client)).await.into_iter().flatten().collect();
    assert!(served.len() > 256 && !served.contains(&false), "{served:?}");
}

#[tokio::test(start_paused = true)]
async fn a_long_queue_gets_its_turns_in_batches_or_with_the_next_tick() {
    let gate = Gate::new(24, 0, 2, Arc::default());
    let subscribe = |_| Box::pin(gate.sized_turn(Snapshot, 2 * SUBJECTS_PER_TURN));
    let mut running = Vec::from_iter((0..12).map(|n| subscribe(n).now_or_never().unwrap().unwrap()));
    let mut queued = Vec::from_iter((0..30).map(subscribe));
    assert!(queued.iter_mut().all(|turn| turn.now_or_never().is_none()));
    for (still_running, still_queued) in [(7, 30), (6, 24), (5, 24)] {
        running.truncate(still_running);
        assert_eq!(gate.counts().0, still_queued);
    }
    gate.adapt(false);
    assert_eq!(gate.counts().0, 23);
}

#[tokio::test(start_paused = true)]
async fn a_resume_that_newer_ones_pass_over_gets_a_response_before_its_client_gives_up() {
    let gate = Gate::new(1, 9, 2, Arc::default());
    let admit = || Box::pin(gate.admit(Resume, HEALTHY, Duration::ZERO, 9));
    let ((_opening, turn), mut older, mut newer) = (admit().await.unwrap(), admit(), admit());
    assert!(futures::poll!(&mut older).is_pending() && futures::poll!(&mut newer).is_pending());
    gate.state.lock().prompt_rejections = PROMPT_REJECTIONS_MAX;
    turn.run(async {}).await;
    let _running = newer.await.unwrap();
    assert!(timeout(Duration::from_secs(10), &mut older).await.is_err());
    assert!(timeout(Duration::from_secs(5), older).await.unwrap().is_err());
}
