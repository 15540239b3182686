//! System helpers for chaos runs: commands, the check for root, and the search for what dead processes have left.

use std::{
    path::Path,
    process::{self, Command, Stdio},
    sync::atomic::{AtomicU32, Ordering},
};

/// Runs a command and waits for its end.
///
/// # Errors
/// If it fails; contains what it printed.
pub(crate) fn run(program: &str, arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("{program}: {error}"))?;
    let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(format!("{program} {}: {said}", arguments.join(" ")))
    }
}

/// Checks that this process runs as root.
///
/// # Errors
/// If it does not.
pub(super) fn as_root() -> Result<(), String> {
    let id = run("id", &["-u"])?;
    if id.trim() == "0" { Ok(()) } else { Err("needs root".into()) }
}

/// A name for what a run sets up, which no other run on this host has: `prefix`, the process id and a number.
pub(super) fn own_name(prefix: &str) -> String {
    static NEXT: AtomicU32 = AtomicU32::new(1);
    format!("{prefix}{}-{}", process::id(), NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Whether `name` belongs to a process that no longer exists. The process id stands between `prefix` and the next `-`.
pub(super) fn is_left_over(name: &str, prefix: &str) -> bool {
    let id = name.strip_prefix(prefix).and_then(|rest| rest.split('-').next()).and_then(|id| id.parse::<u32>().ok());
    id.is_some_and(|id| !Path::new("/proc").join(id.to_string()).exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_runs_of_a_process_have_different_names() {
        assert_ne!(own_name("rollcall-"), own_name("rollcall-"));
    }

    #[test]
    fn only_resources_of_a_dead_process_count_as_leftovers() {
        assert!(is_left_over("rollcall-4194999-n1", "rollcall-"), "no process has an id that high");
        assert!(!is_left_over(&own_name("rollcall-"), "rollcall-"));
        assert!(!is_left_over("rollcall-other", "rollcall-"));
        assert!(!is_left_over("somebody", "rollcall-"));
    }
}
