//! Keeps other users from the volumes of Docker containers on an agent that links its other
//! volumes. Everything blocks.
//!
//! An image can run as any user, so such a volume's own directory must stay open. But Docker's
//! mounts need no passage through `volumes/roles/ROLE`, so that is closed until a link needs it.
//!
//! ```text
//! unused (0755) ── Docker ─► closed (4700) ── link ─► open for good (4755)
//!       └───────────────────── link ─────────────────────▲
//! ```

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use guards::{Guard, Held};
use proto::mesos::Resource;

use super::contents;
use super::site::{Site, is_on_mount_disk};
use crate::concurrency::keyed_lock::KeyedLock;
use crate::isolators::filesystem_posix::volume_path;

const UNUSED: u32 = 0o0755;
const CLOSED: u32 = 0o4700;
const OPEN: u32 = 0o4755;

/// Whether a directory above `path` keeps other users out.
pub fn is_unreachable(path: &Path) -> bool {
    let mut above = path.ancestors().skip(1);
    above.any(|one| one.metadata().is_ok_and(|found| found.mode() & 0o011 == 0))
}

/// For a volume that a top-level container is about to get, or has as a link.
pub fn close_or_open(site: &Site<'_>, volume: &Resource) -> io::Result<()> {
    // A link must not arrive between the look at the directory and its closing.
    static ROLES: KeyedLock<PathBuf> = KeyedLock::new();

    let path = volume_path(site.work_dir, volume).filter(|_| !is_on_mount_disk(volume));
    let Some(role) = path.as_deref().and_then(Path::parent) else {
        return Ok(());
    };
    let _alone = ROLES.lock(role.to_owned());

    let is_guarded = Guard::PrivateDirectories.is_on();
    let is_for_docker = site.docker.is_some() && is_guarded;
    let mode = match role.metadata()?.mode() & 0o7777 {
        CLOSED if !site.mounts || !is_guarded => OPEN,
        UNUSED if !site.mounts && site.has_docker => OPEN,
        UNUSED if is_for_docker && !is_unreachable(role) && is_unused(role)? => CLOSED,
        _ => return Ok(()),
    };
    Held::trusted(role)?.chmod(mode)
}

/// Other programs, such as a backup, may read a volume that is in use.
fn is_unused(role: &Path) -> io::Result<bool> {
    for volume in Held::trusted(role)?.list()? {
        let volume = volume?;
        if volume.metadata()?.uid() != 0 || contents::has_files(&role.join(volume.file_name()))? {
            return Ok(false);
        }
    }
    Ok(true)
}
