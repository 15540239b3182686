//! Kills a node and removes its directory after the test process has ended, even if that was killed.
//!
//! Tests share some servers in statics, which are never dropped. Therefore a small shell process reads from a pipe. When the test process
//! ends, the pipe closes, and the shell kills the node. This needs neither unsafe code nor exit hooks.

use std::{
    io::Write,
    path::Path,
    process::{Child, ChildStdin, Command, Stdio},
};

/// Reads one process id per line. At the end of the input it kills the last one (0 means none) and removes the directory.
const SCRIPT: &str = r#"
last=0
while read -r pid; do last=$pid; done
if [ "$last" != 0 ]; then kill -9 "$last" 2>/dev/null; fi
rm -rf -- "$1"
"#;

/// The shell process that cleans up after one node.
#[derive(Debug)]
pub struct Reaper {
    shell: Child,
    will: Option<ChildStdin>,
}

impl Reaper {
    /// Starts the shell for `directory`, without a process to kill yet.
    ///
    /// # Panics
    /// If there is no shell.
    #[must_use]
    pub fn new(directory: &Path) -> Self {
        let mut shell = Command::new("sh")
            .args(["-c", SCRIPT, "reaper"])
            .arg(directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("a shell to clean up behind the test");
        let will = shell.stdin.take();
        Self { shell, will }
    }

    /// Sets the process to kill. `None` means that it has ended already, so that no other process with the same id is killed.
    ///
    /// # Panics
    /// If the shell has ended.
    pub fn watch(&mut self, process: Option<u32>) {
        if let Some(will) = &mut self.will {
            writeln!(will, "{}", process.unwrap_or(0)).expect("the reaper listens");
        }
    }
}

impl Drop for Reaper {
    fn drop(&mut self) {
        self.will = None;
        self.shell.wait().ok();
    }
}
