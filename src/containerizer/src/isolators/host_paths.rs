//! Creates HOST_PATH volumes below the directories of `--host_path_volume_force_creation`.
//!
//! A link that leads out of them is followed only if the operator must have made it. Its owner does not show that, because
//! root's tasks and unpacked images make links too. So each directory that a container's root can write gets a mark.

use std::ffi::CStr;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use guards::Held;
use linux::attributes;
use proto::mesos::slave::ContainerConfig;
use proto::mesos::volume::Mode;

use crate::steps::confinement;
use crate::{Config, volume_path};

/// On a directory that has been a writable volume. Only a process with CAP_SYS_ADMIN can remove it.
const WRITABLE: &CStr = c"trusted.mesos.task_writable";

/// The directories in which volumes may be created.
#[derive(Debug, Default)]
pub struct Creatable {
    /// `--host_path_volume_force_creation`
    pub directories: Vec<PathBuf>,
    work_dir: PathBuf,
}

impl Creatable {
    /// From the agent's flags.
    pub fn new(config: &Config) -> Creatable {
        Creatable {
            directories: config.creatable_volumes.clone(),
            work_dir: config.work_dir.clone(),
        }
    }

    /// Creates the directory `path` below `allowed`. Blocks.
    pub fn create(&self, allowed: &Path, path: &Path) -> io::Result<()> {
        let _umask = crate::files::umask::Scope::private();
        std::fs::create_dir_all(allowed)?;
        let (top, work_dir) = (allowed.canonicalize()?, self.work_dir.canonicalize()?);
        let (mut base, mut rest) = (
            top.clone(),
            path.strip_prefix(allowed).map_err(io::Error::other)?.iter(),
        );
        while !base.starts_with(&work_dir)
            && is_operators(&base, &top)
            && let Some(next) = rest
                .clone()
                .next()
                .and_then(|name| base.join(name).canonicalize().ok())
        {
            base = next;
            rest.next();
        }
        let base = Held::trusted(base)?;
        base.make_directories(base.resolve(rest.as_path(), &[])?)
            .map(drop)
    }

    /// Marks the directories that a container which may be root is about to get for writing. Blocks.
    pub fn mark_writable(&self, config: &ContainerConfig) {
        let volumes = config.container_info.iter().flat_map(|info| &info.volumes);
        let of_host = volumes
            .filter(|volume| volume.mode() == Mode::Rw)
            .filter_map(confinement::host_path)
            .map(Path::to_owned);
        let persistent = config
            .resources
            .iter()
            .filter(|resource| {
                resource
                    .disk
                    .as_ref()
                    .is_some_and(|disk| disk.persistence.is_some())
            })
            .filter_map(|resource| volume_path(&self.work_dir, resource));
        for source in of_host.chain(persistent) {
            for allowed in &self.directories {
                // Docker would create a missing source later, without the mark.
                if source.starts_with(allowed) && !source.exists() {
                    let _ = self.create(allowed, &source);
                }
                let real = source.canonicalize().ok();
                let top = std::fs::create_dir_all(allowed).and_then(|()| allowed.canonicalize());
                let marked = match (real, top) {
                    (Some(real), Ok(top)) if real.starts_with(&top) => real,
                    (Some(real), Ok(top)) if top.starts_with(&real) => top,
                    _ => continue,
                };
                // Where this fails, so does the probe in `is_operators`.
                let _ = attributes::write(&marked, WRITABLE, 1);
            }
        }
    }
}

/// Whether no task or image can have written in `directory`, nor in those above it up to `top`.
fn is_operators(directory: &Path, top: &Path) -> bool {
    let is_untouched = |path: &Path| {
        // Image stores, ours and Docker's, are closed to other users.
        let is_roots = path.metadata().is_ok_and(|found| {
            found.uid() == 0
                && found.mode() & 0o022 == 0
                && (path == top || found.mode() & 0o001 != 0)
        });
        is_roots
            && attributes::read(path, WRITABLE).is_none()
            && attributes::write(path, c"trusted.mesos.probe", 0).is_ok()
    };
    directory.starts_with(top)
        && directory
            .ancestors()
            .take_while(|path| path.starts_with(top))
            .all(is_untouched)
}
