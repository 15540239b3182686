//! Cuts single links between four to seven nodes, and sometimes kills a node. Every partition with a majority must keep serving.
//!
//! There are no other faults meanwhile, so it is known which partitions must serve, and by when.

use super::{
    run::{placement, within},
    world::{World, name},
};
use rollcall_presence::{MemberState, NodeName, PartitionId};
use rollcall_testkit::{
    network::LinkFault,
    reach::{READY_WITHIN, Reach, SERVES_WITHIN},
};
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// How many nodes such a cluster has.
pub(crate) const NODES: std::ops::Range<u64> = 4..8;
/// How much longer a cut lasts after it was checked, in milliseconds.
const LASTS_MS: std::ops::Range<u64> = 0..10_000;
/// How long a node has been dead when the links are cut, in milliseconds. It may or may not be declared dead by then.
const DEAD_MS: std::ops::Range<u64> = 0..9_000;
/// How long a home may take to confirm that it is the leader.
const CONFIRM: Duration = Duration::from_secs(1);
/// The number of a run's first cut.
const NUMBER: u64 = 1_000;

/// Cuts some links once or twice and checks which partitions are served, also with `check`. Returns how many links were cut.
pub(crate) async fn inject(world: &Arc<World>, check: impl AsyncFn(&Reach)) -> u64 {
    let mut count = 0;
    for number in NUMBER..=NUMBER + world.rng.within(0..2) {
        count += one(world, number, &check).await;
    }
    count
}

/// A cut in which a leader reaches only one node, which has no replica of its partition and can therefore not learn of a successor through
/// Raft. Another such node is cut off, so that the placement changes. `None` if there are too few nodes.
fn depose_leader(world: &World, all: &[u64]) -> Option<Reach> {
    let at = world.rng.one(&placement(world).partitions)?;
    let leader = all.iter().copied().find(|n| at.leader == Some(name(*n)))?;
    let mut others = all.iter().copied().filter(|n| !at.voters.contains(&name(*n)));
    let (bridge, lost) = others.next().zip(others.next())?;
    let links_of = |one: u64| all.iter().filter(move |n| **n != one).map(move |n| (one.min(*n), one.max(*n)));
    let cut = links_of(leader).filter(|(one, other)| *one != bridge && *other != bridge).chain(links_of(lost));
    Some(Reach { nodes: all.to_vec(), dead: None, cut: cut.collect() })
}

async fn one(world: &Arc<World>, number: u64, check: &impl AsyncFn(&Reach)) -> u64 {
    let all = world.all();
    let aimed = if world.features.deposed_leader && number == NUMBER { depose_leader(world, &all) } else { None };
    let dead = if aimed.is_none() && world.rng.percent(50) { world.rng.one(&all) } else { None };
    if let Some(dead) = dead {
        world.kill(dead, false);
        sleep(Duration::from_millis(world.rng.within(DEAD_MS))).await;
    }
    let reach = aimed.unwrap_or_else(|| Reach::draw(&all, dead, |below| world.rng.within(0..below)));
    world.note(format_args!("cut {number}: {reach:?}"));
    for (one, other) in &reach.cut {
        world.net.inject(number, (name(*one), name(*other)), LinkFault::CUT);
        world.net.inject(number, (name(*other), name(*one)), LinkFault::CUT);
    }
    sleep(SERVES_WITHIN).await;
    check_availability(world, &reach).await;
    tokio::join!(check(&reach), sleep(Duration::from_millis(world.rng.within(LASTS_MS))));
    world.net.heal(number);
    all.iter().for_each(|n| world.start(*n));
    world.note(format_args!("cut {number} ended"));
    if within(READY_WITHIN, || unready(world).is_empty()).await.is_none() {
        let (unready, within_s) = (unready(world), READY_WITHIN.as_secs());
        world.record_violation("heals-without-help", format!("{unready:?} are not ready {within_s} s after a cut"));
    }
    reach.cut.len() as u64
}

/// Checks that every group of voters with a majority has a confirmed leader, and that every node knows whether it reaches a majority.
async fn check_availability(world: &World, reach: &Reach) {
    let placement = placement(world);
    // 0 stands for a node that does not exist.
    let number = |of: &NodeName| reach.nodes.iter().copied().find(|n| name(*n) == *of).unwrap_or(0);
    for (id, at) in placement.assignments() {
        let voters: Vec<u64> = at.voters.iter().map(number).collect();
        if reach.serves(&voters) && !is_served(world, id).await {
            world.record_violation(
                "serves-in-a-cut",
                format!("{id} has no home although a majority of {voters:?} can reach each other"),
            );
        }
    }
    let running = world.running();
    if reach.leads_placement() && !running.iter().any(|(_, _, cluster)| cluster.quorum_contact().borrow().confirmed) {
        world.record_violation(
            "serves-in-a-cut",
            "the placement group has no leader although a majority of its voters can reach each other".into(),
        );
    }
    for (n, _, cluster) in running {
        let knows = cluster.quorum_contact().borrow().reaches_majority;
        if reach.is_in_touch(n).is_some_and(|is| is != knows) {
            world.record_violation("serves-in-a-cut", format!("n{n} is wrong about reaching a majority: {knows}"));
        }
    }
}

/// Whether a node can confirm that it is the home of the partition.
pub(crate) async fn is_served(world: &World, id: PartitionId) -> bool {
    for (_, _, cluster) in world.running() {
        if timeout(CONFIRM, cluster.partition(id).confirm()).await.is_ok_and(|confirmed| confirmed.is_ok()) {
            return true;
        }
    }
    false
}

/// The nodes that would not accept clients.
fn unready(world: &World) -> Vec<u64> {
    let running = world.running();
    let is_ready = |n: &u64| {
        let found = running.iter().find(|(of, ..)| of == n);
        found.is_some_and(|(_, _, cluster)| {
            let member = cluster.placement().borrow().members.get(&name(*n)).map(|member| member.state);
            cluster.quorum_contact().borrow().reaches_majority && member == Some(MemberState::Up)
        })
    };
    world.all().into_iter().filter(|n| !is_ready(n)).collect()
}
