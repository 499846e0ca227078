//! The flags of `mesos-executor`.

use stout::flags::{JsonObject, LoggingFlags, StandardFlags};

stout::flags! {
    /// What the agent wants of the task's process.
    pub struct TaskFlags {
        /// The root file system of the task.
        rootfs: Option<String>, Implemented;
        /// Absolute path of the sandbox in the container. Requires --rootfs.
        sandbox_directory: Option<String>, Implemented;
        /// Working directory of the command in the container. Requires --rootfs.
        working_directory: Option<String>, Implemented;
        /// The user that the command runs as.
        user: Option<String>, Implemented;
        /// A `CommandInfo` in JSON that is run instead of the task's own.
        task_command: Option<String>, Implemented;
        /// An `Environment` in JSON that is added to the executor's own for the
        /// command.
        task_environment: Option<String>, Implemented;
        /// Linux capabilities of the command, as a JSON `CapabilityInfo`.
        effective_capabilities: Option<String>, Implemented;
        /// Upper bound on the Linux capabilities of the command, as a JSON
        /// `CapabilityInfo`.
        bounding_capabilities: Option<String>, Implemented;
        /// A JSON `ContainerLaunchInfo` with the task's mounts, file operations,
        /// namespaces and preparation commands.
        task_launch_info: Option<String>, Implemented;
        /// The slave end of the terminal that is attached, if there is one.
        tty_slave_path: Option<String>, Implemented;
        /// Comma-separated list of supplementary group IDs for the command.
        task_supplementary_groups: Option<Vec<u32>>, Implemented;
        /// The agent's TLS variables, as a JSON object. The executor uses them instead
        /// of its own, and does not pass them to the task.
        agent_tls_settings: Option<JsonObject>, Implemented;
        /// Directory of the Mesos helper programs.
        launcher_dir: String = "/usr/local/libexec/mesos", Implemented;
    }
}

stout::flag_groups! {
    /// All flags of `mesos-executor`.
    pub struct ExecutorFlags {
        /// `--help` and `--version`.
        standard: StandardFlags = StandardFlags::defaults();
        /// About log lines.
        logging: LoggingFlags = LoggingFlags::defaults();
        /// About the task.
        task: TaskFlags = TaskFlags::defaults();
    }
}

impl AsRef<StandardFlags> for ExecutorFlags {
    fn as_ref(&self) -> &StandardFlags {
        &self.standard
    }
}

impl AsRef<LoggingFlags> for ExecutorFlags {
    fn as_ref(&self) -> &LoggingFlags {
        &self.logging
    }
}
