//! The runtime of a run. It removes the three sources of nondeterminism that paused time on one thread leaves.
//!
//! - Random numbers: tokio, openraft, hash maps and session ids get theirs from `getrandom`, which is replaced by a function of the seed.
//! - Time: `clock_gettime` is replaced too, so that [`std::time::Instant`] follows tokio's paused clock.
//! - Blocking tasks: they run only while the runtime is idle, and the runtime waits for them.

use super::lock;
use std::{
    cell::Cell,
    io,
    sync::{
        Arc, Condvar, Mutex, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    runtime::{Builder, Runtime},
    time::Instant,
};

/// The state of the replaced `getrandom`.
static SYSTEM: AtomicU64 = AtomicU64::new(0x9e37_79b9_7f4a_7c15);

thread_local! {
    /// The simulated time since the start, on the thread of a run.
    static ELAPSED: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Creates the runtime for `seed`. This thread's clocks are simulated from now on, and it must not have used random numbers before.
///
/// # Errors
/// If the runtime cannot be created.
pub(crate) fn deterministic(seed: u64) -> io::Result<Runtime> {
    SYSTEM.store(seed ^ 0x5851_f42d_4c95_7f2d, Ordering::SeqCst);
    ELAPSED.set(Some(Duration::ZERO));
    let (turn, began) = (Arc::new(BlockingTurn::default()), Arc::new(OnceLock::<Instant>::new()));
    let [named, started, stopped, parked] = std::array::from_fn(|_| Arc::clone(&turn));
    let since = Arc::clone(&began);
    let runtime = Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        // One thread for blocking tasks, which exits as soon as it has none left.
        .max_blocking_threads(1)
        .thread_keep_alive(Duration::ZERO)
        // Unlike the other hooks of that thread, this one is called by the thread that spawns it.
        .thread_name_fn(move || {
            named.set(BlockingThread::Waiting);
            "blocking".into()
        })
        .on_thread_start(move || started.wait_for(BlockingThread::Running))
        .on_thread_stop(move || stopped.set(BlockingThread::Absent))
        .on_thread_park(move || parked.run_blocking_tasks())
        // Paused time advances only while the runtime is parked.
        .on_thread_unpark(move || ELAPSED.set(since.get().map(Instant::elapsed)))
        .build()?;
    let _context = runtime.enter();
    began.get_or_init(Instant::now);
    Ok(runtime)
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum BlockingThread {
    #[default]
    Absent,
    Waiting,
    Running,
}

/// Lets the runtime and its thread for blocking tasks take turns.
#[derive(Default)]
struct BlockingTurn(Mutex<BlockingThread>, Condvar);

impl BlockingTurn {
    fn set(&self, state: BlockingThread) {
        *lock(&self.0) = state;
        self.1.notify_all();
    }

    fn wait_for(&self, wanted: BlockingThread) {
        drop(self.1.wait_while(lock(&self.0), |state| *state != wanted).unwrap_or_else(PoisonError::into_inner));
    }

    fn run_blocking_tasks(&self) {
        if *lock(&self.0) == BlockingThread::Waiting {
            self.set(BlockingThread::Running);
            self.wait_for(BlockingThread::Absent);
        }
    }
}

/// Replaces the function of the same name in the C library. The standard library and the crate `getrandom` call it.
///
/// # Safety
/// `buffer` must be valid for writing `length` bytes, as the caller of the C function guarantees.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "the standard library offers no other way to seed its hash maps")]
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    for at in 0..length {
        // SAFETY: `at` is below the length that the caller guarantees.
        unsafe { buffer.add(at).write(split_mix(SYSTEM.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::SeqCst)) as u8) };
    }
    length as isize
}

#[cfg(target_os = "linux")]
fn split_mix(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Replaces the function of the same name in the C library. Threads other than that of a run get the real time.
///
/// # Safety
/// `time` must be valid for writing, as the caller of the C function guarantees.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "the standard library offers no other way to control its clocks")]
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> libc::c_int {
    let Some(elapsed) = ELAPSED.get() else {
        // SAFETY: the system call has the same contract as this function.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) } as libc::c_int;
    };
    let now = Duration::from_millis(super::world::EPOCH_MS) + elapsed;
    // SAFETY: the caller guarantees that `time` is valid.
    unsafe { time.write(libc::timespec { tv_sec: now.as_secs() as _, tv_nsec: now.subsec_nanos().into() }) };
    0
}
