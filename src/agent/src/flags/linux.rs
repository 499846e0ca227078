//! Features of Linux other than control groups.

use proto::mesos::CapabilityInfo;
use stout::Bytes;
use stout::flags::JsonMessage;

stout::flags! {
    /// systemd, capabilities, namespaces, seccomp, GPUs.
    pub struct LinuxFlags {
        /// Let executors outlive the agent's systemd unit. Has no effect without systemd.
        systemd_enable_support: bool = true, Implemented;
        /// Runtime directory of systemd. The agent uses it to detect systemd, and
        /// writes drop-in files with the limits of Docker containers there.
        systemd_runtime_directory: String = "/run/systemd/system", Implemented;
        /// Linux capabilities that tasks get unless their framework specifies others, as
        /// JSON or a JSON file. Requires the isolator `linux/capabilities`. By default,
        /// all are granted. Example:
        ///   {"capabilities": ["NET_RAW", "SYS_ADMIN"]}
        effective_capabilities: Option<JsonMessage<CapabilityInfo>>, Implemented, deprecated "allowed_capabilities";
        /// Upper bound on the Linux capabilities that tasks can get, as JSON or a JSON
        /// file. Requires the isolator `linux/capabilities`. Example:
        ///   {"capabilities": ["NET_RAW", "SYS_ADMIN"]}
        bounding_capabilities: Option<JsonMessage<CapabilityInfo>>, Implemented;
        /// Size of a container's private `/dev/shm` if the container specifies none.
        /// Requires the isolator `namespaces/ipc`.
        default_container_shm_size: Option<Bytes>, Implemented, since Apache(9);
        /// Forbid containers to share the agent's IPC namespace. Requires the isolator
        /// `namespaces/ipc`.
        disallow_sharing_agent_ipc_namespace: bool = false, Implemented, since Apache(9);
        /// Forbid containers to share the agent's PID namespace. Requires the isolator
        /// `namespaces/pid`.
        disallow_sharing_agent_pid_namespace: bool = false, Implemented;
        /// Directory of seccomp profiles for the isolator `linux/seccomp`.
        seccomp_config_dir: Option<String>, Implemented, extension daemon::extensions::text_files, since Apache(8);
        /// Default seccomp profile of containers, relative to `--seccomp_config_dir`.
        seccomp_profile_name: Option<String>, Implemented, since Apache(8);
        /// Comma-separated list of the indexes of the GPUs to offer, as `nvidia-smi` shows
        /// them. Requires the isolator `gpu/nvidia` and the same number of `gpus` in
        /// `--resources`. By default, `gpu/nvidia` offers all GPUs.
        nvidia_gpu_devices: Option<Vec<u32>>, Implemented;
    }
}
