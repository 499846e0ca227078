//! Decides which users may enter and write a persistent volume's directory. Everything blocks.
//!
//! A task follows a link with its own rights, so the directories above a linked volume must be open
//! to all users. The volume's own directory is therefore *closed* to others, at one moment only. A
//! task that runs as root can switch to any user, so its volume stays open.
//!
//! | When | Change |
//! |---|---|
//! | A user other than root gets a link to root's empty exclusive volume | It is closed |
//! | A nested container links a closed volume | Its user may read |
//! | A root container gets a volume that is closed although root has it | It is opened |
//! | A closed volume is mounted | It is opened, unless a root task would expose it by that |
//! | A group is about to start | Its writers get the empty exclusive volumes |
//!
//! A group's volume keeps an owner other than root if one of the tasks runs as that user. If an
//! operator has given it to a third user, it also keeps that owner if a task runs as root. When a
//! volume on a MOUNT disk is destroyed, the ACL entries that give a user all rights on the disk's
//! root are removed. As in Apache Mesos, the root keeps its owner, unless it is closed.
//!
//! A failure is logged, and fails no launch. A user who is not let in gets an error from the
//! volume. A volume that cannot be closed stays readable for others.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use guards::{Guard, Held};
use proto::mesos::Resource;

use super::site::Site;
use super::{contents, role_directory};
use crate::files::{runtime_dir, sandbox};
use crate::isolators::filesystem_linux::container_of;
use crate::isolators::filesystem_posix::volume_path;
use crate::isolators::shared_mounts;
use crate::{Config, ContainerId, placement};

/// The setuid bit, which Linux ignores on a directory. It tells the agent's own change of the mode
/// from a database's, which must stay: PostgreSQL does not start in an open directory.
const CLOSED: u32 = 0o4000;
const GROUP_READS: u32 = 0o050;
const OTHERS_READ: u32 = 0o005;
const GROUP_WRITES: u32 = 0o020;
const MARKS: u32 = CLOSED | GROUP_READS | 0o007;

fn mode_of(directory: &Held) -> io::Result<u32> {
    Ok(directory.metadata()?.mode() & 0o7777)
}

fn is_closed(mode: u32) -> bool {
    mode & MARKS == CLOSED | GROUP_READS
}

/// Applies `change` to a volume's directory.
fn change(work_dir: &Path, volume: &Resource, change: impl FnOnce(&Held) -> io::Result<()>) {
    let Some(directory) = volume_path(work_dir, volume) else {
        return;
    };
    if let Err(error) = Held::trusted(&directory).and_then(|held| change(&held)) {
        tracing::warn!(
            "The permissions of the volume '{}' stay as they are: {}",
            directory.display(),
            stout::strerror(&error)
        );
    }
}

/// Whether no other user has got the directory, also not through `--volume_gid_range`.
fn is_roots(directory: &Held) -> io::Result<bool> {
    let found = directory.metadata()?;
    Ok(found.uid() == 0 && found.mode() & GROUP_WRITES == 0)
}

/// For an exclusive volume that a user other than root is about to get.
fn close_if_new(directory: &Held) -> io::Result<()> {
    let mode = mode_of(directory)?;
    // Other programs, such as a backup, may read a volume that has files or an operator's mode.
    let is_usual = mode & MARKS == GROUP_READS | OTHERS_READ;
    let is_new = is_usual && is_roots(directory)? && !contents::has_files(&directory.path())?;
    if is_new && Guard::PrivateDirectories.is_on() {
        directory.chmod(mode & !OTHERS_READ | CLOSED)?;
    }
    Ok(())
}

/// For a volume that a top-level container is about to get.
pub fn close_or_open(site: &Site<'_>, volume: &Resource) {
    change(site.work_dir, volume, |directory| {
        role_directory::close_or_open(site, volume)?;
        set_mode(site, volume, directory)
    });
}

fn set_mode(site: &Site<'_>, volume: &Resource, directory: &Held) -> io::Result<()> {
    let as_root = site.sandbox().metadata()?.uid() == 0;
    let (mode, is_exclusive) = (mode_of(directory)?, volume.shared.is_none());
    if !is_closed(mode) {
        let is_private = is_exclusive && !as_root && !site.mounts;
        return if is_private {
            close_if_new(directory)
        } else {
            Ok(())
        };
    }

    let must_open = if as_root {
        let is_covered = site.mounts && role_directory::is_unreachable(&directory.location()?);
        is_covered || is_roots(directory)?
    } else {
        // An image can run as another user than its task's.
        site.mounts
    };
    if must_open || !is_exclusive || !Guard::PrivateDirectories.is_on() {
        directory.chmod(mode & !CLOSED | OTHERS_READ)?;
    }
    Ok(())
}

/// For the emptied root of a MOUNT disk, whose next volume must not inherit a closed directory.
pub fn undo_closing(directory: &Held) -> io::Result<()> {
    let mode = mode_of(directory)?;
    if !is_closed(mode) {
        return Ok(());
    }

    // A group of `--volume_gid_range` stays with the disk. Otherwise, that bit is an ACL's mask.
    let mask = if mode & libc::S_ISGID == 0 {
        GROUP_WRITES
    } else {
        0
    };
    directory.chmod(mode & !(CLOSED | mask) | OTHERS_READ)?;
    directory.chown(0, directory.metadata()?.gid())
}

/// Gives a nested container's user the right that all users had before the volume was closed.
pub fn let_read(site: &Site<'_>, volume: &Resource) {
    change(site.work_dir, volume, |directory| {
        let user = sandbox::hold(site.sandbox())?.metadata()?;
        if !is_closed(mode_of(directory)?) {
            return Ok(());
        }
        directory.let_read(user.uid(), user.gid())
    });
}

/// A task of a group that has a volume in mode RW.
#[derive(Debug)]
pub struct Writer {
    /// The directory in the volume that it asks for. Empty for the whole volume.
    pub part: std::path::PathBuf,
    pub user: crate::host::users::Ids,
}

/// Lets the `writers` of a group, in its order, write to a volume of the executor in `sandbox`.
pub fn open_to(agent: &Config, sandbox: &Path, volume: &Resource, writers: &[Writer]) {
    change(&agent.work_dir, volume, |top| {
        if volume.shared.is_some() || contents::has_files(&top.path())? {
            return Ok(());
        }

        let executor = Held::trusted(sandbox)?;
        let of_executor = executor.metadata()?.uid();
        let has_user =
            |uid| writers.iter().any(|one| one.user.0 == uid) || has_task_of(&executor, uid);

        // A new part gets the volume's owner, so all are made before that changes.
        let location = top.location()?;
        for writer in writers {
            sandbox::make_volume(&location, &writer.part).map_err(io::Error::other)?;
        }

        let gets_whole = writers.iter().any(|one| one.part.as_os_str().is_empty());
        if gets_whole && !has_user(0) && !shared_mounts::mounts_volumes(agent) {
            close_if_new(top)?;
        }

        for Writer { part, user } in writers.iter().filter(|one| one.user.0 != 0) {
            let directory = top.find(part)?;
            let owner = directory.metadata()?.uid();

            // A sidecar must not take a database's directory. A database that starts as root can
            // switch to any user.
            let is_in_use = has_user(owner) || (owner != of_executor && has_user(0));
            if owner != 0 && is_in_use {
                directory.let_write(user.0, user.1)?;
            } else if owner == of_executor {
                directory.share_with(user.0)?;
            } else {
                // An earlier pod's user must not keep access, as on a reused MOUNT disk.
                directory.chown(user.0, directory.metadata()?.gid())?;
            }
        }
        Ok(())
    });
}

/// Whether the executor has started a task as this user. A task's sandbox belongs to its user.
fn has_task_of(executor: &Held, uid: u32) -> bool {
    let Ok(nested) = executor.find("containers").and_then(|all| all.list()) else {
        return false;
    };
    let mut sandboxes = nested.flatten();
    sandboxes.any(|one| one.metadata().is_ok_and(|found| found.uid() == uid))
}

/// Whether the container in `sandbox` is a group's executor, and an earlier one of its user has
/// passed the volume's `directory` on to a task. That task needs it again at its next launch.
pub fn stays_with_task(runtime_dir: &Path, sandbox: &Path, directory: &Path) -> bool {
    let was_passed_on = || Held::trusted(directory)?.names_writer(sandbox.metadata()?.uid());
    let config = || {
        let id = ContainerId::top_level(container_of(sandbox)?);
        runtime_dir::launched_with(runtime_dir, &id)
    };
    was_passed_on().unwrap_or(false) && config().is_some_and(|config| placement::is_group(&config))
}
