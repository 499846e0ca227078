//! The docker containerizer, and docker volumes.

use stout::Duration;

stout::flags! {
    /// The docker containerizer, and docker volumes.
    pub struct DockerFlags {
        /// The docker command.
        docker: String = "docker", Implemented;
        /// Where to talk to the docker daemon.
        docker_socket: String = "/var/run/docker.sock", Implemented;
        /// The image that this agent itself runs in. Executors then get
        /// containers of their own, to outlive this one.
        docker_mesos_image: Option<String>, Implemented;
        /// How long a container that has ended stays known to docker.
        docker_remove_delay: Duration = Duration::from_hours(6), Implemented;
        /// Whether to kill docker containers that look like ours but are unknown.
        /// Not with several agents on one machine.
        docker_kill_orphans: bool = true, Implemented;
        /// Whether docker containers of users other than root run as these users,
        /// and are refused `privileged`, host paths and most `parameters`. Without
        /// it whoever may launch such a container can be root on this machine.
        docker_unprivileged: bool = false, Implemented, shown_when_given true;
        /// Deprecated: how long docker waits before it kills a container that was
        /// asked to stop.
        docker_stop_timeout: Duration = Duration::ZERO, Implemented;
        /// Where the use of docker volumes is remembered.
        docker_volume_checkpoint_dir: String = "/var/run/mesos/isolators/docker/volume", Implemented;
        /// Whether the mount point of a docker volume is given to the user of the
        /// container. Not with volumes that several users share.
        docker_volume_chown: bool = false, Implemented;
    }
}
