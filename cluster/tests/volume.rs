//! A file system that is stored in a file. Its power can be cut, and its disk can fail.

use rollcall_testkit::skip::not_run;
use std::{
    fs::File,
    io,
    os::fd::AsRawFd,
    path::PathBuf,
    process::Command,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

const BLOCK_BYTES: u64 = 4_096;

/// An ext4 file system in a file, mounted until dropped.
pub(crate) struct Volume {
    image: PathBuf,
    /// Where it is mounted.
    pub(crate) point: PathBuf,
    _dir: tempfile::TempDir,
}

/// Runs a program, and returns what it prints.
fn run(program: &str, arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(program).args(arguments).output().map_err(|e| format!("{program}: {e}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    output.status.success().then(|| text(&output.stdout)).ok_or_else(|| format!("{program}: {}", text(&output.stderr)))
}

/// Repeats `attempt` until it succeeds. Returns its last error after 30 s.
fn retry(mut attempt: impl FnMut() -> Result<(), String>) -> Result<(), String> {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => thread::park_timeout(Duration::from_millis(10)),
            result => return result,
        }
    }
}

impl Volume {
    pub(crate) fn new() -> Result<Self, String> {
        Self::with_bytes(512 << 20)
    }

    pub(crate) fn with_bytes(bytes: u64) -> Result<Self, String> {
        let dir = tempfile::tempdir().map_err(|e| e.to_string())?;
        let (image, point) = (dir.path().join("image"), dir.path().join("mounted"));
        std::fs::create_dir(&point).map_err(|e| e.to_string())?;
        File::create(&image).and_then(|file| file.set_len(bytes)).map_err(|e| e.to_string())?;
        // Puts the file system's own data in front of the contents of files, so that the disk can fail for the contents
        // alone.
        let layout = "packed_meta_blocks=1,lazy_itable_init=0,lazy_journal_init=0";
        run("mkfs.ext4", &["-q", "-F", "-b", &BLOCK_BYTES.to_string(), "-E", layout, &image.to_string_lossy()])?;
        let volume = Self { image, point, _dir: dir };
        volume.mount()?;
        Ok(volume)
    }

    fn mount(&self) -> Result<(), String> {
        run("mount", &["-o", "loop", &self.image.to_string_lossy(), &self.point.to_string_lossy()]).map(drop)
    }

    /// The loop device of the image; empty if none is attached.
    fn device(&self) -> Result<String, String> {
        run("losetup", &["-n", "-O", "NAME", "-j", &self.image.to_string_lossy()])
    }

    /// Unmounts the volume and mounts it again, which drops everything that has not reached the image.
    pub(crate) fn remount(&self) -> Result<(), String> {
        // A process that another test has just forked holds copies of this test's descriptors until it calls `exec`.
        retry(|| run("umount", &[&self.point.to_string_lossy()]).map(drop))?;
        // The kernel detaches the loop device after its last user has closed it. An earlier mount would fail, or reuse its cache.
        retry(|| match self.device()? {
            device if device.is_empty() => Ok(()),
            device => Err(format!("{device} is still attached")),
        })?;
        self.mount()
    }

    /// Leaves the volume as a power cut does: what was not synced is lost, even the file system's journal.
    #[expect(unsafe_code, reason = "the ioctl that cuts the power has no safe wrapper")]
    pub(crate) fn cut_power(&self) {
        const EXT4_IOC_SHUTDOWN: libc::c_ulong = 0x8004_587d;
        let no_log_flush: u32 = 2;
        let root = File::open(&self.point).unwrap();
        // SAFETY: the descriptor is open, and the kernel reads one u32 from the pointer, which lives until the call ends.
        let result = unsafe { libc::ioctl(root.as_raw_fd(), EXT4_IOC_SHUTDOWN, &raw const no_log_flush) };
        assert_eq!(result, 0, "{}", io::Error::last_os_error());
    }

    /// The first block that holds contents of files.
    pub(crate) fn first_of_files(&self) -> u64 {
        let said = run("dumpe2fs", &[&self.image.to_string_lossy()]).unwrap();
        let free = said.lines().filter_map(|line| line.trim().strip_prefix("Free blocks: ")?.split_once('-'));
        free.filter_map(|(first, _)| first.parse().ok()).next().expect("the first group has free blocks")
    }

    /// Makes the disk fail every write to the contents of files. `None` ends that.
    pub(crate) fn fail_writes(&self, first_of_files: Option<u64>) {
        let device = File::open(self.device().unwrap()).unwrap();
        let mut status = LoopStatus([0; LoopStatus::WORDS]);
        status.call(&device, LoopStatus::GET);
        // The device then ends where the contents of files begin.
        status.0[LoopStatus::SIZE_LIMIT] = first_of_files.map_or(0, |first| first * BLOCK_BYTES);
        status.call(&device, LoopStatus::SET);
    }
}

/// The kernel's `struct loop_info64` for a loop device, in words of eight bytes.
#[repr(C)]
struct LoopStatus([u64; Self::WORDS]);

impl LoopStatus {
    const WORDS: usize = 29;
    /// The device's length in bytes. 0 means the length of its file.
    const SIZE_LIMIT: usize = 4;
    const SET: libc::c_ulong = 0x4c04;
    const GET: libc::c_ulong = 0x4c05;

    #[expect(unsafe_code, reason = "the ioctls of loop devices have no safe wrapper")]
    fn call(&mut self, device: &File, request: libc::c_ulong) {
        // SAFETY: the descriptor is open, and the kernel reads or writes one `struct loop_info64` of 232 bytes, which
        // lives until the call ends.
        let result = unsafe { libc::ioctl(device.as_raw_fd(), request, &raw mut self.0) };
        assert_eq!(result, 0, "{}", io::Error::last_os_error());
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = run("umount", &["--lazy", &self.point.to_string_lossy()]);
    }
}

/// Creates a volume, or reports that the test cannot run on this machine.
pub(crate) fn volume_or_skip() -> Option<Volume> {
    Volume::new().inspect_err(|reason| not_run(format_args!("needs root and a loop device: {reason}"))).ok()
}

#[test]
fn a_remount_waits_until_the_volume_and_its_loop_device_are_released() {
    let Some(volume) = volume_or_skip() else { return };
    let open = [File::open(&volume.point).unwrap(), File::open(volume.device().unwrap()).unwrap()];
    let (done, remounted) = mpsc::channel();
    thread::scope(|scope| {
        scope.spawn(|| done.send(volume.remount()));
        for file in open {
            let early = remounted.recv_timeout(Duration::from_millis(300));
            assert!(early.is_err(), "{early:?} while {file:?} is open");
        }
        remounted.recv().unwrap().unwrap();
    });
}

/// How often a test cuts the power: `POWER_CUTS`, or else `default`.
pub(crate) fn power_cuts(default: u64) -> u64 {
    std::env::var("POWER_CUTS").map_or(default, |cuts| cuts.parse().expect("a number of power cuts"))
}
