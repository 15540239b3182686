//! Reports a test that this machine cannot run, such as one that needs root.
//!
//! The test harness cannot skip a test once it has started, so the test passes. `.ci/run` finds the report and fails.

use std::{
    fmt::Display,
    io::{self, Write as _},
    thread,
};

/// Reports that the current test, or a part of it, did not run. Call it on the test's own thread, which has the test's name.
///
/// # Panics
/// If the report cannot be written.
pub fn not_run(reason: impl Display) {
    let line = format!("NOT RUN: {}: {reason}\n", thread::current().name().unwrap_or("a test"));
    // The harness hides what a passing test prints with `eprintln!`. A single write keeps other tests' output out of the line.
    assert!(io::stderr().write_all(line.as_bytes()).is_ok(), "{line}");
}
