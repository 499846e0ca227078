//! Mount points and secret files are created by root for the container's user, so a strict umask must not apply to them.

use nix::sys::stat::{Mode, umask};

/// Runs `create` with the umask 022. The process must have one thread.
pub fn with_usual<T>(create: impl FnOnce() -> T) -> T {
    let inherited = umask(Mode::S_IWGRP | Mode::S_IWOTH);
    let result = create();
    umask(inherited);
    result
}
