//! The command line of the simulation. Without options it is a test like others; with `--seeds N` or `--seed N` it runs these seeds.

use super::{batch, history, regression_seeds, replay_command, run_here, run_in_subprocess, seed_base, temp_dir};
use std::{path::PathBuf, process::ExitCode, time::Instant};

/// At most one in this many seeds may have no fault that took effect.
const IDLE_SHARE: u64 = 20;

/// The options of the command line.
#[derive(Default)]
struct Args {
    seeds: Option<u64>,
    from: Option<u64>,
    seed: Option<u64>,
    bug: Option<String>,
    here: Option<PathBuf>,
    verbose: bool,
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
            "--plant" => args.bug = Some(value()?),
            "--here" => args.here = Some(value()?.into()),
            "--verbose" => args.verbose = true,
            // Ignores the options that cargo passes to every test binary.
            _ => {}
        }
    }
    Ok(args)
}

/// Runs the seeds that the command line selects.
fn program(fresh: u64) -> ExitCode {
    match args().and_then(|args| run_seeds(&args, fresh)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(reason) => {
            println!("{reason}");
            ExitCode::from(2)
        }
    }
}

fn run_seeds(args: &Args, fresh: u64) -> Result<bool, String> {
    history::self_test().map_err(|reason| format!("checker self-test failed: {reason}"))?;
    if let Some(seed) = args.seed {
        return one(args, seed);
    }
    let from = args.from.unwrap_or_else(seed_base);
    let mut seeds: Vec<u64> = match args.seeds {
        Some(_) => Vec::new(),
        None => regression_seeds().map_err(|error| error.to_string())?,
    };
    let count = args.seeds.unwrap_or(fresh);
    println!("{} regression seeds, and {count} new seeds starting at {from}", seeds.len());
    seeds.extend((0..count).map(|n| from.wrapping_add(n)));
    many(args, &seeds)
}

/// Runs one seed in this process.
fn one(args: &Args, seed: u64) -> Result<bool, String> {
    if let Some(bug) = &args.bug
        && !rollcall_cluster::injected::inject(bug)
    {
        return Err(format!("cannot inject {bug}: unknown bug, or not a debug build"));
    }
    if args.verbose && std::env::var_os("RUST_LOG").is_some() {
        // Prints the nodes' logs between the lines of the run. They have no time, since only the simulated time would make sense.
        let filter = tracing_subscriber::EnvFilter::from_default_env();
        tracing_subscriber::fmt().with_env_filter(filter).without_time().init();
    }
    let own = temp_dir().map_err(|error| error.to_string())?;
    let root = args.here.as_deref().unwrap_or(own.path());
    let report = run_here(seed, root, args.verbose).map_err(|error| error.to_string())?;
    for (check, reason) in &report.violations {
        println!("{check}: {reason}");
    }
    println!("{}", report.line);
    Ok(report.violations.is_empty())
}

/// Each injected bug, the checks that may catch it, and the number of seeds within which one of them must.
const INJECTED_BUGS: [(&str, &[&str], u64); 11] = [
    ("no-sync-data", &["starts-again", "acknowledged-is-kept"], 100),
    ("no-term-fence", &["one-home"], 100),
    ("lease-reads-while-paused", &["linearizable"], 100),
    ("version-reset-at-takeover", &["versions-rise"], 100),
    ("lease-by-own-timeout", &["linearizable"], 100),
    ("promise-assumed", &["linearizable"], 100),
    ("promise-forgotten-at-restart", &["linearizable"], 100),
    ("repair-from-any-replica", &["repair-keeps-survivors-data"], 200),
    ("repair-of-every-group", &["repair-spares-quorums"], 200),
    ("repair-keeps-versions", &["repair-raises-versions"], 200),
    ("fence-never-checked", &["lost-stay-fenced"], 200),
];

/// The test binary. It runs the kept seeds and `fresh` new ones, runs one seed twice, and checks the injected bugs if they are built in.
/// Its output has the form of cargo's own tests.
pub(crate) fn test(fresh: u64) -> ExitCode {
    const NAMES: [&str; 3] = [
        "kept_and_fresh_seeds_break_no_promise",
        "a_seed_gives_the_same_run_in_another_process",
        "every_planted_fault_is_caught",
    ];
    let words: Vec<String> = std::env::args().skip(1).collect();
    if words.iter().any(|word| word.starts_with("--seed")) {
        return program(fresh);
    }
    let filters: Vec<&String> = words.iter().filter(|word| !word.starts_with('-')).collect();
    let wanted = |name: &str| filters.is_empty() || filters.iter().any(|filter| name.contains(filter.as_str()));
    // The last test needs a debug build.
    let there = if rollcall_cluster::injected::IS_BUILT_IN { NAMES.len() } else { NAMES.len() - 1 };
    let named = NAMES.into_iter().take(there).filter(|name| wanted(name));
    if words.iter().any(|word| word == "--list") {
        named.for_each(|name| println!("{name}: test"));
        return ExitCode::SUCCESS;
    }
    let (mut passed, mut failed) = (0, 0);
    for name in named {
        let done = match name {
            "kept_and_fresh_seeds_break_no_promise" => run_seeds(&Args::default(), fresh),
            "a_seed_gives_the_same_run_in_another_process" => is_deterministic(seed_base()),
            _ => INJECTED_BUGS.iter().try_fold(true, |all, planted| Ok(is_caught(planted)? && all)),
        };
        let succeeded = done.unwrap_or_else(|reason| {
            println!("{reason}");
            false
        });
        println!("test {name} ... {}", if succeeded { "ok" } else { "FAILED" });
        if succeeded { passed += 1 } else { failed += 1 }
    }
    let verdict = if failed == 0 { "ok" } else { "FAILED" };
    println!("test result: {verdict}. {passed} passed; {failed} failed; 0 ignored");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Whether a seed gives the same run in two processes.
fn is_deterministic(seed: u64) -> Result<bool, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let run = || run_in_subprocess(&program, seed, None).map_err(|error| error.to_string());
    let (first, second) = (run()?, run()?);
    if first != second {
        println!("seed {seed} is not deterministic:\n{}\n{}", first.1, second.1);
    }
    Ok(first == second)
}

/// Whether an injected bug is caught by one of its checks.
fn is_caught((bug, checks, seeds_max): &(&str, &[&str], u64)) -> Result<bool, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    // Only a seed with a repair can catch a bug in the repair.
    let needs_repair = bug.starts_with("repair-") || bug.starts_with("fence-");
    let seeds: Vec<u64> = (1..=*seeds_max).filter(|seed| !needs_repair || super::repairs::is_drawn(*seed)).collect();
    let done = batch(&program, &seeds, Some(bug), 1).map_err(|error| error.to_string())?;
    let Some((seed, output)) = done.failed.iter().min_by_key(|(seed, _)| *seed) else {
        println!("{bug}: not caught within {seeds_max} seeds");
        return Ok(false);
    };
    let found = checks.iter().find(|check| output.lines().any(|line| line.starts_with(&format!("{check}: "))));
    println!("{bug}: caught by {found:?} after {seed} seeds");
    Ok(found.is_some())
}

fn many(args: &Args, seeds: &[u64]) -> Result<bool, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let bug = args.bug.as_deref();
    let began = Instant::now();
    // One failure is enough for an injected bug. Without one, a few failures are enough to start with.
    let enough = if bug.is_some() { 1 } else { 5 };
    let done = batch(&program, seeds, bug, enough).map_err(|error| error.to_string())?;
    for (seed, output) in &done.failed {
        println!("seed {seed} failed:\n{output}\nreplay: {}", replay_command(*seed, bug));
    }
    let (run, failed, took) = (done.run, done.failed.len(), began.elapsed().as_secs_f64());
    println!("{run} seeds, {failed} failed, {took:.1} s, {:.2} s per seed", took / run.max(1) as f64);
    println!("totals: {:?}, slowest recovery: {} ms", done.sums, done.worst_healed_ms);
    println!("{} seeds had no fault that took effect", done.idle);
    // If too many seeds had no effective fault, the run proves nothing.
    Ok(done.failed.is_empty() && done.idle * IDLE_SHARE <= run)
}
