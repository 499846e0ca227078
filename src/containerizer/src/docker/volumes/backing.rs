//! Gives a container a directory of its persistent volume at a `VOLUME` of its image.
//!
//! The container gets a plain bind mount, so no `docker rm -v` or `docker volume prune` can reach
//! its data. The agent copies nothing into the directory: the next image would run with this one's
//! files. So it backs only a `VOLUME` at which the image has nothing.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use guards::Held;
use linux::mounts;
use proto::mesos::Parameter;

use super::layout::{Root, below};
use crate::concurrency::blocking::{self, Dependency};
use crate::docker::Target;
use crate::docker::image_directory::Content;
use crate::error::Error;
use crate::files::umask;
use crate::isolators::filesystem_linux::container_of;

/// What the agent may put at the `VOLUME`s of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Backing {
    /// An empty directory gets the owner and the mode that the image has there.
    AsInImage,
    /// For `--docker_unprivileged`, whose container runs as the volume's owner.
    AsVolume,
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

/// Backs the `VOLUME` `at` that path with `part` of a persistent volume. Has no parameter if the
/// image has files there, and then changes nothing.
pub async fn back(
    target: &Target,
    backing: &Backing,
    content: impl Future<Output = Result<Content, Error>>,
    root: &Root,
    part: &Path,
    at: &Path,
) -> Result<Option<Parameter>, Error> {
    if let Backing::Impossible(reason) = backing {
        return Err(Error::refused(reason));
    }
    if root.volume.shared.is_some() {
        return Err(Error::refused("the volume is shared"));
    }
    let parameter = bind(&below(&root.path, part), at, true)?;

    let unread = |error| Error::wrap("the agent cannot look at the image's files", error);
    let content = content.await.map_err(unread)?;
    if content == Content::Files {
        return Ok(None);
    }

    let dependency = Dependency::file_system(&root.path);
    let (volume, part, id) = (root.path.clone(), part.to_owned(), target.id.value.clone());
    let model = (*backing == Backing::AsInImage).then_some(content);
    let prepare = move || {
        check_alone(&volume, &id)?;
        make_directory(&volume, &part, model)
    };
    blocking::run_as("prepare", dependency, prepare).await??;
    Ok(Some(parameter))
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

/// Without a `model` in the image, an empty directory gets the volume's owner. Blocks.
fn make_directory(volume: &Path, part: &Path, model: Option<Content>) -> Result<(), Error> {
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
    let make = || -> io::Result<()> {
        let top = Held::trusted(volume)?;
        let directory = top.make_directories(part)?;
        if directory.list()?.next().is_some() {
            return Ok(());
        }

        match model {
            Some(Content::Empty { uid, gid, mode }) => {
                directory.chown(uid, gid)?;
                directory.chmod(mode)
            }
            Some(Content::Missing | Content::Files) => Ok(()),
            None => {
                let owner = top.metadata()?;
                directory.chown(owner.uid(), owner.gid())
            }
        }
    };
    make().map_err(|error| {
        Error::io(
            format_args!("the agent cannot create {part:?} in it"),
            &error,
        )
    })
}
