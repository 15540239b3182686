//! The source of all random numbers in a run: the seed.
//!
//! Faults are drawn from a separate generator. In addition, tokio, openraft and the standard library's hash maps ask the system for random
//! numbers. This module replaces the system function and computes its responses from the seed, so that a run is the same in every process.

use std::sync::atomic::{AtomicU64, Ordering};

/// The state of the replaced system function.
static SYSTEM: AtomicU64 = AtomicU64::new(0x9e37_79b9_7f4a_7c15);

/// Derives the system's random numbers from `seed` from now on.
pub(crate) fn seed_the_system(seed: u64) {
    SYSTEM.store(seed ^ 0x5851_f42d_4c95_7f2d, Ordering::SeqCst);
}

/// Replaces the function of the same name in the C library. The standard library and the crate `getrandom` call it.
///
/// # Safety
/// `buffer` must be valid for writing `length` bytes, as the caller of the C function promises.
#[allow(
    unsafe_code,
    reason = "the standard library looks this symbol up so that it can be replaced, and in no other way"
)]
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    for at in 0..length {
        // SAFETY: `at` is below the length that the caller promises.
        unsafe { buffer.add(at).write(split_mix(SYSTEM.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::SeqCst)) as u8) };
    }
    length as isize
}

fn split_mix(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
