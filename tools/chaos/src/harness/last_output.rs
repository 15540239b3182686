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

/// Whether the node has exited as an old copy or as diverged. Warnings and the error for a damaged store name the runbook too.
pub(super) fn is_fenced(printed: &str) -> bool {
    let is_other = |line: &str| ["WARN", "INFO", "is corrupt or incomplete"].iter().any(|text| line.contains(text));
    printed.lines().any(|line| line.contains(RUNBOOK) && !is_other(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_warning_nor_a_damaged_store_counts_as_fencing() {
        let (warning, error) = (format!("WARN n2 has diverged; see {RUNBOOK}"), format!("error: see {RUNBOOK}"));
        assert!(!is_fenced(&format!("{warning}\nerror: the disk is full")));
        assert!(!is_fenced(&format!("error: the store in data is corrupt or incomplete: see {RUNBOOK}")));
        assert!(is_fenced(&format!("{warning}\n{error}\n{}", "INFO stopping\n".repeat(2 * LINES))));
    }
}
