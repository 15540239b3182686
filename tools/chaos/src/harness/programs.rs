//! Which program each node is started with when a run tests an upgrade. Every rolling restart changes to the other build.
//!
//! The cluster starts with the previous build, as in a real upgrade. The upgrade is never finalized, so nodes can always go back.

use rollcall_tests::Launch;
use std::{fmt, path::PathBuf};

/// The program under test, and perhaps an earlier build.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Programs {
    previous: Option<PathBuf>,
    /// Whether nodes are now started with the program under test. This matters only if there are two.
    upgraded: bool,
    /// How many nodes were restarted with the program under test, and how many with the previous one.
    restarts: (usize, usize),
}

impl Programs {
    /// Starts with the previous program, if there is one.
    pub(super) fn new(previous: Option<PathBuf>) -> Self {
        Self { previous, ..Self::default() }
    }

    /// From now on, nodes are started with the other program.
    pub(super) fn turn(&mut self) {
        self.upgraded = !self.upgraded;
    }

    /// Counts the restart of one node.
    pub(super) fn count(&mut self) {
        let count = if self.upgraded { &mut self.restarts.0 } else { &mut self.restarts.1 };
        *count += 1;
    }

    /// The program for the next start. `None` means the program under test.
    pub(super) fn now(&self) -> Option<&PathBuf> {
        self.previous.as_ref().filter(|_| !self.upgraded)
    }

    /// Sets the program of a launch.
    pub(super) fn launch(&self, mut launch: Launch) -> Launch {
        launch.program = self.now().cloned();
        let launch = launch.unset("cluster.auto_finalize");
        if self.previous.is_some() && self.upgraded { launch.set("cluster.auto_finalize", false) } else { launch }
    }
}

/// The addition to the report line of rolling restarts. It is empty if there is only one program.
impl fmt::Display for Programs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(previous) = &self.previous else { return Ok(()) };
        let (upgraded, back) = self.restarts;
        write!(f, ": {upgraded} from {} to the binary under test, {back} back", previous.display())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_starts_on_the_previous_binary_and_each_rolling_restart_switches_binaries() {
        let previous = PathBuf::from("/previous");
        let mut programs = Programs::new(Some(previous.clone()));
        let mut used = vec![programs.now().cloned()];
        for nodes in [3, 4, 5] {
            programs.turn();
            (0..nodes).for_each(|_| programs.count());
            used.push(programs.now().cloned());
        }
        assert_eq!(used, [Some(previous.clone()), None, Some(previous), None]);
        assert_eq!(programs.to_string(), ": 8 from /previous to the binary under test, 4 back");
    }

    #[test]
    fn with_one_binary_every_start_uses_it_and_no_switch_is_reported() {
        let mut programs = Programs::new(None);
        programs.turn();
        programs.count();
        assert_eq!((programs.now(), programs.to_string()), (None, String::new()));
    }
}
