//! Whether the agent can give a container mounts of its own. Root in a container often cannot.

use std::io;

use nix::errno::Errno;
use nix::mount::MsFlags;
use nix::sched::{CloneFlags, unshare};

/// Takes the first two steps of a container's launch. Only this thread is affected.
fn enter_new_namespace() -> nix::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    let (none, flags) = (None::<&str>, MsFlags::MS_SLAVE | MsFlags::MS_REC);
    nix::mount::mount(none, "/", none, flags, none)
}

/// Fails if a shortage leaves the question open. Blocks.
pub fn is_available() -> io::Result<bool> {
    let probe = std::thread::Builder::new().spawn(enter_new_namespace)?;
    match probe.join().unwrap_or(Err(Errno::EIO)) {
        Ok(()) => Ok(true),
        Err(Errno::EPERM | Errno::EACCES | Errno::EINVAL | Errno::ENOSYS) => Ok(false),
        Err(errno) => Err(errno.into()),
    }
}
