//! The flags of the subcommands of `mesos-containerizer`.

stout::flags! {
    /// Flags of `launch`; the agent and executors give them as environment variables, which other users cannot read.
    pub struct LaunchFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// What to launch and how: a `ContainerLaunchInfo` in JSON.
        launch_info: Option<String>, Implemented;
        /// Inherited file descriptor of the control pipe's read end. The launch waits
        /// until a byte arrives. Without --pipe_read and --pipe_write it does not wait.
        pipe_read: Option<i32>, Implemented;
        /// Inherited file descriptor of the control pipe's write end, which is closed.
        pipe_write: Option<i32>, Implemented;
        /// Runtime directory of the container. The exit status is written to the file
        /// 'status' there.
        runtime_directory: Option<String>, Implemented;
        /// Exit with 100 instead of 0 if no process of the container is left
        /// when its status has been written.
        report_nothing_left: bool = false, Implemented;
        /// Give processes that outlive the command up to one second to exit.
        wait_for_orphans: bool = false, Implemented;
        /// Expect SIGKILL to follow the agent's SIGTERM, and let processes that outlive the command
        /// shut down until then. Requires --wait_for_orphans.
        sigterm_escalates: bool = false, Implemented;
        /// The process ID of the agent that starts this helper, for --sigterm_escalates.
        agent_pid: Option<i32>, Implemented;
        /// The process whose mount namespace the command is to run in.
        namespace_mnt_target: Option<i32>, Implemented;
        /// Run the command in a new mount namespace.
        unshare_namespace_mnt: bool = false, Implemented;
    }
}

stout::flags! {
    /// Flags of `network-cni-setup`.
    pub struct NetworkFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// PID of the container's first process.
        pid: Option<i32>, Implemented;
        /// Host name of the container. Set only for a container with its own network
        /// namespace, whose loopback interface is then brought up.
        hostname: Option<String>, Implemented;
        /// Host path of the container's root file system.
        rootfs: Option<String>, Implemented;
        /// File to mount at '/etc/hosts' in the container.
        etc_hosts_path: Option<String>, Implemented;
        /// File to mount at '/etc/hostname' in the container.
        etc_hostname_path: Option<String>, Implemented;
        /// File to mount at '/etc/resolv.conf' in the container.
        etc_resolv_conf: Option<String>, Implemented;
        /// Also mount the hosts, hostname and resolv.conf files over the host's, for
        /// container processes that use the host's file system.
        bind_host_files: bool = false, Implemented;
        /// Mount the hosts, hostname and resolv.conf files read-only.
        bind_readonly: bool = false, Implemented;
    }
}

stout::flags! {
    /// Flags of `mount`.
    pub struct MountFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// The mount operation. The only one is 'make-rslave'.
        operation: Option<String>, Implemented;
        /// The mount point that the operation applies to.
        path: Option<String>, Implemented;
    }
}
