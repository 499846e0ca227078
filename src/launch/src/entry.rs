//! The entry point of the programs that start once for each task.
//!
//! The usual one loads `libgcc_s` and reads `/proc/self/maps`, a quarter of what it costs to start a small program. The price
//! of going without: a stack overflow is a plain SIGSEGV.

use std::fs::File;
use std::os::fd::IntoRawFd;

/// The exit code of Rust programs that panic.
const PANICKED: i32 = 101;

/// Makes a `fn(&[String]) -> i32` the main function of a program with `#![no_main]`.
#[macro_export]
macro_rules! entry_point {
    ($main:path) => {
        #[link(name = "gcc_eh", kind = "static", modifiers = "-bundle")]
        unsafe extern "C" {}

        #[unsafe(no_mangle)]
        extern "C" fn main() -> ::std::ffi::c_int {
            $crate::entry::run($main)
        }
    };
}

/// Runs `main` with SIGPIPE ignored and the three standard descriptors open, and exits with its result.
pub fn run(main: fn(&[String]) -> i32) -> ! {
    // SAFETY: no handler is installed.
    unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
    for fd in 0..3 {
        // SAFETY: these read and clear the flags of a descriptor. A new one gets the lowest free number.
        unsafe {
            if libc::fcntl(fd, libc::F_GETFD) < 0 {
                let Ok(null) = File::options().read(true).write(true).open("/dev/null") else {
                    std::process::abort()
                };
                libc::fcntl(null.into_raw_fd(), libc::F_SETFD, 0);
            }
        }
    }
    let code = std::panic::catch_unwind(|| main(&crate::environment::arguments()));
    std::process::exit(code.unwrap_or(PANICKED))
}
