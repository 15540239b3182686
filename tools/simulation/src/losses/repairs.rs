//! Ends one run in four with the permanent loss of nodes and a repair, which is interrupted by kills, power cuts and a second operator.
//!
//! It follows the rest of the run and draws from its own generator, so it does not change what a seed does before. Its checks:
//! - `repair-keeps-survivors-data`: whatever a surviving replica had applied is still there.
//! - `repair-spares-quorums`: a partition that kept its quorum is not restarted. The ordinary checks prove that it loses nothing.
//! - `repair-raises-versions`: every user of a restarted partition has a version above all that were published before.
//! - `lost-stay-fenced`: lost nodes that come back together do not serve.

use crate::{
    clients::Client,
    cuts::is_served,
    incarnation::CrashPoint,
    run::{SETTLING_MAX, check_final_state, differences, is_settled, pending_changes, placement, within},
    world::{World, name},
};
use rollcall_cluster::{BatchPhase, Cluster, repair::RepairStage};
use rollcall_presence::{ListKind, NodeName, PartitionId, UserId, limits::RESTORED_VERSION_GAP, partition_of};
use rollcall_testkit::{network::LinkFault, rng::SeededRng};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

/// Identifies this module's link faults.
const FAULT: u64 = 3_000;
/// More rows than any user has.
const ROWS_MAX: usize = 10_000;
/// Longer than an election with the longest timeouts.
const ELECTION: Duration = Duration::from_secs(15);

/// Whether `seed` ends with a repair.
pub(crate) fn is_drawn(seed: u64) -> bool {
    seed % 4 == 1
}

struct Scenario<'a> {
    world: &'a Arc<World>,
    rng: SeededRng,
    users: &'a [UserId],
}

/// Loses nodes, repairs the cluster, and checks the result.
pub(crate) async fn lose_and_repair(world: &Arc<World>, seed: u64, users: &[UserId]) {
    let scenario = Scenario { world, rng: SeededRng::new(seed ^ 0x7265_7061_6972), users };
    let during_move = scenario.rng.percent(50);
    while !during_move && scenario.rng.percent(70) && world.join() {
        within(SETTLING_MAX, || is_settled(world)).await;
    }
    let clients = [11, 12, 13].map(|n| tokio::spawn(Client::new(world, n, users.to_vec()).work(25)));
    let lost = scenario.choose_lost(during_move).await;
    let published = scenario.highest_versions();
    for n in &lost {
        world.kill(*n, true);
    }
    world.net.heal(FAULT);
    world.note(format_args!("permanently lost: {lost:?}"));
    sleep(ELECTION).await;
    let (held, spared) = (scenario.held_by_survivors(), scenario.with_quorum(&lost).await);
    crate::lock(&world.seen).forked =
        (0..world.partitions).map(PartitionId).filter(|id| !spared.contains(id)).collect();
    let restarted = scenario.repair(&lost).await;
    scenario.check_versions(&restarted, &spared, &published);
    for client in clients {
        // If the client panicked, the panic hook has already recorded it.
        let _ = client.await;
    }
    scenario.bring_back(&lost).await;
    if within(SETTLING_MAX, || is_settled(world) && differences(world, users).is_none()).await.is_none() {
        world.record_violation(
            "heals-without-help",
            format!("after a repair: {:?} {:?}", pending_changes(world), differences(world, users)),
        );
    }
    for missing in held.difference(&scenario.held_by_all()) {
        world.record_violation("repair-keeps-survivors-data", format!("{missing:?} is lost"));
    }
    let is_spared = |user: &&UserId| spared.contains(&partition_of(user, world.partitions));
    check_final_state(world, &users.iter().filter(is_spared).cloned().collect::<Vec<_>>());
}

impl Scenario<'_> {
    async fn pause(&self, ms: std::ops::Range<u64>) {
        sleep(Duration::from_millis(self.rng.within(ms))).await;
    }

    fn cut(&self, one: u64, others: &[u64]) {
        for other in others {
            for way in [(name(one), name(*other)), (name(*other), name(one))] {
                self.world.net.inject(FAULT, way, LinkFault::CUT);
            }
        }
    }

    /// Chooses the nodes to lose, and lets one survivor fall behind. With `during_move`, that one is a learner in a group that loses its
    /// quorum, if a move begins.
    async fn choose_lost(&self, during_move: bool) -> Vec<u64> {
        let moving = if during_move && self.world.join() { self.await_learner().await } else { None };
        let all = self.world.all();
        let (behind, mut candidates, count) = moving.map_or_else(
            || (all[0], all.clone(), self.rng.within(1..all.len().max(2) as u64).max(2)),
            |(learner, voters)| {
                let majority = voters.len() as u64 / 2 + 1;
                (learner, voters, majority)
            },
        );
        let behind = if during_move { behind } else { self.rng.one(&all).unwrap_or(behind) };
        candidates.retain(|n| *n != behind);
        let mut lost = Vec::new();
        while let Some(n) = self.rng.one(&candidates).filter(|_| (lost.len() as u64) < count) {
            candidates.retain(|other| *other != n);
            lost.push(n);
        }
        self.cut(behind, &all.into_iter().filter(|n| *n != behind).collect::<Vec<_>>());
        self.pause(500..3_000).await;
        lost
    }

    /// Waits until a new replica has data. Returns its node and the voters of its group.
    async fn await_learner(&self) -> Option<(u64, Vec<u64>)> {
        let deadline = Instant::now() + Duration::from_secs(5);
        while Instant::now() < deadline {
            let placement = placement(self.world);
            for (id, at) in placement.assignments() {
                for (n, _, cluster) in self.world.running() {
                    let has_data = cluster.partition(id).read(|view| view.ledger().users > 0).unwrap_or(false);
                    if has_data && at.incoming().any(|node| *node == name(n)) {
                        return Some((
                            n,
                            self.world.all().into_iter().filter(|n| at.voters.contains(&name(*n))).collect(),
                        ));
                    }
                }
            }
            sleep(Duration::from_millis(1)).await;
        }
        None
    }

    /// The version of `user` in the replica on `cluster`, and the statuses and contacts there.
    fn content(&self, cluster: &Cluster, user: &UserId) -> Option<(u64, BTreeSet<(UserId, String)>)> {
        let read = cluster.partition(partition_of(user, self.world.partitions)).read(|view| {
            let history = view.history(user, 0, u64::MAX, None, ROWS_MAX).unwrap_or_default();
            let contacts = view.list(user, ListKind::Contacts, None, ROWS_MAX).unwrap_or_default();
            let texts = history.into_iter().filter_map(|entry| entry.text.map(|text| text.to_string()));
            let rows = texts.chain(contacts.into_iter().map(|(other, _)| other.to_string()));
            let version = view.record(user).ok().flatten().map_or(0, |record| record.shown.version);
            (version, rows.map(|row| (user.clone(), row)).collect())
        });
        read.ok()
    }

    /// The content of each running replica of `user` that the placement names.
    fn replicas(&self, user: &UserId) -> Vec<(u64, BTreeSet<(UserId, String)>)> {
        let (placement, id) = (placement(self.world), partition_of(user, self.world.partitions));
        let hosts = self
            .world
            .running()
            .into_iter()
            .filter(|(n, ..)| placement.partitions_hosted_by(&name(*n)).any(|of| of == id));
        hosts.filter_map(|(_, _, cluster)| self.content(&cluster, user)).collect()
    }

    fn highest_versions(&self) -> BTreeMap<UserId, u64> {
        let highest = |user| self.replicas(user).into_iter().map(|(version, _)| version).max().unwrap_or(0);
        self.users.iter().map(|user| (user.clone(), highest(user))).collect()
    }

    fn held_by_survivors(&self) -> BTreeSet<(UserId, String)> {
        self.users.iter().flat_map(|user| self.replicas(user)).flat_map(|(_, rows)| rows).collect()
    }

    fn held_by_all(&self) -> BTreeSet<(UserId, String)> {
        let common = |user| self.replicas(user).into_iter().map(|(_, rows)| rows).reduce(|one, other| &one & &other);
        self.users.iter().filter_map(common).flatten().collect()
    }

    /// The partitions that are served by a majority of survivors and are not changing their replicas.
    async fn with_quorum(&self, lost: &[u64]) -> BTreeSet<PartitionId> {
        let mut spared = BTreeSet::new();
        for (id, at) in placement(self.world).assignments() {
            let gone = lost.iter().filter(|n| at.voters.contains(&name(**n))).count();
            if at.target.is_none() && gone * 2 < at.voters.len() && is_served(self.world, id).await {
                spared.insert(id);
            }
        }
        spared
    }

    /// Repeats the repair until it is done, and interrupts it a few times. Returns the partitions that its last plans named.
    async fn repair(&self, lost: &[u64]) -> BTreeSet<PartitionId> {
        let survivors: Vec<u64> = self.world.all().into_iter().filter(|n| !lost.contains(n)).collect();
        let names: Arc<[NodeName]> = lost.iter().map(|n| name(*n)).collect();
        let (deadline, mut interruptions) = (Instant::now() + SETTLING_MAX, self.rng.within(0..5));
        let mut restarted = BTreeSet::new();
        while Instant::now() < deadline {
            self.pause(10..300).await;
            survivors.iter().for_each(|n| self.world.start(*n));
            let Some((n, incarnation, cluster)) = self.rng.one(&self.world.running()) else { continue };
            let mut max_wait = Duration::from_secs(30);
            if interruptions > 0 && self.rng.percent(60) {
                interruptions -= 1;
                max_wait = self.interrupt(&names).unwrap_or(max_wait);
            }
            let Ok(result) = timeout(max_wait, cluster.repair(&names, false)).await else { continue };
            self.world.note(format_args!("n{n} repairs: {result:?}"));
            let Some(plan) = result.ok().filter(|_| incarnation.is_alive()) else { continue };
            restarted.extend(plan.partitions.iter().map(|partition| partition.id));
            if plan.stage == RepairStage::Done {
                break;
            }
        }
        if Instant::now() >= deadline {
            self.world.record_violation("heals-without-help", "the repair did not finish".into());
        }
        for n in survivors {
            if let Some(incarnation) = self.world.incarnation(n) {
                incarnation.crash_plan(CrashPoint::Publish, u64::MAX, false);
            }
            self.world.start(n);
        }
        restarted
    }

    /// Disturbs the next step. Returns when its caller gives up, if that is the disturbance.
    fn interrupt(&self, lost: &Arc<[NodeName]>) -> Option<Duration> {
        let (_, incarnation, cluster) = self.rng.one(&self.world.running())?;
        match self.rng.within(0..4) {
            0 => return Some(Duration::from_millis(self.rng.within(240..290))),
            1 => {
                let lost = Arc::clone(lost);
                tokio::spawn(async move { cluster.repair(&lost, false).await });
            }
            _ => {
                let part = self.rng.one(&[
                    BatchPhase::Apply,
                    BatchPhase::Sync,
                    BatchPhase::Watermark,
                    BatchPhase::Acknowledge,
                ])?;
                incarnation.crash_plan(CrashPoint::Batch(part), self.rng.within(1..8), self.rng.percent(60));
            }
        }
        None
    }

    fn check_versions(
        &self,
        restarted: &BTreeSet<PartitionId>,
        spared: &BTreeSet<PartitionId>,
        before: &BTreeMap<UserId, u64>,
    ) {
        for (user, now) in self.highest_versions() {
            let (id, before) = (partition_of(&user, self.world.partitions), before[&user]);
            if spared.contains(&id) && now >= RESTORED_VERSION_GAP {
                self.world.record_violation(
                    "repair-spares-quorums",
                    format!("{id} kept its quorum, but {user} has version {now}"),
                );
            }
            // A replica that is still being rebuilt may show old versions, so only the leader's counts.
            let is_led = self.world.running().iter().any(|(_, _, cluster)| cluster.partition(id).confirmed().is_some());
            // A plan may name a group with a quorum, if the second survey then drops it.
            let is_restarted = restarted.contains(&id) && !spared.contains(&id);
            if is_restarted && is_led && (1..before + RESTORED_VERSION_GAP).contains(&now) {
                self.world
                    .record_violation("repair-raises-versions", format!("{user} had version {before} and has {now}"));
            }
        }
    }

    /// Starts all lost nodes again, sometimes out of reach of the survivors at first. They must stop serving.
    async fn bring_back(&self, lost: &[u64]) {
        let survivors: Vec<u64> = self.world.all().into_iter().filter(|n| !lost.contains(n)).collect();
        let is_cut_off = self.rng.percent(50);
        for n in lost {
            self.cut(*n, if is_cut_off { &survivors } else { &[] });
            self.world.leaving(*n);
            self.world.start(*n);
        }
        self.pause(0..6_000).await;
        self.world.net.heal(FAULT);
        sleep(Duration::from_secs(10)).await;
        for (n, ..) in
            self.world.running().into_iter().filter(|(n, _, cluster)| lost.contains(n) && !cluster.is_removed())
        {
            self.world.record_violation("lost-stay-fenced", format!("n{n} is running again"));
        }
    }
}
