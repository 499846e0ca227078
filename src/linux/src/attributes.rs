//! Numbers in extended attributes: notes on a directory that add no file to it.

use std::ffi::{CStr, CString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use nix::errno::Errno;

/// `None` if there is none, or the file system has no such attributes.
pub fn read(path: &Path, name: &CStr) -> Option<u64> {
    let path = CString::new(path.as_os_str().as_bytes()).ok()?;
    let mut value = [0u8; 8];
    // SAFETY: both texts end with NUL, and the buffer has the length that is passed.
    let length = unsafe {
        libc::getxattr(
            path.as_ptr(),
            name.as_ptr(),
            value.as_mut_ptr().cast(),
            value.len(),
        )
    };
    (length == 8).then_some(u64::from_le_bytes(value))
}

/// Sets or replaces it.
pub fn write(path: &Path, name: &CStr, value: u64) -> io::Result<()> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    let value = value.to_le_bytes();
    // SAFETY: both texts end with NUL, and the value has the length that is passed.
    let result = unsafe {
        libc::setxattr(
            path.as_ptr(),
            name.as_ptr(),
            value.as_ptr().cast(),
            value.len(),
            0,
        )
    };
    Ok(Errno::result(result).map(drop)?)
}
