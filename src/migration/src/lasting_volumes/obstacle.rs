//! Why a task cannot get a lasting volume, and what its owner or the operator can do about that.

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("the path names no directory inside the sandbox or the image")]
    Outside,
    #[error("the container needs that path for itself")]
    Reserved,
    #[error("an absolute path needs a container image")]
    NoImage,
    #[error("another volume is at that path, above it or below it")]
    OtherVolume,
    #[error("only the volumes in a custom executor's ExecutorInfo can have an absolute path")]
    AbsoluteForTask,
    #[error("a custom executor in Docker gets only the volumes in its ExecutorInfo")]
    TaskInDocker,
    #[error("Docker cannot mount a path with a colon, or a relative HOST_PATH")]
    DockerPath,
    #[error("an absolute path does not work with --docker_mesos_image")]
    MesosImage,
    #[error("the agent lacks the isolator '{0}'")]
    Isolator(&'static str),
    #[error("its source is the mount point of another volume, which is not mounted there")]
    Indirect,
    #[error("the Docker containerizer has no CSI volumes")]
    CsiInDocker,
    #[error("Docker does not mount the source SANDBOX_PATH")]
    SandboxPathInDocker,
    #[error("--docker_unprivileged forbids host paths")]
    Unprivileged,
    #[error("its directory is inside the agent's container, and is deleted with that")]
    InAgentsContainer,
    #[error("the image declares a VOLUME there, which Docker mounts over it")]
    ImageVolume,
}

impl Obstacle {
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Outside | Self::Reserved | Self::OtherVolume => {
                "Give the volume a container_path of its own, with a plain name such as 'data'"
            }
            Self::NoImage => "Use a relative container_path, or give the task an image",
            Self::AbsoluteForTask => {
                "Use a relative container_path, or put the volume in the ExecutorInfo"
            }
            Self::TaskInDocker => "Put the volume in the ExecutorInfo",
            Self::DockerPath => "Use another path",
            Self::MesosImage => {
                "Use a plain name, and map it with a volume that has that host_path"
            }
            Self::Isolator("filesystem/linux") => {
                "Add that isolator to --isolation, with --volume_gid_range if a task in any pod \
                 has another user than its executor, or remove the volume"
            }
            Self::Isolator(_) => "Add that isolator to --isolation, or remove the volume",
            Self::Indirect => "Give the task that other volume directly at this path",
            Self::CsiInDocker => "Use the Mesos containerizer, or a Docker volume driver",
            Self::SandboxPathInDocker => "Give that path as the volume's host_path instead",
            Self::Unprivileged => "Use a persistent volume, or a Docker volume driver",
            Self::InAgentsContainer => {
                "Copy the volume's files out before you replace that container, and mount the \
                 disk's root into the new one with -v DIR:DIR"
            }
            Self::ImageVolume => "Give the task a volume at exactly that path",
        }
    }
}
