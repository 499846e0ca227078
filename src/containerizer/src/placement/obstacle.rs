//! Why a lasting volume is not mounted, and what its task's owner can do about that.

use std::io;
use std::path::PathBuf;

use guards::Guard;

use crate::docker::volumes::obstacle::DockerObstacle;
use crate::error::{Error, ErrorKind};

/// Completes the warning about the volume, or the refusal of its task.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VolumeObstacle {
    #[error("the path names no directory inside the sandbox or the image")]
    Outside,
    #[error("the container needs that path for itself")]
    Reserved,
    #[error("an absolute path needs a container image")]
    NoImage,
    #[error("the volume would hide the files that are there")]
    Files,
    #[error("another volume is at that path, above it or below it")]
    OtherVolume,
    #[error("only the volumes in a custom executor's ExecutorInfo can have an absolute path")]
    AbsoluteForTask,
    #[error("a custom executor in Docker gets only the volumes in its ExecutorInfo")]
    TaskInDocker,
    /// Only for a directory of the parent's sandbox.
    #[error("the task's user may not write to the volume")]
    OtherUser,
    #[error("the task or its executor was started without it")]
    StartedWithout,
    #[error("another task arrived with this shared volume at another path")]
    SharedPath,
    #[error("it needs the isolator '{0}'")]
    NeedsIsolator(&'static str),
    #[error("its source is the mount point of another volume, which is not mounted there")]
    Indirect,
    #[error("{0}")]
    Docker(DockerObstacle),
    #[error(
        "the Docker daemon does not see the agent's mounts. If the agent runs in a container, give \
         that its --work_dir as -v DIR:DIR:rshared"
    )]
    Unseen,
    #[error("a file or another volume is at that path in the sandbox")]
    Occupied,
    #[error("its directory '{}' is missing", .0.display())]
    NoDirectory(PathBuf),
    #[error("its disk '{}' is not mounted", .0.display())]
    NoDisk(PathBuf),
    #[error(
        "its directory '{}' is inside the agent's container, and would be deleted with that",
        .0.display()
    )]
    InAgentsContainer(PathBuf),
    #[error("{0}")]
    Impossible(String),
    /// A cause that may pass, as a full disk does.
    #[error("{0}")]
    Failed(String),
}

impl VolumeObstacle {
    pub const NEEDS_MOUNTS: Self = Self::NeedsIsolator("filesystem/linux");

    /// Whether the task fails without the guard too, because its volume has data that it expects,
    /// or because it fails on Apache Mesos.
    pub fn always_refuses(&self) -> bool {
        matches!(
            self,
            Self::Occupied | Self::NoDirectory(_) | Self::NoDisk(_) | Self::Failed(_)
        )
    }

    /// The guard that refuses a task for it, as long as `lasting_volumes` is on too.
    pub fn guard(&self) -> Guard {
        match self {
            Self::Docker(DockerObstacle::CoveredHostPath(_)) => Guard::CoveredHostPaths,
            _ => Guard::LastingVolumes,
        }
    }

    pub fn remedy(&self) -> &str {
        match self {
            Self::Outside | Self::Reserved | Self::OtherVolume | Self::Impossible(_) => {
                "Give the volume a container_path of its own, with a plain name such as 'data'"
            }
            Self::NoImage => "Use a relative container_path, or give the task an image",
            Self::Files | Self::Occupied => {
                "Use another container_path, or remove what is there from the sandbox"
            }
            Self::AbsoluteForTask => {
                "Use a relative container_path, or put the volume in the ExecutorInfo"
            }
            Self::TaskInDocker => "Put the volume in the ExecutorInfo",
            Self::OtherUser => {
                "Run the task as its executor's user, or start the agent with the isolators \
                 'filesystem/linux' and 'volume/sandbox_path' and with --volume_gid_range"
            }
            Self::StartedWithout => "Launch the task on a new executor",
            Self::SharedPath => "Give these tasks the same container_path, or launch them singly",
            Self::NeedsIsolator("filesystem/linux") => {
                "Add that isolator to the agent's --isolation, with --volume_gid_range if a task \
                 in any group there has another user than its executor"
            }
            Self::NeedsIsolator(_) => "Add that isolator to the agent's --isolation",
            Self::Indirect => "Give the task that other volume itself, at this container_path",
            Self::Docker(obstacle) => obstacle.remedy(),
            Self::Unseen => "Launch the task again afterwards",
            Self::NoDirectory(_) => {
                "Check that the agent's disks are mounted. Then restore the directory, or create \
                 it empty with mkdir if its data is lost, and launch the task again"
            }
            Self::NoDisk(_) => "Mount the volume's disk, and launch the task again",
            Self::InAgentsContainer(_) => {
                "Copy the disk's files out of that container, and mount the disk's root into it \
                 with -v DIR:DIR"
            }
            Self::Failed(_) => "Remove the cause on the agent, and launch the task again",
        }
    }

    /// For a container that runs without the volume with this `name`.
    pub fn warning(&self, name: &str, path: &str) -> String {
        let path = path.escape_debug();
        match self {
            Self::InAgentsContainer(_) => format!("{name} at '{path}' does not last: {self}"),
            _ => format!(
                "{name} is not mounted at '{path}', so data written there is not kept: {self}"
            ),
        }
    }

    /// Follows the warning in `mesos doctor`.
    pub fn outlook(&self) -> String {
        let outcome = match self {
            Self::StartedWithout | Self::Docker(DockerObstacle::AnonymousVolume(..)) => {
                "starts without that data, or fails"
            }
            _ if !Guard::LastingVolumes.is_on() => {
                "also lacks the volume, because the guard 'lasting_volumes' is off"
            }
            _ if !self.guard().is_on() => "also lacks the volume, because its guard is off",
            _ => "fails",
        };
        format!("The next launch {outcome}. {}", self.remedy())
    }

    /// The error of a launch.
    pub fn refusal(&self, name: &str, path: &str) -> Error {
        Error::refused(format!(
            "{name} cannot be mounted at '{}': {self}. {}",
            path.escape_debug(),
            self.remedy()
        ))
    }
}

/// The result of examining a path.
#[derive(Debug)]
pub(crate) enum Problem {
    Obstacle(VolumeObstacle),
    /// It may pass, as a full disk does. The launch fails, so that its task does not run without
    /// the data that it had before.
    Failure(Error),
}

impl From<VolumeObstacle> for Problem {
    fn from(obstacle: VolumeObstacle) -> Problem {
        Problem::Obstacle(obstacle)
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Problem {
        use libc::{EACCES, EEXIST, EINVAL, ELOOP, ENAMETOOLONG, ENOTDIR, EPERM, EROFS};

        let is_lasting = match error.errno() {
            Some(EACCES | EEXIST | EINVAL | ELOOP | ENAMETOOLONG | ENOTDIR | EPERM | EROFS) => true,
            Some(_) => false,
            None => error.kind() != ErrorKind::NoDescriptors,
        };
        if is_lasting {
            VolumeObstacle::Impossible(error.into()).into()
        } else {
            Problem::Failure(error)
        }
    }
}

impl From<io::Error> for Problem {
    fn from(error: io::Error) -> Problem {
        Error::from(error).into()
    }
}

/// Separates what fails the launch from what only keeps the volume out.
pub(crate) fn settle<T>(result: Result<T, Problem>) -> Result<Result<T, VolumeObstacle>, Error> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(Problem::Obstacle(obstacle)) => Ok(Err(obstacle)),
        Err(Problem::Failure(error)) => Err(error),
    }
}
