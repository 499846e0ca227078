//! The flags of `mesos-containerizer launch` and `mesos-containerizer network-cni-setup`.

stout::flags! {
    /// Flags of `launch`; the agent and executors give them as environment variables, which other users cannot read.
    pub struct LaunchFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// What to launch and how: a `ContainerLaunchInfo` in JSON.
        launch_info: Option<String>, Implemented;
        /// File descriptor, inherited from the parent process, of the end of the
        /// control pipe that is read: nothing happens before a byte came through.
        /// Without the two pipe flags there is no waiting.
        pipe_read: Option<i32>, Implemented;
        /// File descriptor of the other end of the control pipe, which is closed.
        pipe_write: Option<i32>, Implemented;
        /// The runtime directory of the container: its exit status is left there
        /// in the file 'status'.
        runtime_directory: Option<String>, Implemented;
        /// Exit with 100 instead of 0 if no process of the container is left
        /// when its status has been written.
        report_nothing_left: bool = false, Implemented;
        /// Give processes that outlive the command up to one second to exit.
        wait_for_orphans: bool = false, Implemented;
        /// The sender of a SIGTERM follows it with SIGKILL. Until then, processes
        /// that outlive the command may shut down. Needs --wait_for_orphans.
        sigterm_escalates: bool = false, Implemented;
        /// The process whose mount namespace the command is to run in.
        namespace_mnt_target: Option<i32>, Implemented;
        /// Whether the command gets a mount namespace of its own.
        unshare_namespace_mnt: bool = false, Implemented;
    }
}

stout::flags! {
    /// Flags of `network-cni-setup`.
    pub struct NetworkFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// The container's first process.
        pid: Option<i32>, Implemented;
        /// The container's name. It is given only to a container with a network
        /// namespace of its own, whose loopback interface is then brought up.
        hostname: Option<String>, Implemented;
        /// The container's root file system, as a path of the host.
        rootfs: Option<String>, Implemented;
        /// The file that the container has as '/etc/hosts'.
        etc_hosts_path: Option<String>, Implemented;
        /// The file that the container has as '/etc/hostname'.
        etc_hostname_path: Option<String>, Implemented;
        /// The file that the container has as '/etc/resolv.conf'.
        etc_resolv_conf: Option<String>, Implemented;
        /// Whether the files are also in the place of the host's, for processes of
        /// the container that see these.
        bind_host_files: bool = false, Implemented;
        /// Whether the container may only read the files.
        bind_readonly: bool = false, Implemented;
    }
}
