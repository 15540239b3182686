//! Tests the checks: each injected bug must be caught by the check that guards against it.
//!
//! Which seed exposes a bug changes with the code, so each test run searches for one. If a search takes many runs, give the bug seeds
//! with the situation that it needs, as [`OUTAGE_SEEDS`] do.

use super::{
    batch::{Variant, replay_command, run_in_subprocess},
    lock,
    losses::{repairs, reverts},
    nodes::Features,
    slow_node,
    world::{
        OUTAGE_SEEDS, Scope, cuts_links, has_five_replicas, has_gateways, has_groups, has_room_reads, has_room_webhook,
    },
};
use rollcall_node::base::injected_bugs;
use std::{io, sync::Mutex, thread};

/// How many seeds are tried for a bug. One that every tenth seed exposes is missed in one of 37,000 searches.
const RUNS_MAX: usize = 100;

/// An injected bug, and the checks that may catch it.
type Expectation = (&'static str, &'static [&'static str]);

const NODE_BUGS: [Expectation; injected_bugs::ALL.len()] = [
    ("ttl-not-restarted-at-takeover", &["no-false-offline"]),
    ("re-announce-dropped", &["watchers-converge"]),
    ("late-frame-after-revoke", &["no-revived-view"]),
    ("attachment-number-ignored", &["no-false-offline"]),
    ("leaving-untold", &["room-lists"]),
    ("rooms-not-announced", &["members-stay", "room-lists"]),
    ("dead-stay-in-rooms", &["room-lists"]),
    ("recovery-ignores-lists", &["no-revived-view"]),
    ("group-kept-after-leaving", &["subject-revocation"]),
    ("group-lease-ignored", &["viewer-revocation"]),
    ("group-list-only-adds", &["rosters-converge"]),
    ("exits-not-held", &["no-false-exit"]),
    ("stored-occupants-ignored", &["no-lost-exit"]),
    ("grace-does-not-pause", &["no-false-offline"]),
    ("grace-never-continues", &["no-ghosts"]),
    ("private-state-not-sent", &["invisible-members"]),
    ("stream-sees-all", &["no-revived-view"]),
    ("replaced-gateway-ends-sessions", &["no-false-offline"]),
    ("gateways-not-awaited", &["no-false-exit"]),
    ("node-losses-ignored", &["fresh-room-reads"]),
    ("tombstones-ignored", &["closes-with-revoked"]),
    ("retry-changes-key", &["once"]),
    ("successor-not-searched", &["majority-serves"]),
];

/// Bugs of the cluster layer that only a reverted disk exposes, which takes whole nodes.
const REVERT_BUGS: [Expectation; 2] = [
    ("old-copy-not-fenced", &["old-copy-is-fenced"]),
    // With debug assertions, openraft panics before the entries are gone.
    ("committed-entries-given-up", &["committed-is-kept", "runs-on"]),
];

const CONSENSUS_BUGS: [Expectation; rollcall_cluster::injected::ALL.len() - REVERT_BUGS.len()] = [
    ("no-sync-data", &["starts-again", "acknowledged-is-kept"]),
    ("purge-before-checkpoint", &["starts-again"]),
    ("no-term-fence", &["one-home"]),
    ("lease-reads-while-paused", &["linearizable"]),
    ("version-reset-at-takeover", &["versions-rise"]),
    ("lease-by-own-timeout", &["linearizable"]),
    ("promise-assumed", &["linearizable"]),
    ("promise-forgotten-at-restart", &["linearizable"]),
    ("repair-from-any-replica", &["repair-keeps-survivors-data"]),
    ("repair-of-every-group", &["repair-spares-quorums"]),
    ("repair-keeps-versions", &["repair-raises-versions"]),
    ("fence-never-checked", &["lost-stay-fenced"]),
    ("preferred-leader-ignored", &["leaders-balanced"]),
    ("retry-storm", &["backlog-sent-once"]),
];

/// Whether all bugs of this scope are caught. Each core searches for one at a time, since the first seed is often enough.
pub(crate) fn are_caught(scope: Scope) -> Result<bool, String> {
    let bugs = if scope == Scope::WholeNodes { [&NODE_BUGS[..], &REVERT_BUGS].concat() } else { CONSENSUS_BUGS.into() };
    let (left, results) = (Mutex::new(bugs.iter()), Mutex::new(Vec::new()));
    let next = || lock(&left).next();
    thread::scope(|threads| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            threads.spawn(|| {
                while let Some(bug) = next() {
                    let result = is_caught(bug, scope).map_err(|error| error.to_string());
                    lock(&results).push(result);
                }
            });
        }
    });
    lock(&results).drain(..).try_fold(true, |all, result| Ok(result? && all))
}

fn is_caught(expectation @ (bug, checks): &Expectation, scope: Scope) -> io::Result<bool> {
    let program = std::env::current_exe()?;
    for (runs, seed) in (1..).zip(candidates(expectation)) {
        let (_, output) = run_in_subprocess(&program, seed, Variant { scope, bug: Some(bug) })?;
        let has_failed = |check: &&&str| output.lines().any(|line| line.starts_with(&format!("{check}: ")));
        let Some(check) = checks.iter().find(has_failed) else { continue };
        // No other test runs these seeds.
        let control = Variant { scope, bug: None };
        if OUTAGE_SEEDS.contains(&seed) && !run_in_subprocess(&program, seed, control)?.0 {
            println!("{bug}: seed {seed} also fails without it; replay: {}", replay_command(seed, control));
            return Ok(false);
        }
        println!("{bug}: caught by {check} with seed {seed}, in run {runs}");
        return Ok(true);
    }
    println!("{bug}: not caught by {checks:?} in {RUNS_MAX} runs");
    Ok(false)
}

/// The seeds that can expose a bug.
fn candidates((bug, checks): &Expectation) -> Vec<u64> {
    let can_expose: fn(u64) -> bool = match *bug {
        "retry-storm" => slow_node::is_drawn,
        "old-copy-not-fenced" => |seed| reverts::is_drawn(seed) && reverts::Plan::of(seed).must_fence(),
        "committed-entries-given-up" => |seed| reverts::is_drawn(seed) && reverts::Plan::of(seed).may_fork(),
        "node-losses-ignored" => has_room_reads,
        "recovery-ignores-lists" => |seed| Features::of(seed).missed_blocks,
        "tombstones-ignored" => |seed| Features::of(seed).lockouts,
        "retry-changes-key" => |seed| Features::of(seed).keys,
        "successor-not-searched" => {
            |seed| cuts_links(seed) && !has_five_replicas(seed) && Features::of(seed).deposed_leader
        }
        _ if bug.starts_with("repair-") || bug.starts_with("fence-") => repairs::is_drawn,
        _ if bug.starts_with("group-") => has_groups,
        _ if bug.contains("gateway") || bug.starts_with("stream-") => has_gateways,
        _ => |_| true,
    };
    if checks.iter().all(|check| check.ends_with("-exit")) {
        // The other seeds have more nodes, or their failed room reads would fill the report first.
        let is_small = |seed: u64| !has_five_replicas(seed) && !cuts_links(seed) && !seed.is_multiple_of(3);
        let seeds = OUTAGE_SEEDS.filter(|seed| has_room_webhook(*seed) && is_small(*seed) && !has_room_reads(*seed));
        return seeds.filter(|seed| can_expose(*seed)).take(RUNS_MAX).collect();
    }
    let mut seeds: Vec<u64> = (1..).filter(|seed| can_expose(*seed)).take(RUNS_MAX).collect();
    // Seeds that cut links take ten times as long.
    seeds.sort_by_key(|seed| if cuts_links(*seed) { seed * 10 } else { *seed });
    seeds
}
