//! The command line of the simulation. Without options it is a test like others; with `--seeds N` or `--seed N` it runs these seeds.
//! `--whole-nodes` selects whole nodes instead of the consensus layer, and `--gateways` skips the seeds without gateways.
//! `--five-replicas` skips those that have only three. `--two-members` starts at the seeds whose cluster grows and shrinks.

use super::{
    batch::{Variant, batch, regression_seeds, replay_command, run_in_subprocess, seed_base, temp_dir},
    bugs, history, nodes,
    run::run_here,
    world::{RESIZE_SEEDS, Scope, has_five_replicas, has_gateways},
};
use rollcall_node::base::injected_bugs;
use std::{path::PathBuf, process::ExitCode, time::Instant};

/// How many new seeds of the consensus layer the extended tests have.
const FRESH_SEEDS: u64 = 100;
/// How many seeds of whole nodes the extended tests have. They start at 1, so a test run fails only after a change of the code.
const WHOLE_NODE_SEEDS: u64 = 40;
/// How many of [`RESIZE_SEEDS`] the extended tests have.
const TWO_MEMBER_SEEDS: u64 = 4;
/// The seeds of the quick tests, which the extended ones do not repeat.
const QUICK_SEEDS: [u64; 4] = [1_001, 1_002, 1_003, 1_004];
/// At most one in this many seeds may have no fault that took effect.
const IDLE_SHARE: u64 = 20;
const NEEDS_LINUX: &str = "the simulation needs Linux, whose clock and random numbers it replaces";

/// The options of the command line.
#[derive(Default)]
struct Args {
    scope: Scope,
    seeds: Option<u64>,
    from: Option<u64>,
    seed: Option<u64>,
    bug: Option<String>,
    here: Option<PathBuf>,
    gateways: bool,
    five_replicas: bool,
    verbose: bool,
}

impl Args {
    fn variant(&self) -> Variant<'_> {
        Variant { scope: self.scope, bug: self.bug.as_deref() }
    }
}

fn args() -> Result<Args, String> {
    let (mut args, mut words) = (Args::default(), std::env::args().skip(1));
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
        let number = |text: String| text.parse().map_err(|_| format!("{text:?} is not a number"));
        match word.as_str() {
            "--seeds" => args.seeds = Some(number(value()?)?),
            "--from" => args.from = Some(number(value()?)?),
            "--seed" => args.seed = Some(number(value()?)?),
            "--inject-bug" => args.bug = Some(value()?),
            "--here" => args.here = Some(value()?.into()),
            "--whole-nodes" => args.scope = Scope::WholeNodes,
            "--gateways" => (args.scope, args.gateways) = (Scope::WholeNodes, true),
            "--five-replicas" => args.five_replicas = true,
            "--two-members" => (args.scope, args.from) = (Scope::WholeNodes, args.from.or(Some(RESIZE_SEEDS.start))),
            "--verbose" => args.verbose = true,
            // Ignores the options that cargo passes to every test binary.
            _ => {}
        }
    }
    Ok(args)
}

/// Runs the seeds that the command line selects.
fn program() -> ExitCode {
    match args().and_then(|args| run_seeds(&args)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(reason) => {
            println!("{reason}");
            ExitCode::from(2)
        }
    }
}

fn run_seeds(args: &Args) -> Result<bool, String> {
    if !cfg!(target_os = "linux") {
        return Err(NEEDS_LINUX.into());
    }
    history::self_test()
        .and_then(|()| nodes::self_test())
        .map_err(|reason| format!("checker self-test failed: {reason}"))?;
    if let Some(seed) = args.seed {
        return one(args, seed);
    }
    let (from, count) = match (args.scope, args.seeds) {
        (_, Some(count)) => (seed_base(), count),
        (Scope::Consensus, None) => (seed_base(), FRESH_SEEDS),
        (Scope::WholeNodes, None) => (1, WHOLE_NODE_SEEDS),
    };
    let from = args.from.unwrap_or(from);
    let mut seeds: Vec<u64> = match args.seeds {
        Some(_) => Vec::new(),
        None => regression_seeds(args.scope).map_err(|error| error.to_string())?,
    };
    println!("{} regression seeds, and {count} seeds starting at {from}", seeds.len());
    let fresh = (0..).map(|n| from.wrapping_add(n)).filter(|seed| !args.gateways || has_gateways(*seed));
    let fresh = fresh.filter(|seed| !args.five_replicas || has_five_replicas(*seed));
    seeds.extend(fresh.take(count as usize));
    many(args, &seeds)
}

/// Runs one seed in this process.
fn one(args: &Args, seed: u64) -> Result<bool, String> {
    let node_bug = args.bug.as_deref().filter(|_| args.scope == Scope::WholeNodes).and_then(injected_bugs::inject);
    if let Some(bug) = &args.bug
        && node_bug.is_none()
        && !rollcall_cluster::injected::inject(bug)
    {
        return Err(format!(
            "cannot inject {bug}: it is unknown, it needs --whole-nodes, or this is not a debug build"
        ));
    }
    if args.verbose && std::env::var_os("RUST_LOG").is_some() {
        // Prints the nodes' logs between the lines of the run. They have no time, since only the simulated time would make sense.
        // Set up in another thread: hash maps that are created in this one would change the order of those in the run.
        let setup = std::thread::spawn(|| {
            let filter = tracing_subscriber::EnvFilter::from_default_env();
            tracing_subscriber::fmt().with_env_filter(filter).without_time().init();
        });
        setup.join().map_err(|_| "cannot set up logging")?;
    }
    let own = temp_dir().map_err(|error| error.to_string())?;
    let root = args.here.as_deref().unwrap_or(own.path());
    let report = run_here(seed, args.scope, root, args.verbose).map_err(|error| error.to_string())?;
    for (check, reason) in &report.violations {
        println!("{check}: {reason}");
    }
    println!("{}", report.line);
    Ok(report.violations.is_empty())
}

/// A test's name, whether it needs a debug build, and the function that returns whether it passes.
type Test = (&'static str, bool, fn() -> Result<bool, String>);

/// The tests of `cargo test --workspace`.
const QUICK_TESTS: &[Test] = &[
    ("a_few_consensus_seeds_pass", false, || quick_seeds_pass(Scope::Consensus)),
    ("a_few_whole_node_seeds_pass", false, || quick_seeds_pass(Scope::WholeNodes)),
];

/// The tests of `cargo test-extended`, which sets the environment variable `EXTENDED_TESTS`.
const TESTS: &[Test] = &[
    ("regression_and_new_seeds_violate_no_invariant", false, || run_seeds(&Args::default())),
    ("a_seed_gives_the_same_run_in_another_process", false, || is_deterministic(seed_base(), Scope::Consensus)),
    ("every_injected_bug_is_caught", true, || bugs::are_caught(Scope::Consensus)),
    ("whole_nodes_violate_no_invariant", false, || run_seeds(&Args { scope: Scope::WholeNodes, ..Args::default() })),
    ("whole_nodes_grow_and_shrink_through_two_members", false, || {
        let (from, seeds) = (Some(RESIZE_SEEDS.start), Some(TWO_MEMBER_SEEDS));
        run_seeds(&Args { scope: Scope::WholeNodes, from, seeds, ..Args::default() })
    }),
    ("whole_nodes_give_the_same_run_in_another_process", false, || is_deterministic(seed_base(), Scope::WholeNodes)),
    ("whole_nodes_expose_every_injected_bug", true, || bugs::are_caught(Scope::WholeNodes)),
];

/// Runs the seeds that the command line selects, or else the tests. Their output has the form of cargo's own tests.
pub(crate) fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if words.iter().any(|word| {
        word.starts_with("--seed")
            || matches!(word.as_str(), "--whole-nodes" | "--gateways" | "--five-replicas" | "--two-members")
    }) {
        return program();
    }
    let filters: Vec<&String> = words.iter().filter(|word| !word.starts_with('-')).collect();
    let wanted = |name: &str| filters.is_empty() || filters.iter().any(|filter| name.contains(filter.as_str()));
    let is_extended = std::env::var_os("EXTENDED_TESTS").is_some();
    let named = if is_extended { TESTS } else { QUICK_TESTS }.iter().copied().filter(|(name, ..)| wanted(name));
    if words.iter().any(|word| word == "--list") {
        named.for_each(|(name, ..)| println!("{name}: test"));
        return ExitCode::SUCCESS;
    }
    if !cfg!(target_os = "linux") {
        rollcall_testkit::skip::not_run(NEEDS_LINUX);
        return ExitCode::SUCCESS;
    }
    let (mut passed, mut failed, mut ignored) = (0, 0, 0);
    for (name, needs_bugs, test) in named {
        if needs_bugs && !rollcall_cluster::injected::IS_BUILT_IN {
            println!("test {name} ... ignored, needs a debug build");
            ignored += 1;
            continue;
        }
        let began = Instant::now();
        let succeeded = test().unwrap_or_else(|reason| {
            println!("{reason}");
            false
        });
        println!("test {name} ... {} <{:.3}s>", if succeeded { "ok" } else { "FAILED" }, began.elapsed().as_secs_f64());
        if succeeded { passed += 1 } else { failed += 1 }
    }
    let verdict = if failed == 0 { "ok" } else { "FAILED" };
    println!("test result: {verdict}. {passed} passed; {failed} failed; {ignored} ignored");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Whether [`QUICK_SEEDS`] violate no invariant. They are too few for the limit of [`IDLE_SHARE`].
fn quick_seeds_pass(scope: Scope) -> Result<bool, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let variant = Variant { scope, bug: None };
    let done = batch(&program, &QUICK_SEEDS, variant, 1).map_err(|error| error.to_string())?;
    for (seed, output) in &done.failed {
        println!("seed {seed} failed:\n{output}\nreplay: {}", replay_command(*seed, variant));
    }
    Ok(done.failed.is_empty())
}

/// Whether a seed gives the same run in two processes.
fn is_deterministic(seed: u64, scope: Scope) -> Result<bool, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let run = || run_in_subprocess(&program, seed, Variant { scope, bug: None }).map_err(|error| error.to_string());
    let (first, second) = (run()?, run()?);
    if first != second {
        println!("seed {seed} is not deterministic:\n{}\n{}", first.1, second.1);
    }
    Ok(first == second)
}

fn many(args: &Args, seeds: &[u64]) -> Result<bool, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let variant = args.variant();
    let began = Instant::now();
    // One failure is enough for an injected bug. Without one, a few failures are enough to start with.
    let enough = if variant.bug.is_some() { 1 } else { 5 };
    let done = batch(&program, seeds, variant, enough).map_err(|error| error.to_string())?;
    for (seed, output) in &done.failed {
        println!("seed {seed} failed:\n{output}\nreplay: {}", replay_command(*seed, variant));
    }
    let (run, failed, took) = (done.run, done.failed.len(), began.elapsed().as_secs_f64());
    println!("{run} seeds, {failed} failed, {took:.1} s, {:.2} s per seed", took / run.max(1) as f64);
    println!("totals: {:?}, slowest recovery: {} ms", done.sums, done.worst_healed_ms);
    println!("{} seeds had no fault that took effect", done.idle);
    // If too many seeds had no effective fault, the run proves nothing.
    Ok(done.failed.is_empty() && done.idle * IDLE_SHARE <= run)
}
