//! mimalloc as a global allocator. The simulator includes this file too.

use std::alloc::{GlobalAlloc, Layout};

use libmimalloc_sys as mi;

/// The alignment of every block. Asking for one takes a slower way, and often a larger block.
const ALIGNED: usize = size_of::<usize>();

pub struct Mimalloc;

// SAFETY: mimalloc returns null or a block of the size and alignment that is asked for, and gets back only its own.
unsafe impl GlobalAlloc for Mimalloc {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match layout.align() {
            ..=ALIGNED => unsafe { mi::mi_malloc(layout.size()) },
            align => unsafe { mi::mi_malloc_aligned(layout.size(), align) },
        }
        .cast()
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { mi::mi_zalloc_aligned(layout.size(), layout.align()).cast() }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        match layout.align() {
            ..=ALIGNED => unsafe { mi::mi_realloc(block.cast(), size) },
            align => unsafe { mi::mi_realloc_aligned(block.cast(), size, align) },
        }
        .cast()
    }

    unsafe fn dealloc(&self, block: *mut u8, _: Layout) {
        unsafe { mi::mi_free(block.cast()) }
    }
}
