//! Injects random faults. They start one after the other and each lasts for a while.

use super::{
    incarnation::{CrashPoint, Pause},
    world::{Scope, World, name},
};
use rollcall_cluster::{AdminError, BatchPhase, Role};
use rollcall_presence::PartitionId;
use rollcall_testkit::network::LinkFault;
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// How long a fault lasts, in milliseconds.
const LASTS_MS: std::ops::Range<u64> = 300..7_000;
/// How long a quarter of the cuts and kills of whole nodes last, in milliseconds: until the node is declared dead, sends its clients away,
/// or outlasts their grace period.
const LONG_MS: std::ops::Range<u64> = 7_000..25_000;
/// How long a partition has no quorum, in milliseconds: often for longer than the grace period.
const NO_QUORUM_MS: std::ops::Range<u64> = 5_000..35_000;
/// The pause before the next fault starts, in milliseconds. It is shorter than most faults, so they overlap.
const PAUSE_MS: std::ops::Range<u64> = 500..4_000;
/// How far a wrong clock is off, in milliseconds. Nodes with such clocks are given no partitions to lead. A clock that is an hour ahead can
/// leave a partition's time in the future until that is corrected.
const SKEWS_MS: [i64; 3] = [SMALL_SKEW_MS, -SMALL_SKEW_MS, 3_600_000];
pub(crate) const SMALL_SKEW_MS: i64 = 3_000;

/// How long clients work before and after the only fault of a run, so that they have joined their rooms, and have resumed.
const AROUND_OUTAGE: Duration = Duration::from_secs(8);

/// The bandwidth of half of the slow links.
const THIN_BYTES_PER_S: u64 = 32_000;

/// How long a resumed machine stays unreachable, in milliseconds, since its links must be opened again.
const RELINK_MS: std::ops::Range<u64> = 0..3_000;

#[derive(Debug, Clone, Copy)]
enum Fault {
    CutOneWay,
    CutOffHome,
    CutOffOne,
    Lossy,
    Slow,
    Hold,
    StallDisk,
    Kill,
    KillHome,
    LoseQuorum,
    PowerCut,
    PowerCutOfAll,
    CrashAtPoint,
    WrongClock,
    Join,
    Remove,
    Drain,
    Pause(Pause),
    ShutDown,
    ResetLanes,
}

const ALL: [Fault; 20] = [
    Fault::CutOneWay,
    Fault::CutOffHome,
    Fault::CutOffHome,
    Fault::CutOffOne,
    Fault::Lossy,
    Fault::Slow,
    Fault::Hold,
    Fault::Hold,
    Fault::StallDisk,
    Fault::Kill,
    Fault::PowerCut,
    Fault::PowerCutOfAll,
    Fault::PowerCutOfAll,
    Fault::CrashAtPoint,
    Fault::CrashAtPoint,
    Fault::CrashAtPoint,
    Fault::WrongClock,
    Fault::Join,
    Fault::Remove,
    Fault::Drain,
];

/// Faults that matter only above the cluster layer, and one more chance of those that cost a node its clients.
const OF_WHOLE_NODES: [Fault; 7] = [
    Fault::Pause(Pause::Process),
    Fault::Pause(Pause::Machine),
    Fault::ShutDown,
    Fault::ShutDown,
    Fault::ResetLanes,
    Fault::Kill,
    Fault::CutOffHome,
];

/// Faults that end a room's home together with the nodes of its members. Seeds with a room webhook have more of them.
const OF_ROOM_WEBHOOKS: [Fault; 2] = [Fault::KillHome, Fault::PowerCutOfAll];

/// The moments at which a node can be made to die.
const CRASH_POINTS: [CrashPoint; 5] = [
    CrashPoint::Batch(BatchPhase::Apply),
    CrashPoint::Batch(BatchPhase::Sync),
    CrashPoint::Batch(BatchPhase::Watermark),
    CrashPoint::Batch(BatchPhase::Acknowledge),
    CrashPoint::Publish,
];

/// Injects a few faults and waits until all are over and every node has been started again. Returns how many faults took effect.
pub(crate) async fn inject(world: &Arc<World>) -> u64 {
    if world.is_outage {
        sleep(AROUND_OUTAGE).await;
        let took_effect = one(world, 0, Fault::PowerCutOfAll, Duration::from_millis(world.rng.within(LASTS_MS))).await;
        sleep(AROUND_OUTAGE).await;
        return took_effect.into();
    }
    let count = world.rng.within(if world.resizes { 1..4 } else { 3..7 });
    let mut under_way = Vec::new();
    for number in 0..count {
        sleep(Duration::from_millis(world.rng.within(PAUSE_MS))).await;
        if let Some((fault, lasts)) = draw(world) {
            let world = Arc::clone(world);
            under_way.push(tokio::spawn(async move { one(&world, number, fault, lasts).await }));
        }
    }
    let mut took_effect = 0;
    for fault in under_way {
        // If the task panicked, the panic hook has already recorded it.
        took_effect += u64::from(fault.await.unwrap_or(true));
    }
    // A node whose chosen moment never came must not die later.
    for n in world.all() {
        if let Some(incarnation) = world.incarnation(n) {
            incarnation.crash_plan(CrashPoint::Publish, u64::MAX, false);
        }
        world.start(n);
    }
    took_effect
}

/// Draws a fault and its duration.
fn draw(world: &World) -> Option<(Fault, Duration)> {
    let (rng, is_whole) = (&world.rng, world.scope == Scope::WholeNodes);
    if world.loses_quorums && rng.percent(25) {
        return Some((Fault::LoseQuorum, Duration::from_millis(rng.within(NO_QUORUM_MS))));
    }
    let fault = if world.suspends && rng.percent(50) {
        Fault::Pause(Pause::Machine)
    } else if world.room_receiver.is_some() && rng.percent(25) {
        rng.one(&OF_ROOM_WEBHOOKS)?
    } else if is_whole && rng.percent(35) {
        rng.one(&OF_WHOLE_NODES)?
    } else {
        rng.one(&ALL)?
    };
    // Those runs choose their members themselves, and fewer than three nodes cannot identify a wrong clock.
    if world.resizes && matches!(fault, Fault::Join | Fault::Remove | Fault::WrongClock) {
        return draw(world);
    }
    let may_last = matches!(
        fault,
        Fault::CutOneWay | Fault::CutOffHome | Fault::CutOffOne | Fault::Kill | Fault::KillHome | Fault::PowerCut
    );
    let lasts_ms = rng.within(if is_whole && may_last && rng.percent(25) { LONG_MS } else { LASTS_MS });
    Some((fault, Duration::from_millis(lasts_ms)))
}

/// Injects one fault and ends it. Returns whether it took effect.
async fn one(world: &Arc<World>, number: u64, fault: Fault, lasts: Duration) -> bool {
    let all = world.all();
    let Some(n) = world.rng.one(&all) else { return false };
    let victim = match fault {
        Fault::CutOffHome | Fault::KillHome | Fault::Hold | Fault::Pause(_) => home(world).unwrap_or(n),
        _ => n,
    };
    world.note(format_args!("fault {number}: {fault:?} of n{victim} for {} ms", lasts.as_millis()));
    let (mut took_effect, doomed) = (true, world.incarnation(victim));
    match fault {
        Fault::CutOneWay => {
            if let Some(other) = world.rng.one(&others(&all, victim)) {
                world.net.inject(number, (name(victim), name(other)), LinkFault::CUT);
            }
        }
        Fault::CutOffHome | Fault::CutOffOne => degrade_links(world, number, &all, victim, LinkFault::CUT),
        Fault::Lossy => {
            let lost_percent = world.rng.within(5..60);
            degrade_links(world, number, &all, victim, LinkFault { lost_percent, ..LinkFault::default() });
        }
        Fault::Slow => {
            let slow_ms = world.rng.within(20..400);
            let bytes_per_s = slow_ms.is_multiple_of(2).then_some(THIN_BYTES_PER_S);
            degrade_links(world, number, &all, victim, LinkFault { slow_ms, bytes_per_s, ..LinkFault::default() });
        }
        Fault::Hold => {
            let held_until_ms = world.now() / 1_000 + lasts.as_millis() as u64;
            degrade_links(world, number, &all, victim, LinkFault { held_until_ms, ..LinkFault::default() });
        }
        Fault::StallDisk => {
            let until = world.now() + lasts.as_micros() as u64;
            took_effect = doomed.as_ref().map(|incarnation| incarnation.stall(until)).is_some();
        }
        Fault::Kill | Fault::KillHome => took_effect = world.kill(victim, false),
        Fault::LoseQuorum => took_effect = lose_quorum(world, number, &all).is_some(),
        Fault::PowerCut => took_effect = world.kill(victim, true),
        Fault::PowerCutOfAll => took_effect = all.iter().filter(|n| world.kill(**n, true)).count() > 0,
        Fault::CrashAtPoint => {
            if let (Some(incarnation), Some(moment)) = (world.incarnation(victim), world.rng.one(&CRASH_POINTS)) {
                incarnation.crash_plan(moment, world.rng.within(1..30), world.rng.percent(60));
            }
        }
        Fault::WrongClock => {
            world.skew(victim, world.rng.one(&SKEWS_MS).unwrap_or_default());
        }
        Fault::Join => took_effect = world.join(),
        Fault::Remove => took_effect = remove(world, &all).await,
        Fault::Drain => took_effect = drain(world, victim).await,
        Fault::ShutDown => took_effect = world.shut_down(victim).await,
        Fault::ResetLanes => world.net.reset_lanes(&name(victim)),
        Fault::Pause(kind) => {
            degrade_links(world, number, &all, victim, LinkFault::CUT);
            took_effect = pause(world, victim, kind, lasts).await;
        }
    }
    // After a paused node resumes, its links stay down a little longer.
    sleep(if matches!(fault, Fault::Pause(_)) { Duration::from_millis(world.rng.within(RELINK_MS)) } else { lasts })
        .await;
    if let (Fault::CrashAtPoint, Some(incarnation)) = (fault, doomed) {
        took_effect = incarnation.crashed_as_planned();
    }
    end(world, number, fault, victim, all).await;
    took_effect
}

/// Undoes a fault, and starts the nodes that it has killed. `all` are the nodes from when it began.
async fn end(world: &Arc<World>, number: u64, fault: Fault, victim: u64, all: Vec<u64>) {
    world.net.heal(number);
    world.skew(victim, 0);
    if matches!(fault, Fault::PowerCutOfAll | Fault::LoseQuorum) {
        for n in all {
            sleep(Duration::from_millis(world.rng.within(0..1_000))).await;
            world.start(n);
        }
    } else if world.all().contains(&victim) {
        world.start(victim);
    }
    world.note(format_args!("fault {number} ended"));
}

fn others(all: &[u64], but: u64) -> Vec<u64> {
    all.iter().copied().filter(|n| *n != but).collect()
}

/// Harms both directions between `victim` and each other node.
pub(crate) fn degrade_links(world: &Arc<World>, number: u64, all: &[u64], victim: u64, ill: LinkFault) {
    for other in others(all, victim) {
        world.net.inject(number, (name(victim), name(other)), ill);
        world.net.inject(number, (name(other), name(victim)), ill);
    }
}

/// A node that considers itself the home of a random partition.
pub(crate) fn home(world: &Arc<World>) -> Option<u64> {
    let id = PartitionId(u16::try_from(world.rng.within(0..u64::from(world.partitions))).ok()?);
    let is_home =
        |cluster: &rollcall_cluster::Cluster| matches!(&*cluster.partition(id).role().borrow(), Role::Leader { .. });
    world.running().into_iter().find(|(_, _, cluster)| is_home(cluster)).map(|(n, ..)| n)
}

/// Kills or cuts off all voters of a random partition but one.
fn lose_quorum(world: &Arc<World>, number: u64, all: &[u64]) -> Option<()> {
    let (_, _, cluster) = world.rng.one(&world.running())?;
    let voters = world.rng.one(&cluster.placement().borrow().partitions)?.voters;
    let voters: Vec<u64> = all.iter().copied().filter(|n| voters.contains(&name(*n))).collect();
    for victim in others(&voters, world.rng.one(&voters)?) {
        world.note(format_args!("fault {number} hits n{victim}"));
        if world.rng.percent(50) {
            world.kill(victim, false);
        } else {
            degrade_links(world, number, all, victim, LinkFault::CUT);
        }
    }
    Some(())
}

/// Pauses a node for a while.
async fn pause(world: &Arc<World>, victim: u64, kind: Pause, lasts: Duration) -> bool {
    let Some(incarnation) = world.incarnation(victim) else { return false };
    incarnation.stall(world.now() + lasts.as_micros() as u64);
    incarnation.set_pause(Some(kind), world.now());
    sleep(lasts).await;
    incarnation.set_pause(None, world.now());
    world.note(format_args!("n{victim} resumes"));
    true
}

/// Drains a node, and then kills it. Its next start cancels the drain.
async fn drain(world: &Arc<World>, victim: u64) -> bool {
    let Some((n, _, cluster)) = world.rng.one(&world.running()) else { return false };
    let asked = cluster.drain(&name(victim)).await;
    world.note(format_args!("request to n{n} to drain n{victim}: {asked:?}"));
    sleep(Duration::from_secs(2)).await;
    world.kill(victim, false);
    true
}

/// Removes a node permanently if there are more than three. The first two always stay, since joining nodes connect to them.
async fn remove(world: &Arc<World>, all: &[u64]) -> bool {
    let Some(gone) = world.rng.one(&others(&others(all, 1), 2)).filter(|_| all.len() > 3) else { return false };
    let Some((_, _, cluster)) = world.rng.one(&world.running()) else { return false };
    match cluster.remove(&name(gone)).await {
        Ok(()) => world.note(format_args!("n{gone} was removed")),
        Err(AdminError::OutcomeUnknown) => world.note(format_args!("n{gone} may have been removed")),
        Err(_) => return false,
    }
    world.leaving(gone);
    true
}
