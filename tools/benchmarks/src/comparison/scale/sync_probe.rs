//! Syncs a file of its own beside the nodes' data, to show when the file system or the machine stalls for every process.

use super::sockets::lock;
use std::{
    io,
    os::unix::fs::FileExt as _,
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

/// The pause between two syncs. A stall appears shorter by up to this much.
pub(super) const INTERVAL: Duration = Duration::from_millis(10);

/// A thread that syncs until this is dropped.
pub(super) struct SyncProbe {
    longest: Arc<Mutex<Duration>>,
}

impl SyncProbe {
    /// Overwrites a few bytes in place, as the WAL does.
    pub(super) fn start() -> Self {
        let file = tempfile::tempfile().expect("a file");
        Self::with_sync(move || file.write_all_at(&[1; 256], 0).and_then(|()| file.sync_data()))
    }

    fn with_sync(mut sync: impl FnMut() -> io::Result<()> + Send + 'static) -> Self {
        // The first sync also allocates the file's block.
        sync().expect("a disk");
        let longest = Arc::<Mutex<Duration>>::default();
        let shared = Arc::downgrade(&longest);
        thread::spawn(move || {
            let mut due = Instant::now();
            while let Some(longest) = shared.upgrade() {
                sync().expect("a disk");
                let took = due.elapsed();
                let mut longest = lock(&longest);
                *longest = took.max(*longest);
                drop(longest);
                due = Instant::now() + INTERVAL;
                thread::sleep(INTERVAL);
            }
        });
        Self { longest }
    }

    /// The longest sync that has ended since the previous call. Like a change's latency, it counts from when it was due.
    pub(super) fn take_longest(&self) -> Duration {
        std::mem::take(&mut lock(&self.longest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[test]
    fn a_stall_is_reported_once() {
        const STALL: Duration = Duration::from_millis(50);
        let ((entered, enters), (_release, releases)) = (mpsc::channel(), mpsc::channel::<()>());
        let mut syncs = 0;
        // The second sync stalls, and the third lasts until the end of the test.
        let probe = SyncProbe::with_sync(move || {
            syncs += 1;
            match syncs {
                2 => thread::sleep(STALL),
                3 => drop((entered.send(()), releases.recv())),
                _ => {}
            }
            Ok(())
        });
        enters.recv_timeout(Duration::from_secs(60)).expect("a third sync");
        assert!(probe.take_longest() >= STALL);
        assert_eq!(probe.take_longest(), Duration::ZERO);
    }
}
