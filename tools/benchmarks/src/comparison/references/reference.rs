//! A server of somebody else, started for one measurement.

use rollcall_tests::{Reaper, cpu_time, resident_kib};
use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};
use tempfile::TempDir;

/// The server. It ends when this is dropped or this program dies, and its directory is removed.
pub(crate) struct Reference {
    child: Child,
    reaper: Reaper,
}

/// A directory that is removed by the [`Reaper`] of a server.
pub(crate) fn directory() -> PathBuf {
    TempDir::with_prefix("rollcall-compare-").expect("a directory").keep()
}

impl Reference {
    /// Starts `program` in `directory`. Returns `None` if it is not installed.
    pub(crate) fn start(program: &str, directory: &Path, args: &[String]) -> Option<Self> {
        let mut reaper = Reaper::new(directory);
        let mut command = Command::new(program);
        command.current_dir(directory).args(args).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        match command.spawn() {
            Ok(child) => {
                reaper.watch(Some(child.id()));
                Some(Self { child, reaper })
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                eprintln!("{program} is not installed, so its results will be missing");
                None
            }
            Err(error) => panic!("{program}: {error}"),
        }
    }

    pub(crate) fn process(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn used(&self) -> Duration {
        cpu_time(self.child.id())
    }

    pub(crate) fn memory_kib(&self) -> u64 {
        resident_kib(self.child.id())
    }
}

impl Drop for Reference {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
        self.reaper.watch(None);
    }
}
