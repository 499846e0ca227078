//! How containers are made.

use super::Host;
use proto::mesos::ContainerInfo;
use std::path::PathBuf;
use stout::flags::TextMessage;
use stout::strings;

stout::flags! {
    /// How containers are made.
    pub struct ContainerizerFlags(host: Host) {
        /// Comma-separated list of containerizers: `mesos`, `docker`. The type of a
        /// container selects one, so their order has no effect.
        containerizers: String = "mesos", Implemented, extension super::extensions::containerizers;
        /// Comma-separated list of isolators for the Mesos containerizer, such as
        /// `cgroups/cpu,cgroups/mem`. Available: `posix/cpu`, `posix/mem`,
        /// `posix/rlimits`, `disk/du`, `disk/xfs`, `docker/runtime`, `docker/volume`,
        /// `filesystem/posix`, `filesystem/linux`, `filesystem/shared`, `namespaces/pid`, `namespaces/ipc`,
        /// `network/cni` (always enabled), `network/ports`, `volume/csi`,
        /// `volume/host_path`, `volume/image`, `volume/sandbox_path`, `volume/secret`,
        /// `gpu/nvidia`, `cgroups/*`, `linux/*`, and isolator modules from `--modules`.
        isolation: String = "posix/cpu,posix/mem", Implemented;
        /// Launcher of the Mesos containerizer: `linux`, which isolators that use
        /// namespaces require, or `posix`. The default is `linux` if the agent runs as
        /// root and can create cgroups.
        launcher: String = host.launcher(), Implemented, extension super::extensions::launcher;
        /// Name of the module in `--modules` that handles container output:
        /// `org_apache_mesos_LogrotateContainerLogger`,
        /// `org_apache_mesos_ExternalContainerLogger`,
        /// `com_mesosphere_mesos_JournaldLogger` or a plug-in. By default, output
        /// goes to the files `stdout` and `stderr` in the sandbox.
        container_logger: Option<String>, Implemented;
        /// ContainerInfo for executors that specify none, as JSON or a JSON file.
        /// Example:
        ///   {"type": "MESOS", "volumes": [{"host_path": ".private/tmp",
        ///    "container_path": "/tmp", "mode": "RW"}]}
        default_container_info: Option<TextMessage<ContainerInfo>>, Implemented;
        /// Colon-separated list of directories under which `volume/host_path` creates
        /// missing host paths.
        host_path_volume_force_creation: Option<String>, Implemented, since Apache(8);
        /// Range of unused group IDs, such as `[10000-20000]`. Persistent volumes and PARENT
        /// volumes of non-root tasks each get one, so that different users can write to them.
        volume_gid_range: Option<String>, Implemented, since Apache(8);
        /// Name of the module in `--modules` that resolves secret references:
        /// `mesos_FileSecretResolver`, `mesos_VaultSecretResolver` or a plug-in. By
        /// default, only secrets of type VALUE are accepted.
        secret_resolver: Option<String>, Implemented;
    }
}

impl ContainerizerFlags {
    /// Below which directories volumes of the host may be made.
    pub fn creatable_volumes(&self) -> Vec<PathBuf> {
        let directories = self.host_path_volume_force_creation.iter().flat_map(|text| strings::tokenize(text, ":"));
        directories.map(PathBuf::from).collect()
    }
}
