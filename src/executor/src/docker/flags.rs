//! The flags of `mesos-docker-executor`. An agent sets all of them.

use proto::mesos::internal::ContainerDnsInfo;
use stout::Duration;
use stout::flags::{JsonObject, LoggingFlags, StandardFlags, TextMessage};

stout::flags! {
    /// What the agent says about the container.
    pub struct ContainerFlags {
        /// The name that docker is to know the container by.
        container: Option<String>, Implemented;
        /// The docker command.
        docker: Option<String>, Implemented;
        /// Where to talk to the docker daemon.
        docker_socket: Option<String>, Implemented;
        /// The sandbox on this machine.
        sandbox_directory: Option<String>, Implemented;
        /// The sandbox in the container.
        mapped_directory: Option<String>, Implemented;
        /// Where the programs of Mesos are.
        launcher_dir: Option<String>, Implemented;
        /// Variables for the container, as a JSON object.
        task_environment: Option<JsonObject>, Implemented;
        /// The DNS servers of containers, as JSON.
        default_container_dns: Option<TextMessage<ContainerDnsInfo>>, Implemented;
        /// The `uid:gid` that the container runs as, without a way to gain
        /// privileges.
        container_user: Option<String>, Implemented;
        /// Whether the task's variables are kept out of docker's arguments.
        hide_variables: bool = true, Implemented;
        /// Whether CPUs are a hard limit.
        cgroups_enable_cfs: bool = false, Implemented;
        /// Deprecated: how long docker waits before it kills a container that was
        /// asked to stop. Tasks have kill policies for that.
        stop_timeout: Option<Duration>, Implemented;
    }
}

stout::flag_groups! {
    /// All flags of `mesos-docker-executor`.
    pub struct DockerExecutorFlags {
        /// `--help` and `--version`.
        standard: StandardFlags = StandardFlags::defaults();
        /// About log lines.
        logging: LoggingFlags = LoggingFlags::defaults();
        /// About the container.
        container: ContainerFlags = ContainerFlags::defaults();
    }
}

impl AsRef<StandardFlags> for DockerExecutorFlags {
    fn as_ref(&self) -> &StandardFlags {
        &self.standard
    }
}

impl AsRef<LoggingFlags> for DockerExecutorFlags {
    fn as_ref(&self) -> &LoggingFlags {
        &self.logging
    }
}
