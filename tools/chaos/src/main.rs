//! Runs a cluster of the given program under scheduled faults while clients write and watch. After the cluster has healed, judges what the
//! clients saw.
//!
//! `cargo run --release -p rollcall-tests -F tools --example chaos -- target/release/rollcall --seconds 120 --seed 7 --faults all`
//!
//! Exits with 0 if every promise holds, 1 if one is broken, and 2 if the run proves nothing. `--help` lists the faults.
#![allow(clippy::print_stdout, reason = "this tool prints a report")]

mod options;

use options::Options;
use rollcall_tests::{
    chaos::{Report, run},
    invariants::Finding,
    use_program,
};
use std::{path::PathBuf, process::ExitCode};

#[tokio::main]
async fn main() -> ExitCode {
    let options = Options::read();
    use_program(&options.program);
    let plan = options.plan();
    println!("{} nodes, seed {}, {} kinds of faults", plan.nodes, plan.seed, plan.kinds.len());
    let report = run(&plan).await;
    println!("\n{report}");
    keep(&report, options.keep);
    report.exit_code()
}

/// Saves the history if a path was given, or if the run did not succeed.
fn keep(report: &Report, wanted: Option<PathBuf>) {
    let unasked = || {
        (report.finding() != Finding::Holds)
            .then(|| std::env::temp_dir().join(format!("rollcall-chaos-history-{}.jsonl", std::process::id())))
    };
    if let Some(path) = wanted.or_else(unasked) {
        match report.history.keep(&path) {
            Ok(()) => println!("history saved to {}", path.display()),
            Err(why) => eprintln!("{}: {why}", path.display()),
        }
    }
}
