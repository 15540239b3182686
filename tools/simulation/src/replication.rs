//! Changes the replication factor while faults happen, and checks that five replicas survive the loss of two nodes.

use super::{
    run::{SETTLING_MAX, heal, within},
    world::{World, name},
};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// How often a change is requested. Many requests are rejected, because nodes are down.
const ATTEMPTS: std::ops::Range<u64> = 2..7;
/// The longest pause before a request, in milliseconds. The short one reverses a change that is still in progress.
const PAUSES_MS: [u64; 3] = [300, 4_000, 4_000];
/// How long the placement group may take to commit again, with the longest election timeouts.
const FAILOVER_MAX: Duration = Duration::from_secs(30);

/// Alternates between three and five replicas. Returns how many changes were acknowledged.
pub(crate) async fn change_factor(world: &World) -> u64 {
    let (mut current, mut changes) = (world.replication_at_first, 0);
    for _ in 0..world.rng.within(ATTEMPTS) {
        let pause_ms = world.rng.one(&PAUSES_MS).map_or(0, |most| world.rng.within(0..most));
        sleep(Duration::from_millis(pause_ms)).await;
        let Some((n, _, cluster)) = world.rng.one(&world.running()) else { continue };
        let wanted = if current == 3 { 5 } else { 3 };
        let result = cluster.set_replication(wanted).await;
        world.note(format_args!("request to n{n} for {wanted} replicas: {result:?}"));
        if result.is_ok() {
            (current, changes) = (wanted, changes + 1);
        }
    }
    changes
}

/// Cuts the power of two nodes, and starts them again once every partition and the placement group work without them.
pub(crate) async fn lose_two_nodes(world: &Arc<World>) {
    for _ in 0..2 {
        if let Some((n, ..)) = world.rng.one(&world.running()) {
            world.kill(n, true);
        }
    }
    let healed_ms = heal(world).await;
    world.note(format_args!("all partitions serve {healed_ms} ms after the loss of two nodes"));
    let deadline = Instant::now() + FAILOVER_MAX;
    // This request changes nothing, but is committed.
    while let Some((n, _, cluster)) = world.rng.one(&world.running())
        && let Err(error) = cluster.undrain(&name(n)).await
    {
        if Instant::now() > deadline {
            world.record_violation("heals-without-help", format!("the placement group, without two nodes: {error}"));
            break;
        }
        sleep(Duration::from_millis(100)).await;
    }
    world.all().into_iter().for_each(|n| world.start(n));
    within(SETTLING_MAX, || world.running().len() == world.all().len()).await;
}
