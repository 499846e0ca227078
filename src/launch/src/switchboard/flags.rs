//! The flags of `mesos-io-switchboard`.

use stout::Duration;

stout::flags! {
    /// The agent gives them as arguments.
    pub struct SwitchboardFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// Whether the container has a terminal.
        tty: bool = false, Implemented;
        /// File descriptor that the container's standard input comes from.
        stdin_to_fd: Option<i32>, Implemented;
        /// File descriptor that the container's standard output goes to.
        stdout_from_fd: Option<i32>, Implemented;
        /// File descriptor to which '--stdout_from_fd' is copied.
        stdout_to_fd: Option<i32>, Implemented;
        /// File descriptor that the container's standard error goes to.
        stderr_from_fd: Option<i32>, Implemented;
        /// File descriptor to which '--stderr_from_fd' is copied.
        stderr_to_fd: Option<i32>, Implemented;
        /// Do not read the container's output until the first client attaches, and
        /// copy only the first 64 KiB of each stream to its log.
        wait_for_connection: bool = false, Implemented;
        /// The path of the socket to listen on.
        socket_address: Option<String>, Implemented;
        /// Interval between heartbeats to clients that are attached to the output.
        heartbeat_interval: Option<Duration>, Implemented;
    }
}
