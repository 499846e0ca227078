//! A checksum beside a file's content, as an extended attribute: the bytes stay those that Apache Mesos reads.
//!
//! A file has none if Apache Mesos wrote it, if it was copied, or if its file system keeps no such attributes.

use std::ffi::CStr;
use std::fs::File;
use std::os::fd::AsRawFd as _;

const NAME: &CStr = c"user.mesos.crc32c";

/// Where that is not possible the file goes without.
pub(super) fn put(file: &File, content: &[u8]) {
    let sum = crc32c::crc32c(content).to_le_bytes();
    // SAFETY: name and value live through the call, and the length is that of the value.
    unsafe {
        libc::fsetxattr(
            file.as_raw_fd(),
            NAME.as_ptr(),
            sum.as_ptr().cast(),
            sum.len(),
            0,
        )
    };
}

pub(super) fn is_broken(file: &File, content: &[u8]) -> bool {
    let mut sum = [0u8; 4];
    // SAFETY: name and buffer live through the call, and the length is that of the buffer.
    let length = unsafe {
        libc::fgetxattr(
            file.as_raw_fd(),
            NAME.as_ptr(),
            sum.as_mut_ptr().cast(),
            sum.len(),
        )
    };
    length == 4 && u32::from_le_bytes(sum) != crc32c::crc32c(content)
}
