//! Ends every second run of whole nodes by reverting disks to an earlier moment, and then follows the runbook.
//!
//! It follows the rest of the run and draws from its own generator, so it does not change what a seed does before. Its checks:
//! - `fenced-only-after-a-revert`: without a reverted disk, no node exits as an old copy or as diverged, and none warns of one. In every run.
//! - `old-copy-is-fenced`: while the members that have seen it further on are reachable, an old copy exits at every start.
//! - `nothing-is-lost`: if one disk is reverted and the members that have the data are reachable, every acknowledged write is kept.
//! - `committed-is-kept`: the cluster ends with everything that a running node, or a readmitted copy, had applied.
//! - `no-silent-loss`: if an acknowledged write is lost, a node has exited or warns, and a diverged node is named in a warning.
//! - `runbook-works`: after the runbook's steps, every partition has a leader and equal replicas, and nothing diverged is warned of.

use super::blocks::{BlockWriter, Blocks};
use crate::{
    faults::degrade_links,
    lock,
    run::{SETTLING_MAX, differences, is_settled, pending_changes, placement, within},
    world::{DiskCopy, OUTAGE_SEEDS, RESIZE_SEEDS, Refusal, World, cuts_links, name},
};
use rollcall_cluster::{PeerFindings, readmit};
use rollcall_testkit::{network::LinkFault, rng::SeededRng};
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::sleep;

/// Identifies this module's link faults.
const FAULT: u64 = 4_000;
/// How long a node may take to start, be judged and exit.
const VERDICT_MAX: Duration = Duration::from_secs(15);
/// The checks that hold although a quorum has forgotten entries.
const CHECKS: [&str; 7] = [
    "old-copy-is-fenced",
    "nothing-is-lost",
    "committed-is-kept",
    "no-silent-loss",
    "runbook-works",
    "starts-again",
    "runs-on",
];

/// Whether `seed` ends with reverted disks.
pub(crate) fn is_drawn(seed: u64) -> bool {
    seed % 2 == 1 && !cuts_links(seed) && !OUTAGE_SEEDS.contains(&seed) && !RESIZE_SEEDS.contains(&seed)
}

/// How many disks are reverted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Extent {
    One,
    Most,
    All,
}

/// What happens in a seed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    extent: Extent,
    /// Whether the nodes that have the data are away when the old copies start.
    hides_witnesses: bool,
    /// Whether the copy is only a moment old, so that perhaps no member has seen the node further on.
    is_recent: bool,
}

impl Plan {
    pub(crate) fn of(seed: u64) -> Self {
        let rng = SeededRng::new(seed ^ 0x706c_616e);
        let extent = rng.one(&[Extent::One, Extent::One, Extent::One, Extent::Most, Extent::Most, Extent::All]);
        let extent = extent.unwrap_or(Extent::One);
        let hides_witnesses = extent != Extent::All && rng.percent(50);
        Self { extent, hides_witnesses, is_recent: extent == Extent::One && !hides_witnesses && rng.percent(40) }
    }

    pub(crate) fn must_fence(self) -> bool {
        self.extent != Extent::All && !self.hides_witnesses && !self.is_recent
    }

    pub(crate) fn may_fork(self) -> bool {
        self.hides_witnesses
    }
}

/// Checks that no node suspects a peer, in a run without a reverted disk.
pub(crate) fn check_no_findings(world: &World) {
    for (n, _, cluster) in world.running() {
        if cluster.peer_findings() != PeerFindings::default() {
            world.record_violation("fenced-only-after-a-revert", format!("n{n} warns: {:?}", cluster.peer_findings()));
        }
    }
}

struct Scenario {
    world: Arc<World>,
    plan: Plan,
    rng: SeededRng,
    blocks: BlockWriter,
    /// What each node has applied to the disk that it has now.
    applied: Mutex<BTreeMap<u64, Blocks>>,
}

/// Reverts disks under load, follows the runbook, and checks the result. Returns the run's statistics.
pub(crate) async fn revert_and_check(world: &Arc<World>, seed: u64) -> Vec<(&'static str, u64)> {
    let scenario = Arc::new(Scenario {
        world: Arc::clone(world),
        plan: Plan::of(seed),
        rng: SeededRng::new(seed ^ 0x7265_7665_7274),
        blocks: BlockWriter::new(world, "reverted"),
        applied: Mutex::default(),
    });
    let writer = Arc::clone(&scenario);
    let writing = tokio::spawn(async move { writer.blocks.write(&writer.rng).await });
    let reverted = scenario.revert().await;
    sleep(VERDICT_MAX).await;
    let (refusals, is_loud) = (scenario.refusals(), scenario.is_loud());
    scenario.check_fenced(&reverted).await;
    let is_served = scenario.follow_runbook(&reverted).await;
    writing.abort();
    let lost = if is_served { scenario.check_content(is_loud).await } else { 0 };
    let count = |wanted| refusals.values().filter(|refusal| **refusal == wanted).count() as u64;
    vec![
        ("reverted_disks", reverted.len() as u64),
        ("fenced_copies", count(Refusal::OldCopy)),
        ("diverged_nodes", count(Refusal::Diverged)),
        ("blocks_around_reverts", lock(&scenario.blocks.acknowledged).len() as u64),
        ("blocks_lost_with_warning", lost),
    ]
}

impl Scenario {
    async fn pause(&self, ms: Range<u64>) {
        sleep(Duration::from_millis(self.rng.within(ms))).await;
    }

    /// Stops node `n` with SIGTERM or a kill.
    async fn stop(&self, n: u64) {
        if self.rng.percent(50) {
            self.world.shut_down(n).await;
        }
        self.world.kill(n, false);
    }

    /// Copies the disks of `nodes` at different moments. Returns each copy with what it is certain to have applied.
    async fn copy_disks(&self, nodes: &[u64]) -> Vec<(u64, DiskCopy, Blocks)> {
        let mut copies = Vec::new();
        for n in nodes {
            // A replica records a commit with the next batch.
            let content = self.blocks.content(*n);
            self.pause(300..1_500).await;
            copies.extend(self.world.copy_disk(*n, self.rng.percent(50)).map(|copy| (*n, copy, content)));
        }
        copies
    }

    /// Reverts disks as the plan says, and starts all nodes again. Returns the reverted nodes.
    async fn revert(&self) -> Vec<u64> {
        let (world, mut others) = (&self.world, self.world.all());
        let count = match self.plan.extent {
            Extent::One => 1,
            Extent::Most => others.len() / 2 + 1,
            Extent::All => others.len(),
        };
        // One node has to remain that knows better.
        let count = if self.plan.extent == Extent::All { count } else { count.min(others.len() - 1) };
        let take = |others: &mut Vec<u64>| others.remove(self.rng.within(0..others.len() as u64) as usize);
        let reverted: Vec<u64> = (0..count).map(|_| take(&mut others)).collect();
        let lagging = (others.len() > 1 && self.rng.percent(75)).then(|| take(&mut others));
        world.note(format_args!("{:?}: reverting {reverted:?}, while {lagging:?} is in maintenance", self.plan));
        self.pause(500..2_000).await;
        if let Some(lagging) = lagging {
            self.stop(lagging).await;
            self.pause(0..4_000).await;
        }
        let copies = self.copy_disks(&reverted).await;
        if !self.plan.is_recent {
            self.go_on(&reverted).await;
        }
        self.pause(0..400).await;
        for n in &others {
            lock(&self.applied).insert(*n, self.blocks.content(*n));
        }
        if self.plan.hides_witnesses {
            self.hide(&others).await;
        }
        if self.plan.extent != Extent::One || self.plan.hides_witnesses {
            lock(&world.seen).only_checks = Some(&CHECKS);
        }
        for (n, copy, content) in copies {
            world.revert_disk(n, copy);
            lock(&self.applied).insert(n, content);
        }
        self.restart(&reverted, lagging).await;
        if self.plan.hides_witnesses {
            self.pause(4_000..15_000).await;
            world.net.heal(FAULT);
            others.iter().for_each(|n| world.start(*n));
        }
        reverted
    }

    /// Lets the copied nodes sync more, until every running member has stored that. A restart moves on the terms too.
    async fn go_on(&self, copied: &[u64]) {
        if let Some(n) = self.rng.one(copied).filter(|_| self.rng.percent(30)) {
            self.stop(n).await;
            self.world.start(n);
        }
        let before = lock(&self.blocks.acknowledged).len();
        within(VERDICT_MAX, || lock(&self.blocks.acknowledged).len() > before + 10).await;
        // Also a node that has no replica of a partition syncs this.
        if let Some((_, _, cluster)) = self.rng.one(&self.world.running()) {
            cluster.report(rollcall_presence::EventReport::BackupConfirmed).await;
        }
        self.pause(3_000..5_000).await;
    }

    /// Kills or cuts off the nodes that know better.
    async fn hide(&self, witnesses: &[u64]) {
        for n in witnesses {
            degrade_links(&self.world, FAULT, &self.world.all(), *n, LinkFault::CUT);
        }
        // Until they have recorded what they have applied.
        sleep(Duration::from_secs(1)).await;
        for n in witnesses.iter().filter(|_| self.rng.percent(50)) {
            self.world.kill(*n, self.rng.percent(50));
        }
    }

    /// Starts the reverted nodes and the one in maintenance, in any order. A reverted one may first start a few times in isolation.
    async fn restart(&self, reverted: &[u64], lagging: Option<u64>) {
        let world = &self.world;
        if self.plan.extent == Extent::All {
            reverted.iter().for_each(|n| self.readmit(*n));
        } else if let Some(n) = self.rng.one(reverted).filter(|_| self.rng.percent(30)) {
            degrade_links(world, FAULT + 1, &world.all(), n, LinkFault::CUT);
            for _ in 0..self.rng.within(1..5) {
                world.start(n);
                self.pause(500..3_000).await;
                world.kill(n, false);
            }
            world.net.heal(FAULT + 1);
        }
        let mut left: Vec<u64> = reverted.iter().copied().chain(lagging).collect();
        let spread_ms = self.rng.one(&[1, 1_000, 4_000]).unwrap_or(1);
        while !left.is_empty() {
            world.start(left.remove(self.rng.within(0..left.len() as u64) as usize));
            self.pause(0..spread_ms).await;
        }
    }

    fn readmit(&self, n: u64) {
        self.world.note(format_args!("n{n} is readmitted"));
        if let Err(error) = readmit::mark(&self.world.next_dir(n)) {
            panic!("cannot readmit n{n}: {error}");
        }
    }

    fn refusals(&self) -> BTreeMap<u64, Refusal> {
        lock(&self.world.refusals).clone().unwrap_or_default()
    }

    fn findings(&self) -> Vec<PeerFindings> {
        self.world.running().into_iter().map(|(_, _, cluster)| cluster.peer_findings()).collect()
    }

    /// Whether an operator knows that something is wrong.
    fn is_loud(&self) -> bool {
        let warns = self.findings().iter().any(|findings| *findings != PeerFindings::default());
        self.plan.extent == Extent::All || warns || !self.refusals().is_empty()
    }

    /// Checks who has exited, and that a restart changes nothing about that.
    async fn check_fenced(&self, reverted: &[u64]) {
        let (world, before) = (&self.world, self.refusals());
        before.keys().for_each(|n| world.start(*n));
        within(VERDICT_MAX, || self.refusals() == before).await;
        let (refusals, findings) = (self.refusals(), self.findings());
        let violation = |check, text: &str| world.record_violation(check, format!("{text}: {before:?}, {refusals:?}"));
        if before.iter().any(|(n, refusal)| refusals.get(n) != Some(refusal)) {
            violation("old-copy-is-fenced", "a node has started at its second attempt");
        }
        if self.plan.must_fence() && reverted.iter().any(|n| refusals.get(n) != Some(&Refusal::OldCopy)) {
            violation("old-copy-is-fenced", "an old copy is running");
        }
        for (n, refusal) in &refusals {
            if *refusal == Refusal::OldCopy && !reverted.contains(n)
                || *refusal == Refusal::Diverged && !self.plan.may_fork()
            {
                violation("old-copy-is-fenced", "a node with its current disk has exited");
            }
            if *refusal == Refusal::Diverged && !findings.iter().any(|it| it.diverged.contains(&name(*n))) {
                violation("no-silent-loss", "no node warns of a diverged one");
            }
        }
    }

    /// Readmits the fenced nodes if most were reverted, and removes the nodes that have exited otherwise. Returns whether the cluster works.
    async fn follow_runbook(&self, reverted: &[u64]) -> bool {
        let world = &self.world;
        if reverted.len() > 1 {
            for (n, _) in self.refusals().into_iter().filter(|(_, refusal)| *refusal == Refusal::OldCopy) {
                self.readmit(n);
                world.start(n);
            }
            sleep(VERDICT_MAX).await;
        }
        // Removed nodes may leave a group without a quorum. A repair also finishes removals that need none.
        let lost: Vec<u64> = self.refusals().into_keys().collect();
        let names: Vec<_> = lost.iter().map(|n| name(*n)).collect();
        lost.iter().for_each(|n| world.leaving(*n));
        let is_gone = || names.iter().all(|name| !placement(world).members.contains_key(name));
        for attempt in 0..60 {
            let Some((n, _, cluster)) = self.rng.one(&world.running()).filter(|_| !is_gone()) else { break };
            if let ([only], ..10) = (&names[..], attempt) {
                let removed = cluster.remove(only).await;
                world.note(format_args!("n{n} removes {only}: {removed:?}"));
            } else {
                let plan = cluster.repair(&names, false).await;
                world.note(format_args!("n{n} repairs: {plan:?}"));
            }
            sleep(Duration::from_secs(2)).await;
        }
        let is_quiet = || self.findings().iter().all(|it| it.diverged.is_empty() && it.conflicting.is_empty());
        let works = within(SETTLING_MAX, || is_settled(world) && is_quiet()).await.is_some();
        if !works {
            world.record_violation("runbook-works", format!("{:?} {:?}", pending_changes(world), self.findings()));
        }
        works
    }

    /// Checks what the cluster has kept. Returns how many acknowledged writes are lost.
    async fn check_content(&self, is_loud: bool) -> u64 {
        let world = &self.world;
        if within(SETTLING_MAX, || differences(world, &self.blocks.users).is_none()).await.is_none() {
            world.record_violation("runbook-works", format!("{:?}", differences(world, &self.blocks.users)));
        }
        let kept = self.blocks.kept();
        // The nodes that have exited are no members anymore.
        for (n, applied) in lock(&self.applied).iter().filter(|(n, _)| world.all().contains(n)) {
            if let Some(missing) = applied.difference(&kept).next() {
                world.record_violation(
                    "committed-is-kept",
                    format!("n{n} had applied {missing:?}, and is still a member"),
                );
            }
        }
        let lost: Vec<_> = lock(&self.blocks.acknowledged).difference(&kept).cloned().collect();
        if !lost.is_empty() && self.plan.extent == Extent::One && !self.plan.hides_witnesses {
            world.record_violation("nothing-is-lost", format!("{lost:?}"));
        } else if !lost.is_empty() && !is_loud {
            world.record_violation("no-silent-loss", format!("{lost:?}"));
        }
        lost.len() as u64
    }
}
