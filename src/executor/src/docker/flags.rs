//! The flags of `mesos-docker-executor`. An agent sets all of them.

use proto::mesos::Parameters;
use proto::mesos::internal::ContainerDnsInfo;
use stout::Duration;
use stout::flags::{JsonObject, LoggingFlags, StandardFlags, TextMessage};

stout::flags! {
    /// What the agent says about the container.
    pub struct ContainerFlags {
        /// Name of the Docker container.
        container: Option<String>, Implemented;
        /// Path or name of the Docker client.
        docker: Option<String>, Implemented;
        /// Socket of the Docker daemon.
        docker_socket: Option<String>, Implemented;
        /// Path of the sandbox on the host.
        sandbox_directory: Option<String>, Implemented;
        /// Path of the sandbox in the container.
        mapped_directory: Option<String>, Implemented;
        /// The agent's TLS variables, as a JSON object. The executor uses them instead
        /// of its own, and does not pass them to the task.
        agent_tls_settings: Option<JsonObject>, Implemented;
        /// Directory of the Mesos helper programs.
        launcher_dir: Option<String>, Implemented;
        /// Variables for the container, as a JSON object.
        task_environment: Option<JsonObject>, Implemented;
        /// The DNS servers of containers, as JSON.
        default_container_dns: Option<TextMessage<ContainerDnsInfo>>, Implemented;
        /// The `uid:gid` that the container runs as, with `no-new-privileges`.
        container_user: Option<String>, Implemented;
        /// Additional parameters of `docker run`, such as the devices of GPUs, as JSON.
        container_parameters: Option<TextMessage<Parameters>>, Implemented;
        /// Keep the task's environment variables out of the arguments of `docker run`.
        hide_variables: bool = true, Implemented;
        /// Enforce the container's `cpus` as a hard limit, with a CFS quota.
        cgroups_enable_cfs: bool = false, Implemented;
        /// File in which the agent reports the container's CNI addresses. The task is
        /// TASK_STARTING until it exists.
        cni_addresses: Option<String>, Implemented;
        /// Passed by agents of clusterd. With --network_cni_config_dir, a task that names
        /// a CNI network fails, because this executor cannot attach it.
        network_cni_plugins_dir: Option<String>, Implemented;
        /// Passed by agents of clusterd: the directories of CNI network configurations.
        network_cni_config_dir: Option<String>, Implemented;
        /// Passed by agents of clusterd 0.4. The version of cgroups is always detected.
        enable_cgroupsv2: bool = false, Implemented;
        /// Another name of --enable_cgroupsv2.
        enable_cgroups_v2: bool = false, Implemented;
        /// Deprecated. Time that Docker waits for a container to stop before killing it.
        /// Use the task's kill policy instead.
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
