//! The watermark: the number of the last durable batch, in a file beside the database.
//!
//! sled drops a corrupt tail of its log without an error. The watermark reveals that: a database that ends before it has lost acknowledged
//! data. A batch is synced first and its number written afterwards, so the watermark never claims more than is durable. The number is
//! synced while the next batch is written, because a second sync before each response would double the latency of writes. So the watermark
//! is at most one batch behind.
//!
//! A disk with a WAL notices by itself when a batch before the last one is missing. There the watermark is for files that are cut short or
//! gone. Each number is written at once, and synced a little later: a sync for every batch would cost as much as the batch itself.

use crate::{
    base::atomic_file,
    protocol::envelope::{self, ContentKind},
};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::{
    fs::File,
    io,
    os::unix::fs::FileExt,
    path::Path,
    sync::Arc,
    thread::JoinHandle,
    time::{Duration, Instant},
};
use thiserror::Error;

/// Each slot has its own sector, so that a torn write damages only one of them.
const SLOT_BYTES: usize = 512;
const SLOTS: u64 = 2;

/// Why the watermark cannot be used.
#[derive(Debug, Error)]
pub(crate) enum WatermarkError {
    /// The file exists, but neither slot is valid.
    #[error("neither slot of the watermark can be read")]
    Unreadable,
    /// The file cannot be opened, read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The file, which has two slots that are written in turn.
#[derive(Debug)]
pub(crate) struct Watermark {
    file: File,
}

impl Watermark {
    /// Creates the file with the number 0: nothing was acknowledged yet. The file is written under another name and
    /// renamed once it is durable. So a start that fails or finds the disk full leaves no unreadable watermark behind.
    ///
    /// # Errors
    /// When it cannot be written. There is no file at `path` then.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        let mut slots = envelope::seal(ContentKind::Watermark, &0_u64.to_be_bytes());
        slots.resize(SLOT_BYTES * SLOTS as usize, 0);
        atomic_file::replace(path, &slots)?;
        Ok(Self { file: File::options().read(true).write(true).open(path)? })
    }

    /// Opens the file and reads the higher of its two numbers; `None` when there is no file.
    ///
    /// # Errors
    /// When the file exists but cannot be read.
    pub(crate) fn open(path: &Path) -> Result<Option<(Self, u64)>, WatermarkError> {
        let file = match File::options().read(true).write(true).open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let highest = (0..SLOTS).filter_map(|slot| read_slot(&file, slot)).max();
        highest.map(|number| Some((Self { file }, number))).ok_or(WatermarkError::Unreadable)
    }

    /// Writes and syncs `number`.
    ///
    /// # Errors
    /// When the disk fails.
    pub(crate) fn raise(&self, number: u64) -> io::Result<()> {
        self.write(number)?;
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Writes `number`, so that it survives the end of the process.
    fn write(&self, number: u64) -> io::Result<()> {
        let sealed = envelope::seal(ContentKind::Watermark, &number.to_be_bytes());
        self.file.write_all_at(&sealed, number % SLOTS * SLOT_BYTES as u64)
    }
}

#[derive(Debug, Default)]
struct Progress {
    wanted: u64,
    written: u64,
    failed: Option<String>,
    closing: bool,
}

/// Writes the watermark after each batch: on a thread of its own, or directly if the disk never blocks.
pub(crate) struct WatermarkWriter {
    watermark: Arc<Watermark>,
    shared: Arc<(Mutex<Progress>, Condvar)>,
    thread: Option<JoinHandle<()>>,
    /// How long a number may wait for its sync. With zero, the watermark is at most one batch behind on disk.
    lag: Duration,
}

impl WatermarkWriter {
    /// Starts the thread. First writes `number`, because after a crash the watermark may be behind.
    ///
    /// # Errors
    /// When the thread cannot be started, or the disk fails.
    pub(crate) fn start(watermark: Watermark, number: u64, lag: Duration) -> io::Result<Self> {
        watermark.raise(number)?;
        let numbers = Progress { wanted: number, written: number, ..Progress::default() };
        let shared = Arc::new((Mutex::new(numbers), Condvar::new()));
        let (own, watermark) = (Arc::clone(&shared), Arc::new(watermark));
        let file = Arc::clone(&watermark);
        let thread = std::thread::Builder::new().name("rollcall-watermark".into()).spawn(move || {
            let (numbers, changed) = &*own;
            let mut known = numbers.lock();
            while known.failed.is_none() && (!known.closing || known.written < known.wanted) {
                if known.written == known.wanted {
                    changed.wait(&mut known);
                    continue;
                }
                let number = known.wanted;
                let raised =
                    MutexGuard::unlocked(&mut known, || if lag.is_zero() { file.raise(number) } else { file.sync() });
                match raised {
                    Ok(()) => known.written = number,
                    Err(error) => known.failed = Some(error.to_string()),
                }
                changed.notify_all();
                let pause_end = Instant::now() + lag;
                while !known.closing && !changed.wait_until(&mut known, pause_end).timed_out() {}
            }
        })?;
        Ok(Self { watermark, shared, thread: Some(thread), lag })
    }

    /// Works without a thread: [`raise`](Self::raise) writes the number directly.
    #[must_use]
    pub(crate) fn inline(watermark: Watermark) -> Self {
        Self { watermark: Arc::new(watermark), shared: Arc::default(), thread: None, lag: Duration::ZERO }
    }

    /// Signals the thread to write `number`. Without a lag, waits until the number before it is written, so that the watermark is at most
    /// one behind. The very first number is waited for too: without it, the next start would treat the store as new and delete it.
    ///
    /// # Errors
    /// When the disk has failed.
    pub(crate) fn raise(&self, number: u64) -> io::Result<()> {
        if self.thread.is_none() {
            return self.watermark.raise(number);
        }
        if !self.lag.is_zero() {
            self.watermark.write(number)?;
        }
        let (numbers, changed) = &*self.shared;
        let mut known = numbers.lock();
        while self.lag.is_zero() && known.failed.is_none() && known.written < known.wanted {
            changed.wait(&mut known);
        }
        if let Some(failed) = &known.failed {
            return Err(io::Error::other(failed.clone()));
        }
        // A thread that has something to write already needs no wake-up.
        let is_idle = known.written == known.wanted;
        known.wanted = number;
        if is_idle {
            changed.notify_all();
        }
        while number == 1 && known.failed.is_none() && known.written < number {
            changed.wait(&mut known);
        }
        known.failed.as_ref().map_or(Ok(()), |failed| Err(io::Error::other(failed.clone())))
    }
}

impl Drop for WatermarkWriter {
    /// Writes the last number and ends the thread.
    fn drop(&mut self) {
        self.shared.0.lock().closing = true;
        self.shared.1.notify_all();
        if let Some(thread) = self.thread.take() {
            // The thread has nothing that could panic. If it did, the watermark would only stay where it was.
            let _ = thread.join();
        }
    }
}

fn read_slot(file: &File, slot: u64) -> Option<u64> {
    let mut sealed = [0; envelope::HEADER_BYTES + 8];
    file.read_exact_at(&mut sealed, slot * SLOT_BYTES as u64).ok()?;
    let payload = envelope::open(ContentKind::Watermark, &sealed).ok()?;
    payload.try_into().ok().map(u64::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_number_is_recovered_on_reopen() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("watermark");
        assert!(Watermark::open(&path).unwrap().is_none());
        let watermark = Watermark::create(&path).unwrap();
        for number in 1..=5 {
            watermark.raise(number).unwrap();
        }
        assert_eq!(Watermark::open(&path).unwrap().unwrap().1, 5);
    }

    #[test]
    fn a_partially_created_watermark_counts_as_missing() {
        if !cfg!(target_os = "linux") {
            return rollcall_testkit::skip::not_run("needs /dev/full");
        }
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("watermark");
        std::os::unix::fs::symlink("/dev/full", dir.path().join("watermark.new")).unwrap();
        assert_eq!(Watermark::create(&path).unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert!(Watermark::open(&path).unwrap().is_none(), "the next start begins afresh");
        std::fs::write(dir.path().join("watermark.new"), [0; 7]).unwrap();
        Watermark::create(&path).unwrap();
        assert_eq!(Watermark::open(&path).unwrap().unwrap().1, 0);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1, "nothing half-made is left");
    }

    #[test]
    fn the_writer_persists_the_last_number_before_it_stops() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("watermark");
        let marker = WatermarkWriter::start(Watermark::create(&path).unwrap(), 0, Duration::ZERO).unwrap();
        marker.raise(1).unwrap();
        assert_eq!(Watermark::open(&path).unwrap().unwrap().1, 1, "the first one is waited for");
        for number in 2..=50 {
            marker.raise(number).unwrap();
            assert!(Watermark::open(&path).unwrap().unwrap().1 >= number - 1, "at most one behind");
        }
        drop(marker);
        assert_eq!(Watermark::open(&path).unwrap().unwrap().1, 50);
        let (watermark, _) = Watermark::open(&path).unwrap().unwrap();
        let _marker = WatermarkWriter::start(watermark, 51, Duration::ZERO).unwrap();
        assert_eq!(
            Watermark::open(&path).unwrap().unwrap().1,
            51,
            "what a crash left behind is made good at the start"
        );
    }

    #[test]
    fn a_lagging_writer_catches_up_and_persists_the_last_number_when_it_stops() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("watermark");
        let number = || Watermark::open(&path).unwrap().unwrap().1;
        let marker = WatermarkWriter::start(Watermark::create(&path).unwrap(), 0, Duration::from_millis(1)).unwrap();
        (1..=50).for_each(|number| marker.raise(number).unwrap());
        let deadline = Instant::now() + Duration::from_secs(30);
        while number() < 50 {
            assert!(Instant::now() < deadline, "it stays at {}", number());
            std::thread::yield_now();
        }
        drop(marker);
        let (watermark, _) = Watermark::open(&path).unwrap().unwrap();
        let marker = WatermarkWriter::start(watermark, 50, Duration::from_secs(3_600)).unwrap();
        (51..=60).for_each(|number| marker.raise(number).unwrap());
        drop(marker);
        assert_eq!(number(), 60, "the end does not wait for the lag");
    }

    #[test]
    fn a_torn_slot_falls_back_to_the_previous_number() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("watermark");
        let watermark = Watermark::create(&path).unwrap();
        watermark.raise(6).unwrap();
        watermark.raise(7).unwrap();
        watermark.file.write_all_at(&[9; 4], SLOT_BYTES as u64 + 14).unwrap();
        assert_eq!(Watermark::open(&path).unwrap().unwrap().1, 6);
        watermark.file.write_all_at(&[9; 4], 14).unwrap();
        assert!(matches!(Watermark::open(&path), Err(WatermarkError::Unreadable)));
    }
}
