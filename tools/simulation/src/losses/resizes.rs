//! Grows a cluster from one member to three and shrinks it again, with faults during each step. In the end, one of two members is lost
//! with its disk, and a repair continues with the other. Blocks are written throughout. Its checks:
//! - `nothing-is-lost`: every acknowledged block is kept.
//! - `two-disks`: one of two members acknowledges no write alone.
//! - `heals-without-help`: every join, removal and repair finishes.

use super::blocks::BlockWriter;
use crate::{
    faults::{self, degrade_links},
    lock,
    run::{SETTLING_MAX, settle},
    world::{World, name},
};
use rollcall_cluster::{AdminError, Cluster, repair::RepairStage};
use rollcall_testkit::network::LinkFault;
use std::{ops::Range, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// Identifies this module's link faults.
const FAULT: u64 = 5_000;
/// When a step begins, in milliseconds after the first fault may have.
const STEP_AFTER_MS: Range<u64> = 0..6_000;
/// How long an operator's request may take. One to a node that has died never ends.
const REQUEST_MAX: Duration = Duration::from_secs(15);
/// The checks that apply from the repair on. Those of clients know only versions that a command has produced, and a repair raises them all.
const AFTER_REPAIR: [&str; 5] =
    ["nothing-is-lost", "heals-without-help", "replicas-equal", "runs-on", "fenced-only-after-a-revert"];

#[derive(Debug, Clone, Copy)]
enum Step {
    Join,
    Remove,
}

/// Takes the cluster from one member through three to two, in half of the runs through one again. Returns how many faults took effect.
pub(crate) async fn grow_and_shrink(world: &Arc<World>) -> u64 {
    let steps = [Step::Join, Step::Join, Step::Remove, Step::Remove, Step::Join];
    let mut took_effect = 0;
    for (number, step) in steps.into_iter().take(if world.rng.percent(50) { 3 } else { 5 }).enumerate() {
        let blocks = BlockWriter::new(world, &format!("resized{number}-"));
        let work = async { tokio::join!(faults::inject(world), take(world, step)).0 };
        tokio::select! {
            faults = work => took_effect += faults,
            () = blocks.write(&world.rng) => {}
        }
        check_kept(world, &blocks).await;
        if !lock(&world.seen).violations.is_empty() {
            break;
        }
    }
    took_effect
}

async fn take(world: &Arc<World>, step: Step) {
    pause(world, STEP_AFTER_MS).await;
    world.note(format_args!("{step:?}, with the members {:?}", world.all()));
    match step {
        Step::Join => drop(world.join()),
        Step::Remove => {
            let Some(gone) = world.rng.one(&world.all()) else { return };
            world.leaving(gone);
            let remove = async |cluster: Arc<Cluster>| {
                matches!(cluster.remove(&name(gone)).await, Ok(()) | Err(AdminError::Unknown))
            };
            repeat(world, &format!("the removal of n{gone}"), remove).await;
        }
    }
}

/// Loses one of the two members for good, and repairs the cluster. Returns how many blocks were acknowledged around that.
pub(crate) async fn lose_one_of_two(world: &Arc<World>) -> u64 {
    let (blocks, all) = (BlockWriter::new(world, "repaired"), world.all());
    let Some(lost) = world.rng.one(&all) else { return 0 };
    let acknowledged = || lock(&blocks.acknowledged).len() as u64;
    let work = async {
        pause(world, 1_000..3_000).await;
        if world.rng.percent(50) {
            // Whatever the node acknowledges from now on is on its disk alone.
            degrade_links(world, FAULT, &all, lost, LinkFault::CUT);
            pause(world, 0..3_000).await;
        }
        world.kill(lost, true);
        world.leaving(lost);
        // Both disks may have a write whose acknowledgment is still on its way.
        let most = acknowledged() + 1;
        pause(world, 1_000..15_000).await;
        if acknowledged() > most {
            world.record_violation("two-disks", format!("blocks were acknowledged without n{lost}"));
        }
        lock(&world.seen).only_checks = Some(&AFTER_REPAIR);
        let repair = async |cluster: Arc<Cluster>| {
            cluster.repair(&[name(lost)], false).await.is_ok_and(|plan| plan.stage == RepairStage::Done)
        };
        repeat(world, "the repair", repair).await;
        pause(world, 1_000..2_000).await;
    };
    tokio::select! {
        () = work => {}
        () = blocks.write(&world.rng) => {}
    }
    check_kept(world, &blocks).await;
    acknowledged()
}

/// Sends an operator's request to random nodes until it succeeds.
async fn repeat(world: &World, what: &str, request: impl AsyncFn(Arc<Cluster>) -> bool) {
    let repeating = async {
        loop {
            if let Some((_, _, cluster)) = world.rng.one(&world.running())
                && timeout(REQUEST_MAX, request(cluster)).await == Ok(true)
            {
                return;
            }
            pause(world, 100..500).await;
        }
    };
    if timeout(SETTLING_MAX, repeating).await.is_err() {
        world.record_violation("heals-without-help", format!("{what} did not succeed"));
    }
}

/// Waits until the cluster has its members and every replica is in its place, and checks that no acknowledged block is missing.
async fn check_kept(world: &World, blocks: &BlockWriter) {
    settle(world, &blocks.users).await;
    let lost: Vec<_> = lock(&blocks.acknowledged).difference(&blocks.kept()).cloned().collect();
    if !lost.is_empty() {
        world.record_violation("nothing-is-lost", format!("{lost:?}"));
    }
}

async fn pause(world: &World, ms: Range<u64>) {
    sleep(Duration::from_millis(world.rng.within(ms))).await;
}
