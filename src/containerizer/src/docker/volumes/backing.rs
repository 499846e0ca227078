//! Gives a container a directory of its persistent volume at a `VOLUME` of its image.
//!
//! The container gets a plain bind mount, so no `docker rm -v` or `docker volume prune` can reach
//! its data. Only while the directory is empty does the daemon get it as a volume, of a container
//! that never runs, to copy the image's files into it.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use guards::Held;
use linux::mounts;
use proto::mesos::Parameter;

use super::layout::{Root, below};
use crate::concurrency::blocking::{self, Dependency};
use crate::docker::Target;
use crate::docker::image_volumes::Declared;
use crate::docker::unstarted::Unstarted;
use crate::error::Error;
use crate::files::umask;
use crate::isolators::filesystem_linux::container_of;

/// What the agent may put at the `VOLUME`s of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Backing {
    /// An empty directory first gets the image's files.
    Filled,
    /// For `--docker_unprivileged`. The image's setuid programs and devices must not get into a
    /// volume, where a task outside Docker could use them.
    Unfilled,
    /// With the reason.
    Impossible(String),
}

/// The option of `docker run` for a directory that must exist. `volume` would create an empty one
/// if the daemon's host lacks that path.
pub fn bind(source: &Path, at: &Path, is_writable: bool) -> Result<Parameter, Error> {
    // They would end the path, and start an option of the task's choice.
    for path in [source, at] {
        if path.to_string_lossy().contains([',', '"', '\n', '\r']) {
            let text = format!("the path {path:?} has a comma, a quote or a line break");
            return Err(Error::refused(text));
        }
    }

    let mode = if is_writable { "" } else { ",readonly" };
    Ok(Parameter {
        key: "mount".to_owned(),
        value: format!(
            "type=bind,src={},dst={}{mode}",
            source.display(),
            at.display()
        ),
    })
}

/// Backs the `VOLUME` `at` that path with `part` of a persistent volume.
pub async fn back(
    target: &Target,
    backing: &Backing,
    declared: &Declared,
    root: &Root,
    part: &Path,
    at: &Path,
) -> Result<Parameter, Error> {
    if let Backing::Impossible(reason) = backing {
        return Err(Error::refused(reason));
    }
    if root.volume.shared.is_some() {
        return Err(Error::refused("the volume is shared"));
    }
    let directory = below(&root.path, part);
    let parameter = bind(&directory, at, true)?;

    let dependency = Dependency::file_system(&root.path);
    let (volume, part, id) = (root.path.clone(), part.to_owned(), target.id.value.clone());
    let is_filled = *backing == Backing::Filled;
    let prepare = move || {
        check_alone(&volume, &id)?;
        make_directory(&volume, &part, is_filled)
    };
    let is_empty = blocking::run_as("prepare", dependency, prepare).await??;

    if is_empty && is_filled {
        let container = Unstarted::new(&target.settings);
        let (image, volumes) = (&declared.image, &declared.paths);
        let filled = container
            .create_filling(image, volumes, at, &directory)
            .await;

        // The task writes nothing there before the daemon has given that volume up.
        let removed = container.remove().await;
        let failed = |error| Error::wrap("Docker fails to copy the image's files", error);
        filled.and(removed).map_err(failed)?;
    }
    Ok(parameter)
}

/// Another container could replace the directory with a link before Docker mounts it. A launch
/// waits for the holders that the agent knows, so this finds an orphan that still runs. Blocks.
fn check_alone(volume: &Path, container: &str) -> Result<(), Error> {
    let table = mounts::table()?;
    let real = volume.canonicalize()?;
    let Some(around) = mounts::around(&table, &real) else {
        return Ok(());
    };
    let root = below(
        &around.root,
        real.strip_prefix(&around.target).unwrap_or(&real),
    );

    let mut same = table.iter();
    let other = same.find(|mount| {
        mount.device == around.device
            && mount.root == root
            && container_of(&mount.target).is_some_and(|holder| holder != container)
    });
    other.map_or(Ok(()), |mount| {
        let at = mount.target.display();
        Err(Error::refused(format!(
            "another container has the volume mounted at '{at}'"
        )))
    })
}

/// Returns whether the directory is empty. Blocks.
fn make_directory(volume: &Path, part: &Path, is_filled: bool) -> Result<bool, Error> {
    // Docker would follow a link on the host. `Held` refuses one only while a guard is on.
    let mut path = PathBuf::new();
    for name in part {
        path.push(name);
        if volume.join(&path).is_symlink() {
            return Err(Error::refused(format!(
                "{path:?} in the volume is a symbolic link"
            )));
        }
    }

    let _umask = umask::Scope::usual();
    let make = || -> io::Result<bool> {
        let top = Held::trusted(volume)?;
        let directory = top.make_directories(part)?;
        let is_empty = directory.list()?.next().is_none();

        // It gets no owner from the image, and the task's user owns the volume.
        if is_empty && !is_filled {
            let owner = top.metadata()?;
            directory.chown(owner.uid(), owner.gid())?;
        }
        Ok(is_empty)
    };
    make().map_err(|error| {
        Error::io(
            format_args!("the agent cannot create {part:?} in it"),
            &error,
        )
    })
}
