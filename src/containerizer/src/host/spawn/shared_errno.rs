//! An errno that a child can set for its parent although the two share no other memory.

use std::io;
use std::sync::atomic::AtomicI32;

/// A shared mapping, initially zero.
pub(super) struct SharedErrno(*mut libc::c_void);

impl SharedErrno {
    pub(super) fn new() -> io::Result<SharedErrno> {
        let (access, flags) = (
            libc::PROT_READ | libc::PROT_WRITE,
            libc::MAP_SHARED | libc::MAP_ANONYMOUS,
        );
        // SAFETY: makes a new mapping at an address that the kernel chooses.
        match unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                size_of::<AtomicI32>(),
                access,
                flags,
                -1,
                0,
            )
        } {
            libc::MAP_FAILED => Err(io::Error::last_os_error()),
            address => Ok(SharedErrno(address)),
        }
    }

    pub(super) fn get(&self) -> &AtomicI32 {
        // SAFETY: the mapping is aligned and initialized, and lives as long as `self`.
        unsafe { AtomicI32::from_ptr(self.0.cast()) }
    }
}

impl Drop for SharedErrno {
    fn drop(&mut self) {
        // SAFETY: the mapping is this value's own, and nothing borrows it any more.
        unsafe { libc::munmap(self.0, size_of::<AtomicI32>()) };
    }
}
