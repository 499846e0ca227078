//! Finds plugins that outlived the agent that started them. A DEL that overtook such an ADD would leak the address.
//!
//! Each plugin process marks the attachment's configuration file with a shared POSIX record lock, on which nothing ever blocks. The
//! kernel keeps it across `exec`, drops it at exit, and does not pass it on to a daemon that the plugin forks.

use std::ffi::CString;
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use nix::fcntl::{FcntlArg, fcntl};

/// Shell scripts reuse low descriptors, and closing the descriptor drops the lock.
const LOWEST_DESCRIPTOR: libc::c_int = 32;

fn whole_file(kind: libc::c_int) -> libc::flock {
    libc::flock {
        l_type: kind as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    }
}

/// Makes the process of `command` mark `file`. If that fails, it runs unmarked.
pub fn mark(command: &mut Command, file: &Path) {
    let Ok(path) = CString::new(file.as_os_str().as_bytes()) else {
        return;
    };
    let lock = whole_file(libc::F_RDLCK);
    // SAFETY: the calls are async-signal-safe, the closure owns what the pointers refer to, and a descriptor of -1 only gives EBADF.
    unsafe {
        command.pre_exec(move || {
            let opened = libc::open(path.as_ptr(), libc::O_RDONLY);
            let kept = libc::fcntl(opened, libc::F_DUPFD, LOWEST_DESCRIPTOR);
            libc::close(opened);
            libc::fcntl(kept, libc::F_SETLK, &raw const lock);
            Ok(())
        });
    }
}

/// The process that has marked `file` and still runs.
pub fn find(file: &Path) -> Option<i32> {
    let mut lock = whole_file(libc::F_WRLCK);
    fcntl(File::open(file).ok()?, FcntlArg::F_GETLK(&mut lock)).ok()?;
    (libc::c_int::from(lock.l_type) != libc::F_UNLCK).then_some(lock.l_pid)
}
