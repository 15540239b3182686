//! Starts each fault and takes it back.

use super::{
    FaultKind, Injected, PlannedFault,
    cut_links::{self, CutLinks},
    delay::{Delay, SlowLink},
    host::{
        equipment::{FaultEquipment, signal},
        volume::SlowDisk,
    },
    members::ClusterMembers,
    reverted_disk, store_damage,
    stutter::Stutter,
};
use rollcall_tests::{
    Socket,
    history::{FaultId, Micros},
    looked_for,
};
use serde_json::json;
use std::time::Duration;
use tokio::time::timeout;

/// How many connections the fault `slow-readers` opens.
const SLOW_READERS: usize = 20;
/// How long one of them may take to connect.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// How long the scrub of a store may take. It pauses most of the time, and preloaded users make the store large.
const SCRUB_MAX: Duration = Duration::from_secs(300);
/// The percentage of packets that are lost.
const LOSS_PERCENT: u32 = 30;
/// How far a clock is set off, in seconds.
const HOUR_S: i64 = 3_600;

/// What must be undone when a fault ends.
#[derive(Debug)]
enum HeldFault {
    /// Killed nodes.
    Down(Vec<usize>),
    /// Killed nodes whose disks lost power.
    Dark(Vec<usize>),
    Paused(usize),
    Stuttering(Stutter),
    /// Packet rules at these nodes.
    Rules(Vec<usize>),
    /// Cut links, and perhaps a dead node.
    Links(CutLinks),
    /// Packet rules at these nodes, and the proxies that they redirect to.
    Slowed(Vec<usize>, Vec<Delay>),
    Full(usize),
    Frozen(usize),
    SlowDisk(SlowDisk),
    Skewed(usize),
    /// A stopped node with a damaged store.
    Damaged(usize),
    /// A stopped node without a store.
    Wiped(usize),
    /// A stopped node with an old copy of its data directory.
    Reverted(usize),
    Joined(usize),
    Slow(Vec<Socket>),
    Nothing,
}

/// A fault that is in effect.
#[derive(Debug)]
pub(super) struct Active {
    kind: FaultKind,
    fault: FaultId,
    start: Micros,
    struck: Vec<usize>,
    held: HeldFault,
}

/// Starts a fault.
///
/// # Errors
/// Why it could not be started.
pub(super) async fn begin(
    members: &mut ClusterMembers,
    equipment: &FaultEquipment,
    step: PlannedFault,
    users: &[String],
) -> Result<Active, String> {
    let kind = step.kind;
    let struck = victims(members, kind, step.draw).await?;
    let names = members.names(&struck);
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    if kind == FaultKind::RevertedDisk {
        reverted_disk::take_snapshot(members, struck[0]).await?;
    }
    let start = members.recorder.now();
    // Checkers rely on kills, pauses and cuts being in effect from the recorded start, so these are recorded afterwards. Every other fault
    // is recorded before it starts, so that no checker takes the time of its injection for a calm one.
    let early = (!kind.takes_effect_at_once()).then(|| members.recorder.fault_begins(kind.recorded(), &names));
    let held = strike(members, equipment, step, &struck, users).await;
    let fault = early.unwrap_or_else(|| members.recorder.fault_begins(kind.recorded(), &names));
    let held = held.inspect_err(|_| members.recorder.fault_ends(fault))?;
    let struck = if kind.spares_nodes() { Vec::new() } else { struck };
    members.struck.extend(&struck);
    Ok(Active { kind, fault, start, struck, held })
}

/// The nodes that a fault hits. For a cut these are the smaller side.
async fn victims(members: &ClusterMembers, kind: FaultKind, draw: u64) -> Result<Vec<usize>, String> {
    let none = || format!("{kind}: no healthy node");
    match kind {
        FaultKind::KillAll
        | FaultKind::PowerCutAll
        | FaultKind::Loss
        | FaultKind::CutSockets
        | FaultKind::CutBridge
        | FaultKind::CutAll
        | FaultKind::CutLinks => Ok(members.all()),
        // A rolling restart records each restarted node as a separate fault.
        FaultKind::RollingRestart | FaultKind::JoinAndLeave | FaultKind::SlowReaders => Ok(Vec::new()),
        FaultKind::KillHome | FaultKind::CutHome => Ok(vec![members.home_of_most().await.ok_or_else(none)?]),
        FaultKind::CutMinority => {
            let mut side = members.all();
            let count = (side.len() - 1) / 2;
            let turn = usize::try_from(draw % 64).unwrap_or(0) % side.len();
            side.rotate_left(turn);
            side.truncate(count);
            Ok(side)
        }
        _ => Ok(vec![members.any_sound(draw).ok_or_else(none)?]),
    }
}

async fn strike(
    members: &mut ClusterMembers,
    equipment: &FaultEquipment,
    step: PlannedFault,
    struck: &[usize],
    users: &[String],
) -> Result<HeldFault, String> {
    let first = struck.first().copied().unwrap_or(0);
    Ok(match step.kind {
        FaultKind::Kill | FaultKind::KillHome | FaultKind::KillAll => {
            struck.iter().for_each(|at| members.kill(*at));
            HeldFault::Down(struck.to_vec())
        }
        FaultKind::PauseLease | FaultKind::PauseTtl => {
            signal("STOP", members.cluster.node(first).process())?;
            HeldFault::Paused(first)
        }
        FaultKind::Stutter => HeldFault::Stuttering(Stutter::begin(members.cluster.node(first).process())),
        FaultKind::PowerCut | FaultKind::PowerCutAll => {
            let volumes = equipment.volumes.as_ref().ok_or("no disks")?;
            struck.iter().try_for_each(|at| volumes.cut_power(*at))?;
            struck.iter().for_each(|at| members.kill(*at));
            HeldFault::Dark(struck.to_vec())
        }
        FaultKind::FullDisk => {
            equipment.volumes.as_ref().ok_or("no disks")?.fill(first)?;
            HeldFault::Full(first)
        }
        FaultKind::FrozenDisk => {
            equipment.volumes.as_ref().ok_or("no disks")?.freeze(first)?;
            HeldFault::Frozen(first)
        }
        FaultKind::SlowDisk => HeldFault::SlowDisk(equipment.volumes.as_ref().ok_or("no disks")?.slow_down(first)),
        FaultKind::ClockJump => {
            let seconds = if step.draw.is_multiple_of(2) { HOUR_S } else { -HOUR_S };
            equipment.clocks.as_ref().ok_or("no clocks")?.set(first, seconds)?;
            HeldFault::Skewed(first)
        }
        FaultKind::TornTail | FaultKind::FlippedBits => {
            members.kill(first);
            let data = members.cluster.node(first).data.clone();
            let damage = if step.kind == FaultKind::TornTail { store_damage::tear } else { store_damage::flip };
            eprintln!("  {}", damage(&data, step.draw)?);
            HeldFault::Damaged(first)
        }
        FaultKind::Wiped => {
            members.kill(first);
            members.cluster.wipe(first);
            HeldFault::Wiped(first)
        }
        FaultKind::RevertedDisk => {
            members.kill(first);
            reverted_disk::restore_snapshot(members, first)?;
            HeldFault::Reverted(first)
        }
        FaultKind::RollingRestart => {
            members.restart_each().await?;
            HeldFault::Nothing
        }
        FaultKind::JoinAndLeave => HeldFault::Joined(members.join().await?),
        FaultKind::CutLinks => {
            let (cut, network) = (CutLinks::draw(members, step.draw).await?, equipment.network.as_ref());
            cut.dead().into_iter().for_each(|at| members.kill(at));
            let network = network.ok_or("no network")?;
            cut.pairs().try_for_each(|(one, other)| network.part(&[one], &[other]))?;
            HeldFault::Links(cut)
        }
        FaultKind::SlowReaders => match slow_readers(members, users).await {
            none if none.is_empty() => return Err("no client was connected".into()),
            readers => HeldFault::Slow(readers),
        },
        _ => cut(members, equipment, step.kind, struck)?,
    })
}

/// Starts a fault of the network.
fn cut(
    members: &ClusterMembers,
    equipment: &FaultEquipment,
    kind: FaultKind,
    struck: &[usize],
) -> Result<HeldFault, String> {
    let network = equipment.network.as_ref().ok_or("no network")?;
    let all = members.all();
    let others: Vec<usize> = all.iter().copied().filter(|at| !struck.contains(at)).collect();
    let slow_down = |link| Ok(HeldFault::Slowed(all.clone(), network.delay(struck[0], &others, link)?));
    match kind {
        FaultKind::CutOneWay => others.iter().try_for_each(|to| network.cut(struck[0], *to))?,
        FaultKind::CutBridge => {
            let middle = all.len() / 2;
            network.part(&all[..middle], &all[middle + 1..])?;
        }
        FaultKind::CutAll => (1..all.len()).try_for_each(|at| network.part(&all[at - 1..at], &all[at..]))?,
        FaultKind::Loss => all.iter().try_for_each(|at| network.lose(*at, LOSS_PERCENT))?,
        FaultKind::Delay => return slow_down(SlowLink::jittery()),
        FaultKind::Distant => return slow_down(SlowLink::distant()),
        FaultKind::ThinLink => return slow_down(SlowLink::thin()),
        FaultKind::CutSockets => all.iter().try_for_each(|at| network.reset_clients(*at))?,
        _ => network.part(struck, &others)?,
    }
    Ok(HeldFault::Rules(all))
}

/// Connections that watch all users and read nothing.
async fn slow_readers(members: &ClusterMembers, users: &[String]) -> Vec<Socket> {
    let mut sockets = Vec::new();
    for at in 0..SLOW_READERS {
        let (address, token) = (members.endpoints.address(at), members.endpoints.token("the-service", "service"));
        let connected = async {
            let mut socket = Socket::try_connect(&address, &token, "session=false&watch=none").await.ok()?;
            socket.try_send(&json!({"type": "watch", "users": users})).await.ok()?;
            Some(socket)
        };
        // A paused node does not answer.
        sockets.extend(timeout(ANSWER_MAX, connected).await.ok().flatten());
    }
    sockets
}

/// Ends a fault and starts the nodes again that it stopped. Does not wait for nodes that are only slow.
pub(super) async fn end(
    members: &mut ClusterMembers,
    equipment: &FaultEquipment,
    active: Active,
) -> Result<Injected, String> {
    let Active { kind, fault, start, struck, held } = active;
    if let HeldFault::Links(cut) = &held {
        cut.check(members).await.into_iter().for_each(|wrong| members.find(wrong));
        if let Some(outage) = cut.outage(start, members.recorder.now()) {
            members.recorder.push(outage);
        }
    }
    if let HeldFault::Reverted(at) = held {
        reverted_disk::check_fenced(members, at);
    }
    let end = members.recorder.now();
    members.recorder.fault_ends(fault);
    members.struck.retain(|at| !struck.contains(at));
    take_back(members, equipment, kind, held).await.map_err(|why| format!("{kind}: {why}"))?;
    Ok(Injected { kind, start, end })
}

async fn take_back(
    members: &mut ClusterMembers,
    equipment: &FaultEquipment,
    kind: FaultKind,
    held: HeldFault,
) -> Result<(), String> {
    match held {
        HeldFault::Down(nodes) => nodes.into_iter().for_each(|at| members.cluster.awake(at)),
        HeldFault::Dark(nodes) => {
            let volumes = equipment.volumes.as_ref().ok_or("no disks")?;
            nodes.iter().try_for_each(|at| volumes.remount(*at))?;
            nodes.into_iter().for_each(|at| members.cluster.awake(at));
        }
        HeldFault::Paused(at) => signal("CONT", members.cluster.node(at).process())?,
        HeldFault::Stuttering(stutter) => stutter.end()?,
        // This removes every rule at these nodes. `FaultKind::overlaps` never lets two network faults overlap, so all of them belong to this
        // fault.
        HeldFault::Rules(nodes) => {
            if heal(equipment, nodes)? == 0 {
                members.fail(format!("{kind} affected no packets"));
            }
        }
        HeldFault::Links(cut) => {
            if heal(equipment, members.all())? == 0 {
                members.fail(format!("{kind} affected no packets"));
            }
            cut.dead().into_iter().for_each(|at| members.cluster.awake(at));
            cut_links::all_ready(members).await?;
        }
        HeldFault::Slowed(nodes, delays) => {
            heal(equipment, nodes)?;
            let bytes = delays.into_iter().map(Delay::end).sum::<Result<u64, String>>()?;
            eprintln!("  {bytes} bytes were delayed");
            if bytes == 0 {
                members.fail(format!("{kind} delayed no bytes"));
            }
        }
        HeldFault::Full(at) => {
            equipment.volumes.as_ref().ok_or("no disks")?.free(at)?;
            let ended = members.ends_late(at).await;
            if ended.is_none() {
                // The database still had free space in its own file.
                eprintln!("  {} was not affected", members.name(at));
            }
            restart_ended(members, at, kind, ended, "the disk is full");
        }
        HeldFault::Frozen(at) => {
            equipment.volumes.as_ref().ok_or("no disks")?.thaw(at)?;
            let ended = members.ends_late(at).await;
            restart_ended(members, at, kind, ended, "the disk");
        }
        HeldFault::SlowDisk(slow) => {
            let stops = slow.end()?;
            eprintln!("  the disk stalled {stops} times");
            if stops == 0 {
                members.fail(format!("{kind} stalled no writes"));
            }
        }
        HeldFault::Skewed(at) => equipment.clocks.as_ref().ok_or("no clocks")?.set(at, 0)?,
        HeldFault::Damaged(at) => damaged(members, at).await?,
        HeldFault::Wiped(at) | HeldFault::Reverted(at) => replace(members, at).await?,
        HeldFault::Joined(at) => {
            members.whole("a node joined").await?;
            members.remove(at).await?;
            members.whole("a node left").await?;
            members.kill(at);
        }
        HeldFault::Slow(sockets) => drop(sockets),
        HeldFault::Nothing => {}
    }
    Ok(())
}

/// Removes all packet rules at these nodes. Returns how many packets the rules hit.
fn heal(equipment: &FaultEquipment, nodes: Vec<usize>) -> Result<u64, String> {
    let network = equipment.network.as_ref().ok_or("no network")?;
    nodes.into_iter().map(|at| network.heal(at)).sum()
}

/// Starts the node again if it ended. A node may end when its disk fails, but its output must give the reason, that is contain `word`.
fn restart_ended(members: &mut ClusterMembers, at: usize, kind: FaultKind, ended: Option<String>, word: &'static str) {
    members.excused.insert(at, word);
    if let Some(printed) = ended {
        let name = members.name(at);
        eprintln!("  {name} exited: {}", printed.lines().last().unwrap_or_default());
        if !printed.to_lowercase().contains(word) {
            members.find(format!("{name} exited under {kind} without logging the cause:\n{printed}"));
        }
        members.cluster.awake(at);
    }
}

/// Starts a node with a damaged store. Either all its rows are intact, or it is replaced because it refuses to start. In a large store only
/// the scrub may find the damage: the node then exits, and must refuse the next start.
async fn damaged(members: &mut ClusterMembers, at: usize) -> Result<(), String> {
    // The node writes this file once it has checked every row.
    let (name, checked) = (members.name(at), members.cluster.node(at).data.join("store-size"));
    let _ = std::fs::remove_file(&checked);
    members.cluster.awake(at);
    let mut started = members.serves(at).await;
    if started.is_ok() {
        let verdict = looked_for(SCRUB_MAX, async || {
            members.has_ended(at).map(Some).or_else(|| checked.exists().then_some(None))
        });
        if let Some(printed) = verdict.await.ok_or_else(|| format!("{name} did not finish its scrub"))? {
            eprintln!("  {name} exited: {}", printed.lines().last().unwrap_or_default());
            members.cluster.awake(at);
            started = members.serves(at).await;
            if started.is_ok() {
                members.find(format!("{name} exited with a damaged store, and then started from it:\n{printed}"));
            }
        }
    }
    match started {
        Ok(()) => {
            eprintln!("  the damage did not affect a row of {name}");
            Ok(())
        }
        Err(printed) => {
            eprintln!("  failed to start: {}", printed.lines().rfind(|l| !l.is_empty()).unwrap_or_default());
            replace(members, at).await
        }
    }
}

/// Replaces a node that is lost for good by a new one with another name.
async fn replace(members: &mut ClusterMembers, at: usize) -> Result<(), String> {
    members.join().await?;
    members.remove(at).await
}
