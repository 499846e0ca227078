//! The machine's time zone.

use std::time::Duration;

/// A time since 1970 as the local date and time of day.
pub fn local(time: Duration) -> libc::tm {
    let seconds = time.as_secs() as libc::time_t;
    // SAFETY: zeroes are valid for `tm`, and both pointers are to live locals.
    unsafe {
        let mut tm: libc::tm = std::mem::zeroed();
        libc::localtime_r(&seconds, &mut tm);
        tm
    }
}
