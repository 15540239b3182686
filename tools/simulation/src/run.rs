//! One run: forms a cluster, uses it while faults happen, lets it recover, and checks it.

use super::{
    checker::RunRecord,
    clients::{self, Client},
    cuts, faults,
    history::{self, WriteOutcome},
    lock,
    losses::{repairs, resizes, reverts},
    nodes, replication, runtime, slow_node, timeouts,
    world::{Scope, World, name},
};
use rollcall_cluster::{Cluster, Role};
use rollcall_presence::{
    ListKind, MemberState, NodeName, ObservedNodes, PartitionId, Placement, UserId, limits::AHEAD_MAX_MS, partition_of,
    plan_moves,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// How long undisturbed nodes may take to form a cluster.
const FORMING_MAX: Duration = Duration::from_secs(120);
/// How long after the last fault every partition must have a confirmed home.
const HEALING_MAX: Duration = Duration::from_secs(30);
/// How long after that every replica must be in its place and have the same content.
pub(crate) const SETTLING_MAX: Duration = Duration::from_secs(120);
/// How often conditions are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long after the last wrong clock no partition's time may be ahead anymore.
pub(crate) const CLOCKS_RIGHT_AFTER: Duration = Duration::from_secs(60);
/// How long a cluster that has recovered may take to balance its leaders.
const BALANCING_MAX: Duration = Duration::from_secs(30);
/// How long a node that was slow may avoid leadership. No run is long enough for more than one relapse.
const RECOVERY_MAX: Duration = Duration::from_secs(130);
const CLIENTS: u64 = 4;
/// How many operations each client performs.
const OPERATIONS: u64 = 50;
/// The most rows that are read of a user at the end. No run has that many.
const ROWS_MAX: usize = 10_000;

/// The result of a run.
pub(crate) struct Report {
    /// One line with the statistics of the run. It is the same whenever the seed is run.
    pub(crate) line: String,
    pub(crate) violations: Vec<history::Violation>,
}

/// What happened in a run after its cluster had formed.
#[derive(Default)]
pub(crate) struct RunStats {
    /// The faults that took effect.
    pub(crate) faults: u64,
    pub(crate) healed_ms: u128,
    pub(crate) counts: BTreeMap<&'static str, u64>,
}

/// Runs `seed` in this process, which must not have used random numbers before. Files are created in `root`.
///
/// # Errors
/// If the async runtime cannot be created.
pub(crate) fn run_here(seed: u64, scope: Scope, root: &Path, verbose: bool) -> std::io::Result<Report> {
    let runtime = runtime::deterministic(seed)?;
    let panicked = Arc::new(Mutex::new(Vec::new()));
    let response = Arc::clone(&panicked);
    std::panic::set_hook(Box::new(move |panic| lock(&response).push(panic.to_string())));
    let mut report = runtime.block_on(one(seed, scope, root, verbose));
    let _ = std::panic::take_hook();
    report.violations.extend(lock(&panicked).drain(..).map(|panic| ("no-panic", panic)));
    // Tasks of killed nodes may never end, so do not wait for them.
    runtime.shutdown_background();
    Ok(report)
}

async fn one(seed: u64, scope: Scope, root: &Path, verbose: bool) -> Report {
    let world = World::new(seed, scope, root, RunRecord::verbose(verbose));
    let (partitions, nodes) = (world.partitions, world.nodes_at_first);
    world.note(format_args!("seed {seed}: {nodes} nodes, {partitions} partitions"));
    (1..=nodes).for_each(|n| world.start(n));
    if scope == Scope::WholeNodes {
        tokio::spawn(Arc::clone(&world.net).maintain_lanes());
    }
    let RunStats { faults, healed_ms, counts } = match (within(FORMING_MAX, || is_settled(&world)).await, scope) {
        (Some(_), Scope::Consensus) => run_consensus(&world, seed).await,
        (Some(_), Scope::WholeNodes) => {
            let mut stats = nodes::run(&world).await;
            check_leaders(&world).await;
            reverts::check_no_findings(&world);
            if reverts::is_drawn(seed) && lock(&world.seen).violations.is_empty() {
                stats.counts.extend(reverts::revert_and_check(&world, seed).await);
            }
            if world.resizes && lock(&world.seen).violations.is_empty() {
                stats.counts.insert("blocks_around_repairs", resizes::lose_one_of_two(&world).await);
            }
            stats
        }
        (None, _) => {
            world.record_violation("forms", format!("{:?}", pending_changes(&world)));
            RunStats::default()
        }
    };
    let counts: Vec<String> = counts.iter().map(|(name, count)| format!("{name}={count}")).collect();
    let (simulated_ms, seen) = (world.now() / 1_000, lock(&world.seen));
    let line = format!(
        "seed={seed} digest={:016x} simulated_ms={simulated_ms} nodes={nodes} partitions={partitions} faults={faults} {} \
         healed_ms={healed_ms} wrong={}",
        seen.digest(),
        counts.join(" "),
        seen.violations.len()
    );
    Report { line, violations: seen.violations.clone() }
}

/// Uses a formed cluster of consensus layers while faults happen, lets it recover, and checks it.
async fn run_consensus(world: &Arc<World>, seed: u64) -> RunStats {
    let users = clients::users(world.partitions);
    if !Client::new(world, 0, users.clone()).settle().await {
        world.record_violation("forms", "a write was not acknowledged before any fault was injected".into());
    }
    let readers = timeouts::test_leases(world, &users).await;
    let working: Vec<_> =
        (1..=CLIENTS).map(|n| tokio::spawn(Client::new(world, n, users.clone()).work(OPERATIONS))).collect();
    let faults = inject_faults(world).await;
    let healed_ms = heal(world).await;
    readers.finish().await;
    for client in working {
        // If the client panicked, the panic hook has already recorded it.
        let _ = client.await;
    }
    settle(world, &users).await;
    check_leaders(world).await;
    check_time(world, &users).await;
    let loses_two = placement(world).voters_wanted() == 5;
    if loses_two {
        replication::lose_two_nodes(world).await;
        check_leaders(world).await;
        settle(world, &users).await;
    }
    check_final_state(world, &users);
    reverts::check_no_findings(world);
    if slow_node::is_drawn(seed) {
        slow_node::catch_up(world, &users).await;
    }
    if repairs::is_drawn(seed) {
        repairs::lose_and_repair(world, seed, &users).await;
    }
    let seen = lock(&world.seen);
    let writes = |wanted: fn(WriteOutcome) -> bool| {
        seen.writes.values().flatten().filter(|write| wanted(write.outcome)).count() as u64
    };
    let counts = [
        ("acknowledged", writes(|outcome| matches!(outcome, WriteOutcome::Acknowledged(_)))),
        ("unknown", writes(|outcome| outcome == WriteOutcome::Unknown)),
        ("reads", seen.reads.values().flatten().count() as u64),
        ("double_failures", u64::from(loses_two)),
        ("repairs", u64::from(repairs::is_drawn(seed))),
    ];
    RunStats { faults, healed_ms, counts: counts.into() }
}

/// Injects the faults of the seed, and waits until they are over. Returns how many took effect.
pub(crate) async fn inject_faults(world: &Arc<World>) -> u64 {
    if world.cuts_links {
        cuts::inject(world, async |_| ()).await
    } else if world.resizes {
        resizes::grow_and_shrink(world).await
    } else if world.has_five_replicas {
        let (faults, changes) = tokio::join!(faults::inject(world), replication::change_factor(world));
        faults + changes
    } else {
        faults::inject(world).await
    }
}

/// Waits until every replica is in its place, and all have the same content.
pub(crate) async fn settle(world: &World, users: &[UserId]) {
    if within(SETTLING_MAX, || is_settled(world) && differences(world, users).is_none()).await.is_none() {
        let (pending_changes, differ) = (pending_changes(world), differences(world, users));
        let check = if differ.is_some() { "replicas-equal" } else { "heals-without-help" };
        world.record_violation(check, format!("{pending_changes:?} {differ:?}"));
    }
}

/// Waits until `condition` holds. Returns how long that took, or `None` if it took longer than `most`.
pub(crate) async fn within(most: Duration, condition: impl Fn() -> bool) -> Option<Duration> {
    let began = Instant::now();
    while !condition() {
        if began.elapsed() > most {
            return None;
        }
        sleep(POLL_INTERVAL).await;
    }
    Some(began.elapsed())
}

/// The newest placement that any node knows.
pub(crate) fn placement(world: &World) -> Arc<Placement> {
    let all = world.running().into_iter().map(|(_, _, cluster)| cluster.placement().borrow().clone());
    all.max_by_key(|placement| placement.epoch).unwrap_or_default()
}

/// What still differs from the final state of an undisturbed cluster.
pub(crate) fn pending_changes(world: &World) -> Vec<String> {
    let placement = placement(world);
    let members: BTreeSet<NodeName> = placement.members.keys().cloned().collect();
    if placement.is_bootstrapped() {
        world.stop_removed(&members);
    }
    let mut violations = Vec::new();
    let wanted: BTreeSet<NodeName> = world.all().into_iter().map(name).collect();
    let up = placement.members.iter().filter(|(_, member)| member.state == MemberState::Up);
    let up: BTreeSet<NodeName> = up.map(|(name, _)| name.clone()).collect();
    if up != wanted || members != wanted {
        violations.push(format!("{:?} instead of {wanted:?}", placement.members));
    }
    for (id, at) in placement.assignments() {
        let is_whole = at.voters.len() == placement.voters_wanted() && at.learners.is_empty();
        if at.target.is_some() || !is_whole {
            violations.push(format!("{id}: {at:?}"));
        }
        if homes(world, id).len() != 1 {
            violations.push(format!("{id} is led by {:?}", homes(world, id)));
        }
    }
    violations
}

pub(crate) fn is_settled(world: &World) -> bool {
    pending_changes(world).is_empty()
}

fn homes(world: &World, id: PartitionId) -> Vec<u64> {
    let is_home = |cluster: &Cluster| matches!(&*cluster.partition(id).role().borrow(), Role::Leader { .. });
    world.running().into_iter().filter(|(_, _, cluster)| is_home(cluster)).map(|(n, ..)| n).collect()
}

/// Checks that the planner soon has nothing left to move, and that every partition is led by its preferred leader.
async fn check_leaders(world: &World) {
    let is_well = |cluster: &Cluster| cluster.health().nodes.values().all(|node| node.slowness.is_none());
    if within(RECOVERY_MAX, || world.running().iter().all(|(_, _, cluster)| is_well(cluster))).await.is_none() {
        world.record_violation("leaders-balanced", "a node still counts as slow".into());
    }
    let imbalances = || {
        let placement = placement(world);
        let all: BTreeSet<NodeName> = placement.members.keys().cloned().collect();
        let moves = plan_moves(&placement, ObservedNodes { live: &all, trusted: &all, leading: &all });
        let misplaced = placement.assignments().filter_map(|(id, at)| {
            let homes: Vec<NodeName> = homes(world, id).into_iter().map(name).collect();
            (homes != at.leader.as_slice()).then(|| format!("{id} is led by {homes:?}, not {:?}", at.leader))
        });
        moves.iter().map(|step| format!("{step:?} is not committed")).chain(misplaced).collect::<Vec<_>>()
    };
    if within(BALANCING_MAX, || imbalances().is_empty()).await.is_none() {
        world.record_violation("leaders-balanced", imbalances().join("; "));
    }
}

/// Waits until every partition has a home that can confirm that it leads. Returns how long that took, in milliseconds.
pub(crate) async fn heal(world: &World) -> u128 {
    let began = Instant::now();
    for id in (0..world.partitions).map(PartitionId) {
        loop {
            let mut confirmed = false;
            for (_, _, cluster) in world.running() {
                let confirming = tokio::time::timeout(Duration::from_secs(1), cluster.partition(id).confirm());
                confirmed |= confirming.await.is_ok_and(|confirmed| confirmed.is_ok());
            }
            if confirmed {
                break;
            }
            if began.elapsed() > HEALING_MAX {
                world.record_violation(
                    "heals-without-help",
                    format!("{id} has no home after {} s", HEALING_MAX.as_secs()),
                );
                return began.elapsed().as_millis();
            }
            sleep(POLL_INTERVAL).await;
        }
    }
    began.elapsed().as_millis()
}

/// The whole content of a replica as text.
fn dump(cluster: &Cluster, id: PartitionId, users: &[UserId]) -> Option<String> {
    let read = cluster.partition(id).read(|view| {
        let mut text = format!("{:?} {:?}", view.ledger(), view.live_users(None, ROWS_MAX));
        for user in users {
            let contacts = view.list(user, ListKind::Contacts, None, ROWS_MAX);
            let history = view.history(user, 0, u64::MAX, None, ROWS_MAX);
            // Writing to a string cannot fail.
            let _ = write!(text, "\n{user}: {:?} {contacts:?} {history:?}", view.record(user));
        }
        text
    });
    read.ok()
}

fn of_partition(users: &[UserId], id: PartitionId, partitions: u16) -> Vec<UserId> {
    users.iter().filter(|user| partition_of(user, partitions) == id).cloned().collect()
}

/// A difference between two replicas, if there is one.
pub(crate) fn differences(world: &World, users: &[UserId]) -> Option<String> {
    for id in (0..world.partitions).map(PartitionId) {
        let users = of_partition(users, id, world.partitions);
        let held = world.running().into_iter();
        let mut held = held.filter_map(|(n, _, cluster)| Some((n, dump(&cluster, id, &users)?)));
        let Some((first, wanted)) = held.next() else { return Some(format!("no node holds {id}")) };
        if let Some((other, found)) = held.find(|(_, found)| *found != wanted) {
            return Some(format!("{id} at n{first} and n{other}:\n{wanted}\n{found}"));
        }
    }
    None
}

/// Checks that no partition's time is ahead a minute after the last wrong clock, also after new writes.
async fn check_time(world: &Arc<World>, users: &[UserId]) {
    sleep(CLOCKS_RIGHT_AFTER).await;
    Client::new(world, 0, users.to_vec()).touch().await;
    for (n, _, cluster) in world.running() {
        for id in (0..world.partitions).map(PartitionId) {
            let Ok(time) = cluster.partition(id).read(|view| view.ledger().now) else { continue };
            let ahead_ms = time.saturating_sub(world.clock(n));
            if ahead_ms > AHEAD_MAX_MS {
                world.record_violation("time-is-put-right", format!("{id} at n{n} is {ahead_ms} ms ahead"));
            }
        }
    }
}

/// Checks what clients saw by the final content of the replicas.
pub(crate) fn check_final_state(world: &World, users: &[UserId]) {
    for user in users {
        let id = partition_of(user, world.partitions);
        let keeps = world.running().into_iter().find(|(_, _, cluster)| cluster.partition(id).is_hosted());
        let Some((_, _, cluster)) = keeps else { continue };
        let read = cluster.partition(id).read(|view| {
            let history = view.history(user, 0, u64::MAX, None, ROWS_MAX).unwrap_or_default();
            let contacts = view.list(user, ListKind::Contacts, None, ROWS_MAX).unwrap_or_default();
            (history, contacts)
        });
        let Ok((mut history, contacts)) = read else { continue };
        history.reverse();
        if let Some(pair) = history.windows(2).find(|pair| pair[0].version > pair[1].version) {
            world.record_violation("versions-rise", format!("{user}: {pair:?}"));
        }
        // Entries for a change of activity repeat the earlier text, so only changes of status count.
        let set = history.iter().filter(|entry| entry.reason == rollcall_presence::Reason::StatusSet);
        let committed: Vec<String> = set.filter_map(|entry| entry.text.as_deref().map(str::to_owned)).collect();
        let (writes, reads, added) = {
            let seen = lock(&world.seen);
            let writes = seen.writes.get(user).cloned().unwrap_or_default();
            let reads = seen.reads.get(user).cloned().unwrap_or_default();
            (writes, reads, seen.contacts.get(user).cloned().unwrap_or_default())
        };
        for (check, reason) in history::check_history(&committed, &writes, &reads) {
            world.record_violation(check, format!("{user}: {reason}"));
        }
        for friend in added.iter().filter(|friend| !contacts.iter().any(|(known, _)| known == *friend)) {
            world.record_violation(
                "acknowledged-is-kept",
                format!("{user}: the contact {friend} was acknowledged and is lost"),
            );
        }
    }
}
