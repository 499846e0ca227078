//! The docker containerizer, and docker volumes.

use stout::Duration;

stout::flags! {
    /// The docker containerizer, and docker volumes.
    pub struct DockerFlags {
        /// Path or name of the Docker client.
        docker: String = "docker", Implemented;
        /// Socket of the Docker daemon.
        docker_socket: String = "/var/run/docker.sock", Implemented;
        /// Docker image in which this agent runs. If set, executors run in separate
        /// containers of that image, so that they outlive the agent's container.
        docker_mesos_image: Option<String>, Implemented;
        /// Time to wait before removing a terminated Docker container.
        docker_remove_delay: Duration = Duration::from_hours(6), Implemented;
        /// Kill Docker containers that have a Mesos name but are unknown to this agent.
        /// Those with the labels of another agent are left alone.
        docker_kill_orphans: bool = true, Implemented;
        /// Run the Docker containers of non-root users as those users, and reject
        /// `privileged`, host paths and most `parameters`. Without this flag, anyone who
        /// can launch a Docker container can become root on this machine.
        docker_unprivileged: bool = false, Implemented, since Own;
        /// Deprecated. Time that Docker waits for a container to stop before killing it.
        /// Use the task's kill policy instead.
        docker_stop_timeout: Duration = Duration::ZERO, Implemented;
        /// Directory in which `docker/volume` records the volumes that containers use.
        docker_volume_checkpoint_dir: String = "/var/run/mesos/isolators/docker/volume", Implemented;
        /// Change the owner of a Docker volume's mount point to the container's user. Do
        /// not use with volumes that several users share.
        docker_volume_chown: bool = false, Implemented, since Apache(9);
    }
}
