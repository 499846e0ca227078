//! `volume/sandbox_path`: a nested container sees a directory of its parent's sandbox in its own, as a symbolic link.
//! This is how the tasks of a group share files. Volumes that need mounts are refused.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/volume/sandbox_path.cpp`.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use proto::mesos::{Resource, Volume};
use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo};
use proto::mesos::volume::source::{self, SandboxPath, sandbox_path};

use super::filesystem_posix::{volume_path, volumes};
use crate::error::Error;
use crate::files::sandbox;
use crate::ContainerId;
use crate::isolator::{Dependency, Isolator, Operation, Update};

/// `volume/sandbox_path`.
#[derive(Debug)]
pub struct VolumeSandboxPath {
    work_dir: PathBuf,
    /// The resources of top-level containers. They tell the agent's links to persistent volumes from links of tasks.
    resources: Mutex<BTreeMap<ContainerId, Vec<Resource>>>,
}

impl VolumeSandboxPath {
    /// `work_dir` is where persistent volumes are.
    pub fn new(work_dir: &Path) -> VolumeSandboxPath {
        VolumeSandboxPath { work_dir: work_dir.to_owned(), resources: Mutex::default() }
    }

    fn resources(&self) -> MutexGuard<'_, BTreeMap<ContainerId, Vec<Resource>>> {
        self.resources.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn remember(&self, id: &ContainerId, resources: &[Resource]) {
        if id.parent.is_none() {
            self.resources().insert(id.clone(), resources.to_vec());
        }
    }
}

impl Isolator for VolumeSandboxPath {
    fn name(&self) -> &'static str {
        "volume/sandbox_path"
    }

    fn dependency(&self, _: &ContainerId, operation: Operation<'_>) -> Dependency {
        super::volume_paths::dependency(&self.work_dir, operation)
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        self.remember(id, &config.resources);
        for volume in config.container_info.iter().flat_map(|info| &info.volumes) {
            if let Some(path) = sandbox_path(volume)? {
                link(self, id, config, volume, &path)?;
            }
        }
        Ok(ContainerLaunchInfo::default())
    }

    fn update(&self, id: &ContainerId, update: &Update<'_>) -> Result<(), Error> {
        self.remember(id, update.resources);
        Ok(())
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        self.resources().remove(id);
        Ok(())
    }
}

/// What a volume wants of a sandbox, said in the old way or in the new one.
fn sandbox_path(volume: &Volume) -> Result<Option<SandboxPath>, Error> {
    let path = match &volume.source {
        Some(source) if source.r#type() == source::Type::SandboxPath => {
            source.sandbox_path.clone().ok_or_else(|| Error::refused("Invalid volume: 'source.sandbox_path' is not set for SANDBOX_PATH volume"))?
        }
        _ => match &volume.host_path {
            Some(path) if !path.starts_with('/') => {
                SandboxPath { r#type: Some(sandbox_path::Type::Self_ as i32), path: path.clone() }
            }
            _ => return Ok(None),
        },
    };
    if path.path.starts_with('/') {
        return Err(Error::refused(format!("Path '{}' in SANDBOX_PATH volume is absolute", path.path)));
    }
    Ok(Some(path))
}

/// A path must stay below the directory that it is relative to.
fn check_inside(path: &str) -> Result<(), Error> {
    let stays = Path::new(path).components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    if stays { Ok(()) } else { Err(Error::refused(format!("Path '{path}' in SANDBOX_PATH volume leaves the sandbox"))) }
}

/// The directory at `path` in the sandbox around `own`, which is made if it is missing. `of_parent` are the resources of
/// that sandbox's container.
pub(crate) fn source(work_dir: &Path, of_parent: &[Resource], own: &Path, path: &str) -> Result<PathBuf, Error> {
    check_inside(path)?;
    // A nested sandbox is <parent's>/containers/<id>.
    let parent = own.parent().and_then(Path::parent).ok_or_else(|| Error::system("Failed to locate the sandbox for the parent container"))?;
    let source = parent.join(path);
    // It may be a link, as a persistent volume is: the task follows it with its own rights.
    if !source.exists() {
        let path = Path::new(path);
        let path = path.strip_prefix(".").unwrap_or(path);
        let in_volume = volumes(of_parent).find_map(|(volume, name)| volume_path(work_dir, volume).zip(path.strip_prefix(name).ok()));
        let (directory, path) = in_volume.unwrap_or_else(|| (parent.to_owned(), path));
        sandbox::make_volume(&directory, path)?;
    }
    Ok(source)
}

fn link(isolator: &VolumeSandboxPath, id: &ContainerId, config: &ContainerConfig, volume: &Volume, wanted: &SandboxPath) -> Result<(), Error> {
    if config.container_class() == ContainerClass::Debug {
        return Err(Error::refused("SANDBOX_PATH volume is not supported for DEBUG containers"));
    }
    if volume.container_path.starts_with('/') {
        return Err(Error::refused("The 'linux' launcher and 'filesystem/linux' isolator must be enabled to support SANDBOX_PATH \
                    volume with absolute container path"));
    }
    match wanted.r#type() {
        _ if wanted.r#type.is_none() => return Err(Error::refused("Unknown SANDBOX_PATH volume type")),
        sandbox_path::Type::Unknown => return Err(Error::refused("Unknown SANDBOX_PATH volume type")),
        sandbox_path::Type::Self_ => {
            return Err(Error::refused("'container_path' is relative for SANDBOX_PATH volume SELF type"));
        }
        sandbox_path::Type::Parent if id.parent.is_none() => {
            return Err(Error::refused("SANDBOX_PATH volume PARENT type only works for nested container"));
        }
        sandbox_path::Type::Parent => {}
    }
    check_inside(&wanted.path).and(check_inside(&volume.container_path))?;
    let own = Path::new(&config.directory);
    let of_parent = id.parent.as_deref().and_then(|parent| isolator.resources().get(parent).cloned());
    let source = self::source(&isolator.work_dir, &of_parent.unwrap_or_default(), own, &wanted.path)?;
    let target = own.join(&volume.container_path);
    sandbox::hold(own).and_then(|own| own.link(&volume.container_path, &source)).map_err(|error| {
        Error::io(format!("Failed to symlink '{}' -> '{}'", source.display(), target.display()), &error)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::ContainerInfo;

    fn prepared(directory: &Path, path: &str, container_path: &str) -> Result<(), String> {
        let text = format!(
            r#"{{"type":"MESOS","volumes":[{{"mode":"RW","container_path":"{container_path}","source":
                {{"type":"SANDBOX_PATH","sandbox_path":{{"type":"PARENT","path":"{path}"}}}}}}]}}"#
        );
        let info: ContainerInfo = proto::json::from_str(text.as_bytes()).unwrap();
        let directory = directory.to_string_lossy().into_owned();
        let config = ContainerConfig { container_info: Some(info), directory, ..ContainerConfig::default() };
        VolumeSandboxPath::new(Path::new("/w")).prepare(&ContainerId::top_level("a").child("b"), &config).map(drop).map_err(String::from)
    }

    // upstream: VolumeSandboxPathIsolatorTest.SharedParentTypeVolume
    #[test]
    fn a_directory_of_the_parent_appears_in_the_sandbox_and_nothing_outside_of_it_does() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("root");
        let own = root.join("containers/b");
        std::fs::create_dir_all(&own).unwrap();
        prepared(&own, "shared", "seen").unwrap();
        assert_eq!(std::fs::read_link(own.join("seen")).unwrap(), root.join("shared"));
        for (path, container_path) in [("../x", "y"), ("x", "../y")] {
            assert!(prepared(&own, path, container_path).unwrap_err().ends_with("leaves the sandbox"));
        }
        assert_eq!(prepared(&own, "/x", "y").unwrap_err(), "Path '/x' in SANDBOX_PATH volume is absolute");
    }
}
