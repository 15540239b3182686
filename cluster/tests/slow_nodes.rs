//! Leadership leaves a slow node and returns to it, and distance alone moves none. These tests run on a paused clock.

use crate::support::{
    put_status,
    test_cluster::{TestCluster, node},
    user,
};
use rollcall_cluster::{BatchPhase, Cluster, Environment, NoObserver, NoPresence, Options, SlowCause, Slowness};
use rollcall_presence::PartitionId;
use rollcall_testkit::{
    network::{LinkFault, Network},
    rng::SeededRng,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// Nodes with default timeouts, each of which leads one partition.
struct Stage {
    cluster: TestCluster,
    /// How long a sync of n1 takes.
    sync_ms: Arc<AtomicU64>,
}

impl Stage {
    async fn start(change: fn(&mut Options)) -> Self {
        Self::with_nodes(3, change).await
    }

    async fn with_nodes(count: u16, change: fn(&mut Options)) -> Self {
        let (mut cluster, sync_ms) = (TestCluster::new(count), Arc::<AtomicU64>::default());
        cluster.network = Network::simulated(Arc::new(SeededRng::new(1)));
        for n in 1..=u64::from(count) {
            let mut options = cluster.options(n, if n == 1 { &[] } else { &[1] });
            (options.heartbeat_ms, options.election_ms) = (200, 600);
            change(&mut options);
            let sync_ms = Arc::clone(&sync_ms);
            let pace_ms = move |phase| if (n, phase) == (1, BatchPhase::Sync) { sync_ms.load(Relaxed) } else { 0 };
            let environment = Environment {
                pace: Some(Arc::new(move |phase| Ok(Duration::from_millis(pace_ms(phase))))),
                ..cluster.environment(n, &[])
            };
            let started = Cluster::start_with(options, Arc::new(NoObserver), Arc::new(NoPresence), environment).await;
            cluster.adopt(n, &started.unwrap());
        }
        let stage = Self { cluster, sync_ms };
        stage.run(15).await;
        assert_eq!(stage.led(), vec![1; count.into()]);
        stage
    }

    /// Sets the round trips n1-n2, n1-n3 and n2-n3.
    fn separate(&self, round_trips_ms: [u64; 3]) {
        for ((a, b), ms) in [(1, 2), (1, 3), (2, 3)].into_iter().zip(round_trips_ms) {
            for direction in [(node(a), node(b)), (node(b), node(a))] {
                self.cluster.network.inject(0, direction, LinkFault { delay_ms: ms / 2, ..LinkFault::default() });
            }
        }
    }

    /// Writes to one partition for a while. The others are idle, so their leaders depend on heartbeats.
    async fn run(&self, seconds: u64) {
        let began = Instant::now();
        while began.elapsed().as_secs() < seconds {
            self.cluster.propose(&user(0), put_status(began.elapsed().as_secs())).await;
            sleep(Duration::from_secs(1)).await;
        }
    }

    fn led(&self) -> Vec<usize> {
        self.cluster.led().into_values().collect()
    }

    fn terms(&self) -> u64 {
        (0..self.cluster.partitions).map(|id| self.cluster.home(PartitionId(id)).expect("a leader").1).sum()
    }

    /// The state of n1, as n2 knows it.
    fn slowness(&self) -> Option<Slowness> {
        self.cluster.get(2).health().nodes[&node(1)].slowness
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_node_hands_over_once_and_leads_again_after_a_minute() {
    for cause in [SlowCause::Responses, SlowCause::Disk] {
        let stage = Stage::start(|_| ()).await;
        let terms = stage.terms();
        match cause {
            SlowCause::Responses => stage.separate([300, 300, 0]),
            SlowCause::Disk => stage.sync_ms.store(150, Relaxed),
        }
        stage.run(25).await;
        assert!(
            matches!(stage.slowness(), Some(Slowness::Slow(found, _)) if found == cause),
            "{cause:?}: {:?}",
            stage.slowness()
        );
        assert_eq!((stage.led()[0], stage.terms() - terms), (0, 1), "{cause:?}");
        assert_ne!(stage.cluster.get(2).placement_leader(), Some(node(1)), "{cause:?}");

        stage.cluster.network.heal_all();
        stage.sync_ms.store(0, Relaxed);
        sleep(Duration::from_secs(59)).await;
        assert_eq!((stage.led()[0], stage.slowness()), (0, Some(Slowness::Recovering(Duration::from_secs(60)))));
        sleep(Duration::from_secs(11)).await;
        assert_eq!((stage.led(), stage.slowness(), stage.terms() - terms), (vec![1; 3], None, 2), "{cause:?}");
        stage.cluster.stop_all().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_node_leads_if_no_other_may() {
    let stage = Stage::start(|_| ()).await;
    stage.separate([220, 220, 0]);
    stage.run(20).await;
    for (drained, led) in [(2, [0, 0, 3]), (3, [3, 0, 0])] {
        stage.cluster.get(drained).drain(&node(drained)).await.unwrap();
        stage.run(10).await;
        assert_eq!(stage.led(), led, "n{drained} is drained");
    }
    stage.cluster.stop_all().await;
}

/// Each node reaches only the placement leader, so it stays up and assigned, but cannot win an election among five voters.
#[tokio::test(start_paused = true)]
async fn a_node_that_reaches_no_quorum_gets_no_leadership_until_its_links_are_back() {
    let stage = Stage::with_nodes(5, |options| options.replication = 5).await;
    let hub = stage.cluster.get(1).placement_leader().unwrap();
    let others: Vec<_> = (1..=5).map(node).filter(|other| *other != hub).collect();
    for from in &others {
        for to in others.iter().filter(|to| *to != from) {
            stage.cluster.network.inject(0, (from.clone(), to.clone()), LinkFault::CUT);
        }
    }
    sleep(Duration::from_secs(15)).await;
    assert_eq!(stage.cluster.led()[&hub], 5);
    let terms = stage.terms();
    stage.run(20).await;
    assert_eq!((stage.cluster.led()[&hub], stage.terms()), (5, terms));

    stage.cluster.network.heal_all();
    stage.run(15).await;
    assert_eq!(stage.led(), [1; 5]);
    stage.cluster.stop_all().await;
}

/// Saturated nodes respond to heartbeats after their timeout. The followers still receive them, and have no reason to campaign.
#[tokio::test(start_paused = true)]
async fn responses_that_are_late_for_a_few_seconds_cause_no_election() {
    let stage = Stage::start(|_| ()).await;
    let terms = stage.terms();
    for _ in 0..3 {
        stage.separate([600; 3]);
        sleep(Duration::from_millis(2_500)).await;
        stage.cluster.network.heal_all();
        stage.run(8).await;
        assert_eq!(stage.terms(), terms);
    }
    stage.cluster.stop_all().await;
}

/// This leader has no lease, so it can neither write nor transfer its leadership.
#[tokio::test(start_paused = true)]
async fn a_leader_whose_responses_stay_late_is_replaced() {
    let stage = Stage::start(|_| ()).await;
    stage.separate([600, 600, 0]);
    sleep(Duration::from_secs(8)).await;
    assert_eq!(stage.led()[0], 0);
    stage.cluster.stop_all().await;
}

/// The rows of the table in docs/operations/network.md.
#[tokio::test(start_paused = true)]
async fn the_documented_settings_for_three_regions_keep_all_leaders() {
    async fn check(round_trips_ms: [u64; 3], settings: fn(&mut Options)) {
        let stage = Stage::start(settings).await;
        let terms = stage.terms();
        stage.separate(round_trips_ms);
        stage.run(30).await;
        assert_eq!((stage.terms(), stage.slowness()), (terms, None), "{round_trips_ms:?}");
        stage.cluster.stop_all().await;
    }
    check([150; 3], |_| ()).await;
    check([150, 160, 20], |options| options.slow_ms = 300).await;
    check([300; 3], |options| (options.heartbeat_ms, options.election_ms) = (400, 1_200)).await;
}
