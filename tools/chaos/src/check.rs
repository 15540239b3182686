//! Judges a saved history again: `cargo run -p rollcall-tests -F tools --example judge -- FILE`.
//!
//! Exits with 0 if every promise holds, 1 if one is broken, 3 if the run proves nothing, and 2 if the file cannot be read.
#![allow(clippy::print_stdout, reason = "this tool prints a report")]

use rollcall_tests::{history::History, invariants::judge};
use std::{env, path::Path, process::ExitCode};

fn main() -> ExitCode {
    let Some(file) = env::args().nth(1) else {
        eprintln!("usage: judge FILE");
        return ExitCode::from(2);
    };
    match History::kept(Path::new(&file)) {
        Ok(history) => {
            let judgement = judge(&history);
            println!("{} records\n{judgement}", history.len());
            judgement.exit_code()
        }
        Err(error) => {
            eprintln!("{file}: {error}");
            ExitCode::from(2)
        }
    }
}
