//! Runs a cluster of the given program under scheduled faults while clients write and watch. After the cluster has healed, checks what the
//! clients saw.
//!
//! `just chaos run --seconds 120 --seed 7 --faults all`
//!
//! Exits with 0 if every guarantee holds, 1 if one is broken, and 2 if the run proves nothing. `--help` lists the faults.

use crate::{
    harness::{self, Report},
    options::Options,
};
use rollcall_tests::invariants::Finding;
use std::{path::PathBuf, process::ExitCode};

pub(crate) async fn run(options: Options) -> ExitCode {
    let plan = options.plan();
    println!("{} nodes, seed {}, {} kinds of faults", plan.nodes, plan.seed, plan.kinds.len());
    let report = harness::run(&plan).await;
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
