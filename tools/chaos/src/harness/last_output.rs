//! Reads from the output of a node why it has exited.

/// The page that a node names when it exits as an old copy, or because its log has diverged from a leader's.
pub(super) const RUNBOOK: &str = "docs/operations/disk-snapshots.md";
/// How many of the last output lines explain an exit.
const LINES: usize = 12;

/// The last lines that are not empty.
pub(super) fn last_lines(printed: &str) -> String {
    let lines: Vec<&str> = printed.lines().filter(|line| !line.is_empty()).collect();
    lines[lines.len().saturating_sub(LINES)..].join("\n")
}

/// Whether an error names the runbook. A warning that names it is no reason for an exit.
pub(super) fn names_runbook(printed: &str) -> bool {
    printed.lines().any(|line| line.contains(RUNBOOK) && !line.contains("WARN") && !line.contains("INFO"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runbook_counts_in_an_error_but_not_in_a_warning() {
        let (warning, error) = (format!("WARN n2 has diverged; see {RUNBOOK}"), format!("error: see {RUNBOOK}"));
        assert!(!names_runbook(&format!("{warning}\nerror: the disk is full")));
        assert!(names_runbook(&format!("{warning}\n{error}\n{}", "INFO stopping\n".repeat(2 * LINES))));
    }
}
