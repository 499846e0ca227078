//! Decides which users may enter and write a persistent volume's directory. Everything blocks.
//!
//! A task follows a link with its own rights, so the directories above a linked volume must be open
//! to all users. The volume's own directory is therefore *closed* to others at its first link.
//!
//! | When | Change |
//! |---|---|
//! | An empty exclusive volume is linked | It is closed |
//! | A nested container links a closed volume | Its user may read |
//! | A closed volume is mounted | It is opened, because an image can switch to any user |
//! | A group is about to start | Its writers get the empty exclusive volumes |
//!
//! A group's volume keeps an owner other than root if one of the tasks runs as that user. If an
//! operator has given it to a third user, it also keeps that owner if a task runs as root. When a
//! volume on a MOUNT disk is destroyed, the ACL entries that give a user all rights on the disk's
//! root are removed. As in Apache Mesos, the root keeps its owner until another user gets it.
//!
//! A failure is logged, and fails no launch. A user who is not let in gets an error from the
//! volume. A volume that cannot be closed stays readable for others.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use guards::{Guard, Held};
use proto::mesos::Resource;

use super::contents;
use super::site::Site;
use crate::files::{runtime_dir, sandbox};
use crate::isolators::filesystem_linux::container_of;
use crate::isolators::filesystem_posix::volume_path;
use crate::{ContainerId, placement};

/// The setuid bit, which Linux ignores on a directory. It tells the agent's own change of the mode
/// from a database's, which must stay: PostgreSQL does not start in an open directory.
const CLOSED: u32 = 0o4000;
const GROUP_READS: u32 = 0o050;
const OTHERS_READ: u32 = 0o005;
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

/// For a volume that a top-level container is about to get.
pub fn close_or_open(site: &Site<'_>, volume: &Resource) {
    let is_private = !site.mounts && volume.shared.is_none() && Guard::PrivateDirectories.is_on();

    change(site.work_dir, volume, |directory| {
        let mode = mode_of(directory)?;
        // Other programs, such as a backup, may read a volume that has files or an operator's mode.
        let is_usual = mode & MARKS == GROUP_READS | OTHERS_READ;

        if is_private && is_usual && !contents::has_files(&directory.path())? {
            directory.chmod(mode & !OTHERS_READ | CLOSED)
        } else if !is_private && is_closed(mode) {
            directory.chmod(mode & !CLOSED | OTHERS_READ)
        } else {
            Ok(())
        }
    });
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
pub fn open_to(work_dir: &Path, sandbox: &Path, volume: &Resource, writers: &[Writer]) {
    change(work_dir, volume, |top| {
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
