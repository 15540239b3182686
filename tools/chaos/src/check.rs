//! Checks a saved history again: `just chaos check FILE`.
//!
//! Exits with 0 if every guarantee holds, 1 if one is broken, 3 if the run proves nothing, and 2 if the file cannot be read.

use rollcall_tests::{history::History, invariants::check};
use std::{path::Path, process::ExitCode};

pub(crate) fn run(file: &Path) -> ExitCode {
    match History::kept(file) {
        Ok(history) => {
            let summary = check(&history);
            println!("{} records\n{summary}", history.len());
            summary.exit_code()
        }
        Err(error) => {
            eprintln!("{}: {error}", file.display());
            ExitCode::from(2)
        }
    }
}
