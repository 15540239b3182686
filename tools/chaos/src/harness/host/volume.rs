//! Disks that can lose power, fill up or stop. Each node has an ext4 file system in a file, mounted through a loop device.
//!
//! All disks are in one directory named after this process and run. Dropping this value unmounts and removes them, and new disks first remove what
//! killed runs have left.

use super::system::{as_root, is_left_over, own_name, run};
use rollcall_tests::poll;
use std::{
    env,
    fs::{self, File},
    io,
    os::fd::AsRawFd,
    path::{Path, PathBuf},
    sync::mpsc::{self, RecvTimeoutError},
    thread::{self, JoinHandle},
    time::Duration,
};

const PREFIX: &str = "rollcall-chaos-";
/// The size of a disk. A run's store takes some 20 MB, and the file is sparse.
const DISK_BYTES: u64 = 256 << 20;
/// Further space for each preloaded user: its rows, log entries and garbage, and a compacted copy.
const BYTES_PER_USER: u64 = 16 << 10;
/// The file that fills a disk. It is outside the data directory.
const FILLER: &str = "filler";

/// How long a slow disk stops each time, and how long it works in between.
const STANDS_STILL: Duration = Duration::from_millis(200);
const GOES_ON: Duration = Duration::from_millis(50);

/// A disk that is being slowed down.
#[derive(Debug)]
pub(crate) struct SlowDisk {
    /// Dropping this ends the slowdown.
    over: mpsc::Sender<()>,
    thread: JoinHandle<Result<u32, String>>,
}

impl SlowDisk {
    /// Ends the slowdown. Returns how often the disk stopped.
    ///
    /// # Errors
    /// If `fsfreeze` failed.
    pub(crate) fn end(self) -> Result<u32, String> {
        drop(self.over);
        self.thread.join().unwrap_or_else(|_| Err("a slow disk panicked".into()))
    }
}

/// The disks of a run. Nodes are counted from 0.
#[derive(Debug)]
pub(crate) struct Volumes {
    root: PathBuf,
}

impl Volumes {
    /// Creates and mounts disks for this many nodes and preloaded users.
    ///
    /// # Errors
    /// Why the host cannot have them.
    pub(crate) fn new(nodes: usize, users: usize) -> Result<Self, String> {
        as_root()?;
        sweep();
        let bytes = DISK_BYTES + BYTES_PER_USER * users as u64;
        let volumes = Self { root: env::temp_dir().join(own_name(PREFIX)) };
        for at in 0..nodes {
            fs::create_dir_all(volumes.point(at)).map_err(|e| e.to_string())?;
            let image = volumes.image(at);
            File::create(&image).and_then(|file| file.set_len(bytes)).map_err(|e| e.to_string())?;
            // `-m 0` reserves no blocks for root, so that the disk can become full for root, too.
            run("mkfs.ext4", &["-q", "-F", "-m", "0", &image.to_string_lossy()])?;
            volumes.mount(at)?;
        }
        Ok(volumes)
    }

    fn image(&self, at: usize) -> PathBuf {
        self.root.join(format!("n{}.ext4", at + 1))
    }

    fn point(&self, at: usize) -> PathBuf {
        self.root.join(format!("n{}", at + 1))
    }

    /// Where a node on this disk keeps its data.
    pub(crate) fn data(&self, at: usize) -> PathBuf {
        self.point(at).join("data")
    }

    fn mount(&self, at: usize) -> Result<(), String> {
        run("mount", &["-o", "loop", &self.image(at).to_string_lossy(), &self.point(at).to_string_lossy()]).map(drop)
    }

    /// Cuts the power: everything that was not synced is lost, even the journal, and every later write fails.
    ///
    /// # Errors
    /// If the kernel refuses.
    #[expect(unsafe_code, reason = "the ioctl that cuts the power has no safe wrapper")]
    pub(crate) fn cut_power(&self, at: usize) -> Result<(), String> {
        const EXT4_IOC_SHUTDOWN: libc::c_ulong = 0x8004_587d;
        let no_log_flush: u32 = 2;
        let root = File::open(self.point(at)).map_err(|e| e.to_string())?;
        // SAFETY: the descriptor is open, and the kernel reads one u32 from the pointer, which lives until the call ends.
        let result = unsafe { libc::ioctl(root.as_raw_fd(), EXT4_IOC_SHUTDOWN, &raw const no_log_flush) };
        if result == 0 { Ok(()) } else { Err(io::Error::last_os_error().to_string()) }
    }

    /// Restores the power and mounts what reached the disk. No process may still use the file system.
    ///
    /// # Errors
    /// If it cannot be unmounted or mounted, or the image is still in use.
    pub(crate) fn remount(&self, at: usize) -> Result<(), String> {
        // A process that another test has just forked holds copies of this test's descriptors until it calls `exec`.
        let unmount = || run("umount", &[&self.point(at).to_string_lossy()]);
        poll(|| unmount().ok()).map_or_else(unmount, Ok)?;
        // The kernel may release the loop device a moment later. Mounting before that would bring back the file system without power.
        let image = self.image(at);
        let is_free = || run("losetup", &["-j", &image.to_string_lossy()]).is_ok_and(|said| said.is_empty());
        poll(|| is_free().then_some(())).ok_or_else(|| format!("{} is still in use", image.display()))?;
        self.mount(at)
    }

    /// Takes all free space.
    ///
    /// # Errors
    /// If some space is left.
    pub(crate) fn fill(&self, at: usize) -> Result<(), String> {
        let free = run("df", &["--output=avail", "-B1", &self.point(at).to_string_lossy()])?;
        let bytes = free.lines().last().unwrap_or_default().trim().to_owned();
        run("fallocate", &["-l", &bytes, &self.point(at).join(FILLER).to_string_lossy()]).map(drop).or_else(|_| {
            // The file's own index needs blocks, too, so the last space is filled by writing until the disk is full.
            let full = run("dd", &["if=/dev/zero", "bs=64K", &format!("of={}", self.point(at).join(FILLER).display())]);
            if full.is_err() { Ok(()) } else { Err("the disk is not full".into()) }
        })
    }

    /// Frees the space again.
    ///
    /// # Errors
    /// If the file cannot be removed.
    pub(crate) fn free(&self, at: usize) -> Result<(), String> {
        fs::remove_file(self.point(at).join(FILLER)).map_err(|e| e.to_string())
    }

    /// Makes the disk stop again and again, until the returned value is ended or dropped.
    pub(crate) fn slow_down(&self, at: usize) -> SlowDisk {
        let (over, is_over) = mpsc::channel::<()>();
        let point = self.point(at).to_string_lossy().into_owned();
        let thread = thread::spawn(move || {
            let mut stops = 0;
            while is_over.recv_timeout(GOES_ON) == Err(RecvTimeoutError::Timeout) {
                run("fsfreeze", &["-f", &point])?;
                thread::sleep(STANDS_STILL);
                run("fsfreeze", &["-u", &point])?;
                stops += 1;
            }
            Ok(stops)
        });
        SlowDisk { over, thread }
    }

    /// Blocks all writes until [`thaw`](Self::thaw).
    ///
    /// # Errors
    /// If the kernel refuses.
    pub(crate) fn freeze(&self, at: usize) -> Result<(), String> {
        run("fsfreeze", &["-f", &self.point(at).to_string_lossy()]).map(drop)
    }

    /// Lets writes continue.
    ///
    /// # Errors
    /// If the disk was not frozen.
    pub(crate) fn thaw(&self, at: usize) -> Result<(), String> {
        run("fsfreeze", &["-u", &self.point(at).to_string_lossy()]).map(drop)
    }
}

impl Drop for Volumes {
    fn drop(&mut self) {
        remove(&self.root);
    }
}

fn sweep() {
    for entry in fs::read_dir(env::temp_dir()).into_iter().flatten().flatten() {
        if is_left_over(&entry.file_name().to_string_lossy(), PREFIX) {
            remove(&entry.path());
        }
    }
}

/// Unmounts everything below `root` and removes it.
fn remove(root: &Path) {
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    let points = mounts.lines().filter_map(|line| line.split(' ').nth(1)).filter(|p| Path::new(p).starts_with(root));
    for point in points {
        // A frozen file system cannot be unmounted.
        run("fsfreeze", &["-u", point]).ok();
        if let Err(why) = run("umount", &[point]).or_else(|_| run("umount", &["-l", point])) {
            eprintln!("{why}");
        }
    }
    if let Err(why) = fs::remove_dir_all(root) {
        eprintln!("{}: {why}", root.display());
    }
}
