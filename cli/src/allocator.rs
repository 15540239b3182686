//! mimalloc as the global allocator.
//!
//! Every connection makes many small, long-lived allocations. mimalloc keeps them close together and returns free pages to the system.
//!
//! The `mimalloc` crate always requests aligned memory. mimalloc then often picks a larger block than necessary and frees it on the
//! slow path, even though it aligns all blocks to 16 bytes anyway.
#![allow(unsafe_code, reason = "an allocator manages raw memory")]

use libmimalloc_sys::{
    mi_free, mi_malloc, mi_malloc_aligned, mi_realloc, mi_realloc_aligned, mi_zalloc, mi_zalloc_aligned,
};
use std::alloc::{GlobalAlloc, Layout};

/// mimalloc's `MI_MAX_ALIGN_SIZE`: the alignment of every block that is at least as long. Shorter ones are aligned to their length.
const ALWAYS_ALIGNED: usize = 16;

pub(crate) struct Allocator;

const fn is_always_aligned(size: usize, align: usize) -> bool {
    align <= ALWAYS_ALIGNED && align <= size
}

// SAFETY: mimalloc's functions uphold the contract of `GlobalAlloc`. `mi_free` and both realloc functions accept any of its blocks.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let (size, align) = (layout.size(), layout.align());
        // SAFETY: the alignment of a layout is a power of two.
        unsafe { if is_always_aligned(size, align) { mi_malloc(size) } else { mi_malloc_aligned(size, align) } }.cast()
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let (size, align) = (layout.size(), layout.align());
        // SAFETY: as above.
        unsafe { if is_always_aligned(size, align) { mi_zalloc(size) } else { mi_zalloc_aligned(size, align) } }.cast()
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, _: Layout) {
        // SAFETY: the caller got the block from this allocator.
        unsafe { mi_free(block.cast()) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let (block, align) = (block.cast(), layout.align());
        // SAFETY: as above.
        unsafe {
            if is_always_aligned(size, align) {
                mi_realloc(block, size)
            } else {
                mi_realloc_aligned(block, size, align)
            }
        }
        .cast()
    }
}

/// `RLIMIT_DATA` counts mapped memory, and mimalloc never unmaps its large arenas. Under that limit it maps single pages instead, so that
/// the kernel's count follows the usage. This must run before the first allocation.
#[cfg(target_os = "linux")]
#[used]
#[unsafe(link_section = ".init_array")]
static CONFIGURE: extern "C" fn() = {
    use rustix::process::{Resource, getrlimit};
    use std::ffi::{c_int, c_long};

    /// `mi_option_arena_reserve` of mimalloc.h, for which the bindings have no constant.
    const ARENA_RESERVE: c_int = 23;

    unsafe extern "C" {
        fn mi_option_set(option: c_int, value: c_long);
    }

    extern "C" fn configure() {
        if getrlimit(Resource::Data).current.is_some() {
            // SAFETY: no other thread exists yet.
            unsafe { mi_option_set(ARENA_RESERVE, 0) };
        }
    }
    configure
};
