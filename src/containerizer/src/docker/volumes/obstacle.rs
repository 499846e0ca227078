//! Why a Docker container lacks a volume that keeps data, and what its task's owner can do.

use std::path::{Path, PathBuf};

use guards::Guard;

/// Completes the warning about the volume, or the refusal of its task.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DockerObstacle {
    #[error("the image declares a VOLUME there, which Docker mounts over the task's volume")]
    ImageVolume,
    /// With the remedy.
    #[error("the image declares a VOLUME there, and has files in it")]
    ImageFiles(String),
    /// With the remedy.
    #[error("the image declares a VOLUME there, which Docker mounts over the host's directory")]
    CoveredHostPath(String),
    #[error("the image declares a VOLUME there, and the volume's directory cannot back it: {0}")]
    NotBacked(String),
    /// In the running container with that name.
    #[error(
        "the image declares a VOLUME there, so the data is in an anonymous volume that Docker \
         deletes with the container. Before the task ends, stop its writes and copy the data out \
         with 'docker cp -a {0}:{path} DIRECTORY'",
        path = .1.display()
    )]
    AnonymousVolume(String, PathBuf),
    #[error("the Docker containerizer has no CSI volumes")]
    Csi,
    #[error("Docker does not mount the source SANDBOX_PATH, which has persistent volume '{0}'")]
    SandboxPath(String),
    #[error("its HOST_PATH is not absolute, or one of its paths has a colon")]
    InvalidHostPath,
    #[error("the agent runs with --docker_unprivileged, which forbids host paths")]
    Unprivileged,
    #[error("the Docker executor in --launcher_dir is of another release")]
    ForeignExecutor,
    /// With the reason why Docker cannot get the volume from its own directory.
    #[error("the agent cannot tell whether the Docker daemon sees its mounts, and {0}")]
    MayBeUnseen(String),
}

impl DockerObstacle {
    pub fn covered_host_path(covered: &Path, at: &Path) -> DockerObstacle {
        let (covered, at) = (covered.display(), at.display());
        Self::CoveredHostPath(format!(
            "If nothing there needs to last, add the Docker parameter tmpfs={at}. To keep the \
             data there, add a volume with host_path '{covered}' and container_path '{at}'. \
             Switching off the guard '{}' unprotects databases on host directories",
            Guard::CoveredHostPaths.name()
        ))
    }

    pub fn remedy(&self) -> &str {
        match self {
            Self::ImageFiles(remedy) | Self::CoveredHostPath(remedy) => remedy,
            Self::ImageVolume | Self::NotBacked(_) => {
                "Give the task a volume at exactly that path. If the path is in the sandbox, use \
                 another container_path"
            }
            Self::AnonymousVolume(..) => {
                "Put the copy at the same place in the volume, and start a new container. Unless \
                 the volume is an exclusive persistent one and the image has nothing there, add a \
                 volume at exactly that path"
            }
            Self::Csi => "Use the Mesos containerizer, or a Docker volume driver",
            Self::SandboxPath(_) => "Give that path as the volume's host_path instead",
            Self::InvalidHostPath => "Use an absolute HOST_PATH, and paths without a colon",
            Self::Unprivileged => "Use a persistent volume, or a Docker volume driver",
            Self::ForeignExecutor => "Install the agent's own Docker executor there",
            Self::MayBeUnseen(_) => "If the agent runs in a container, start that with --pid=host",
        }
    }
}
