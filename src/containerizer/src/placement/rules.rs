//! The rules for a persistent volume's path that need no file system.
//!
//! A launch applies them before it looks at the sandbox and the image. [`super::forecast`] applies
//! the same rules to a task's description.

use std::path::{Component, Path, PathBuf};

use proto::mesos::Parameter;
use resources::unmounted::{SANDBOX_ENTRIES, is_mountable};

use super::VolumeObstacle;

/// What every container with an image gets mounted.
const SYSTEM_DIRECTORIES: [&str; 3] = ["/dev", "/proc", "/sys"];

/// A `container_path` without `.` and needless slashes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// Relative to the sandbox.
    Sandbox(String),
    /// Absolute.
    Image(String),
}

impl Target {
    /// `mapped` is where a container with an image sees its sandbox.
    pub fn parse(path: &str, mapped: Option<&Path>) -> Result<Target, VolumeObstacle> {
        let path = Path::new(path);
        let in_sandbox = mapped.and_then(|mapped| path.strip_prefix(mapped).ok());
        let parts = in_sandbox.unwrap_or(path).components();
        let path: PathBuf = parts.filter(|part| *part != Component::CurDir).collect();

        let goes_up = path.components().any(|part| part == Component::ParentDir);
        if goes_up || path.file_name().is_none() {
            return Err(VolumeObstacle::Outside);
        }
        if SANDBOX_ENTRIES.iter().any(|name| path.starts_with(name)) {
            return Err(VolumeObstacle::Reserved);
        }

        let text = path.to_string_lossy().into_owned();
        match mapped {
            _ if path.is_relative() => Ok(Target::Sandbox(text)),
            Some(_) => Ok(Target::Image(text)),
            None => Err(VolumeObstacle::NoImage),
        }
    }
}

/// Whether one path is the other, or below it.
pub fn overlap(one: impl AsRef<Path>, other: impl AsRef<Path>) -> bool {
    one.as_ref().starts_with(&other) || other.as_ref().starts_with(&one)
}

/// Whose a volume of a top-level container is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tenant {
    /// The container's own, or that of the one task that the container was made for.
    Container,
    /// That of a task which its executor may outlive, so it has to be removable.
    Task,
}

/// Of two volumes that overlap, the lower value gets its path. The one that every release has
/// mounted has the data.
pub(super) fn precedence(path: &str, tenant: Tenant) -> (bool, bool) {
    (!is_mountable(path), tenant == Tenant::Task)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExecutorKind {
    /// The agent has made it for a task with a command.
    Command,
    Custom,
    /// The default executor, which runs task groups.
    Group,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Runtime {
    /// A Mesos container without an image.
    Host,
    /// A Mesos container with an image.
    Image,
    Docker,
}

/// Where a volume of a top-level container goes.
pub(super) enum Route {
    /// Apache Mesos mounts it too. Its tasks count on that, whatever is at the path.
    AsAsked,
    /// If nothing is in the way there.
    To(Target),
}

/// What the rules need to know of a container.
#[derive(Debug)]
pub struct Outline<'a> {
    pub executor: ExecutorKind,
    pub runtime: Runtime,
    /// Where a container with an image sees its sandbox.
    pub mapped: &'a Path,
    /// The `container_path` of each volume in its `ContainerInfo`.
    pub mount_points: Vec<&'a str>,
}

impl Outline<'_> {
    pub fn target(&self, path: &str) -> Result<Target, VolumeObstacle> {
        Target::parse(path, (self.runtime != Runtime::Host).then_some(self.mapped))
    }

    pub(super) fn route(&self, path: &str, tenant: Tenant) -> Result<Route, VolumeObstacle> {
        if self.runtime == Runtime::Docker && tenant == Tenant::Task {
            return Err(VolumeObstacle::TaskInDocker);
        }
        if self.is_always_mounted(path) {
            return Ok(Route::AsAsked);
        }

        let target = self.target(path)?;
        match &target {
            Target::Sandbox(path) => self.check_mount_points(path)?,
            Target::Image(_) if tenant == Tenant::Task => {
                return Err(VolumeObstacle::AbsoluteForTask);
            }
            Target::Image(path) => self.check_in_image(path)?,
        }
        Ok(Route::To(target))
    }

    /// The same for a task in a group. Its executor's PARENT volumes are no `mount_points`.
    pub(super) fn nested_target(&self, path: &str) -> Result<Target, VolumeObstacle> {
        let target = self.target(path)?;
        if let Target::Image(path) = &target {
            self.check_in_image(path)?;
        }
        Ok(target)
    }

    /// Whether an obstacle only moves the volume to a hidden name. A task in a group has a sandbox
    /// and an image of its own, so its path may be free there.
    pub(super) fn stages(&self, tenant: Tenant) -> bool {
        self.executor == ExecutorKind::Group
            && self.runtime != Runtime::Docker
            && tenant == Tenant::Task
    }

    /// Whether the volume's route is [`Route::AsAsked`].
    pub(super) fn is_always_mounted(&self, path: &str) -> bool {
        let is_custom_in_docker =
            self.runtime == Runtime::Docker && self.executor != ExecutorKind::Command;
        let is_needed = matches!(path, "stdout" | "stderr")
            || (path == "containers" && self.executor == ExecutorKind::Group);
        is_mountable(path) && !is_needed && !is_custom_in_docker
    }

    fn check_in_image(&self, path: &str) -> Result<(), VolumeObstacle> {
        self.check_mount_points(path)?;
        self.check_reserved(Path::new(path))
    }

    fn check_mount_points(&self, path: &str) -> Result<(), VolumeObstacle> {
        self.check_apart(path, self.mount_points.iter().copied())
    }

    /// Fails if a volume at one of `others` would hide one at `path`, or be hidden by it.
    pub(super) fn check_apart<'o>(
        &self,
        path: &str,
        mut others: impl Iterator<Item = &'o str>,
    ) -> Result<(), VolumeObstacle> {
        let path = self.mapped.join(path);
        if others.any(|other| overlap(&path, self.mapped.join(other))) {
            return Err(VolumeObstacle::OtherVolume);
        }
        Ok(())
    }

    /// For an absolute path in the image.
    pub(super) fn check_reserved(&self, path: &Path) -> Result<(), VolumeObstacle> {
        let is_system = SYSTEM_DIRECTORIES.iter().any(|one| overlap(path, one));
        if is_system || overlap(path, self.mapped) {
            return Err(VolumeObstacle::Reserved);
        }
        Ok(())
    }
}

/// How Docker runs a container.
#[derive(Debug, Default, Clone, Copy)]
pub struct DockerRun<'a> {
    /// The agent has `--docker_mesos_image`.
    pub has_mesos_image: bool,
    /// The framework's own options.
    pub parameters: &'a [Parameter],
}

impl DockerRun<'_> {
    /// Fails if Docker cannot mount the directory `source` at the absolute `path`.
    pub(crate) fn check(&self, source: &str, path: &str) -> Result<(), VolumeObstacle> {
        let impossible = |reason: &str| Err(VolumeObstacle::Impossible(reason.to_owned()));
        if path.contains([':', '\0']) || source.contains(':') {
            impossible("Docker cannot mount a path with a colon")
        } else if self.has_mesos_image {
            // That image can have any executor, and the agent's paths need not be Docker's.
            impossible("an absolute path does not work with --docker_mesos_image")
        } else if self.parameters.iter().any(|one| may_mount_near(one, path)) {
            Err(VolumeObstacle::OtherVolume)
        } else {
            Ok(())
        }
    }
}

/// Whether an option of `docker run` may mount something at `path`, above it or below it.
fn may_mount_near(parameter: &Parameter, path: &str) -> bool {
    let mount = docker::Mount::of_parameter(parameter);
    mounts_anywhere(parameter) || mount.is_some_and(|mount| overlap(mount.at, path))
}

pub(crate) fn mounts_anywhere(parameter: &Parameter) -> bool {
    parameter.key == "volumes-from"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_of_docker_run_count_with_their_target_and_not_their_source() {
        let cases = [
            ("volume", "/host:/db/data:ro", true),
            ("volume", "/db", true),
            ("volume", "/db:/elsewhere", false),
            ("tmpfs", "/db/data/tmp:size=1m", true),
            ("mount", "type=bind,src=/x,dst=/db/data", true),
            ("mount", "type=bind,src=/db/data,dst=/x", false),
            ("workdir", "/db/data", false),
        ];
        for (key, value, expected) in cases {
            let parameter = Parameter {
                key: key.to_owned(),
                value: value.to_owned(),
            };
            assert_eq!(may_mount_near(&parameter, "/db/data"), expected, "{value}");
        }
    }
}
