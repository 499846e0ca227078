//! How containers are made.

use super::Host;
use proto::mesos::ContainerInfo;
use std::collections::BTreeSet;
use std::path::PathBuf;
use stout::flags::{FlagsError, TextMessage, Warning};
use stout::strings;

stout::flags! {
    /// How containers are made.
    pub struct ContainerizerFlags(host: Host) {
        /// Comma-separated list of containerizers, in the order in which they are tried:
        /// `mesos`, `docker`.
        containerizers: String = "mesos", Implemented;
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
        launcher: String = host.launcher(), Implemented;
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
        host_path_volume_force_creation: Option<String>, Implemented;
        /// Range of unused group IDs, such as `[10000-20000]`. Persistent volumes and PARENT
        /// volumes of non-root tasks each get one, so that different users can write to them.
        volume_gid_range: Option<String>, Implemented;
        /// Name of the module in `--modules` that resolves secret references:
        /// `mesos_FileSecretResolver`, `mesos_VaultSecretResolver` or a plug-in. By
        /// default, only secrets of type VALUE are accepted.
        secret_resolver: Option<String>, Implemented;
    }
}

/// The isolators that this build has.
const ISOLATORS: [&str; 36] = [
    "cgroups/all", "cgroups/blkio", "cgroups/cpu", "cgroups/cpuset", "cgroups/devices", "cgroups/hugetlb",
    "cgroups/mem", "cgroups/net_cls", "cgroups/net_prio", "cgroups/perf_event", "cgroups/pids", "disk/du",
    "disk/xfs", "filesystem/shared",
    "docker/runtime", "docker/volume", "environment_secret", "filesystem/linux", "filesystem/posix", "linux/capabilities", "linux/devices", "linux/nnp",
    "gpu/nvidia",
    "linux/seccomp", "namespaces/ipc", "namespaces/pid", "network/cni", "network/ports", "posix/cpu", "posix/mem",
    "posix/rlimits", "volume/csi", "volume/host_path", "volume/image", "volume/sandbox_path", "volume/secret",
];

/// Those that only upstream has, and what to do instead.
const ISOLATORS_OF_UPSTREAM: [(&str, &str); 1] = [
    ("network/port_mapping", "use network/cni or network/ports"),
];

/// It only acts on images that this build does not have.
const APPC: &str = "appc/runtime";

/// Old names, and what they stand for.
const OLD_NAMES: [(&str, &[&str]); 3] = [
    ("process", &["posix/cpu", "posix/mem"]),
    ("cgroups", &["cgroups/cpu", "cgroups/mem"]),
    ("posix/disk", &["disk/du"]),
];

/// The isolators to use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Isolation {
    /// Their names, the implied `filesystem/posix` and `network/cni` among them.
    pub isolators: BTreeSet<String>,
    /// What to log about old names.
    pub warnings: Vec<Warning>,
}

const CONTEXT: &str = "Failed to create a containerizer: ";

pub(super) fn refuse(text: String) -> FlagsError {
    FlagsError::Invalid(format!("{CONTEXT}{text}"))
}

pub(super) fn unsupported(name: &str, value: &str, remedy: &str) -> FlagsError {
    FlagsError::UnsupportedValue { name: name.to_owned(), value: value.to_owned(), remedy: remedy.to_owned() }
}

/// Whether a name in `--isolation` can only be that of a module.
fn is_module(name: &str) -> bool {
    !name.contains('/') && !ISOLATORS.contains(&name) && OLD_NAMES.iter().all(|(old, _)| *old != name)
}

/// The error for a name that is neither an isolator nor a loaded module.
pub(super) fn unknown_isolator(name: &str) -> FlagsError {
    let remedy = if name.contains('_') && is_module(name) { ": modules must be listed in --modules or --modules_dir" } else { "" };
    refuse(format!("Could not create MesosContainerizer: Unknown or unsupported isolator '{name}'{remedy}"))
}

impl ContainerizerFlags {
    /// The isolators to use. Flags keep what was given.
    pub fn isolation(&self) -> Result<Isolation, FlagsError> {
        let (isolation, errors) = self.read_isolation();
        errors.into_iter().next().map_or(Ok(isolation), Err)
    }

    /// The isolators that are left when all that is refused is left out.
    pub(super) fn read_isolation(&self) -> (Isolation, Vec<FlagsError>) {
        let refuse = |text: String| refuse(format!("Could not create MesosContainerizer: {text}"));
        let tokens = strings::tokenize(&self.isolation, ",");
        let mut isolators: BTreeSet<&str> = tokens.iter().copied().collect();
        let (mut errors, mut warnings) = (Vec::new(), Vec::new());
        if isolators.len() != tokens.len() {
            let list = tokens.join(", ");
            errors.push(refuse(format!("Duplicate entries found in --isolation flag '[ {list} ]'")));
        }
        if isolators.remove(APPC) {
            warnings.push(Warning(format!("Flag 'isolation' has no effect for '{APPC}': appc images are not built in")));
        }
        for (old, new) in OLD_NAMES {
            if isolators.remove(old) {
                isolators.extend(new);
                warnings.push(Warning(format!(
                    "The '{old}' isolation flag is deprecated, please update your flags to '--isolation={}'.",
                    new.join(",")
                )));
            }
        }
        let count = |prefix: &str, except: &str| {
            isolators.iter().filter(|name| name.starts_with(prefix) && **name != except).count()
        };
        let (file_systems, networks) = (count("filesystem/", ""), count("network/", "network/ports"));
        if file_systems > 1 {
            errors.push(refuse("Using multiple filesystem isolators simultaneously is disallowed".to_owned()));
        }
        if networks > 1 {
            errors.push(refuse("Using multiple network isolators simultaneously is disallowed".to_owned()));
        }
        if file_systems == 0 {
            isolators.insert("filesystem/posix");
        }
        if networks == 0 {
            isolators.insert("network/cni");
        }
        isolators.retain(|name| {
            errors.extend(match ISOLATORS_OF_UPSTREAM.iter().find(|(other, _)| other == name) {
                Some((_, remedy)) => Some(unsupported("isolation", name, remedy)),
                None if ISOLATORS.contains(name) => return true,
                None if is_module(name) => None,
                None => Some(unknown_isolator(name)),
            });
            false
        });
        let linux = isolators.contains("filesystem/linux");
        for name in ["docker/volume", "volume/csi", "linux/devices", "namespaces/ipc", "namespaces/pid", "volume/host_path", "volume/image", "volume/secret"] {
            if isolators.contains(name) && !linux {
                errors.push(refuse(format!("Failed to create isolator '{name}': 'filesystem/linux' isolator must be used")));
            }
        }
        if linux && self.launcher != "linux" {
            let text = "Failed to create isolator 'filesystem/linux': 'filesystem/linux' isolator requires 'linux' launcher";
            errors.push(refuse(text.to_owned()));
        }
        (Isolation { isolators: isolators.into_iter().map(str::to_owned).collect(), warnings }, errors)
    }

    /// The modules in `--isolation`, in order. [`Isolation`] leaves them out.
    pub fn isolator_modules(&self) -> Vec<String> {
        let used = self.containerizers.split(',').any(|name| name == "mesos");
        strings::tokenize(&self.isolation, ",").into_iter().filter(|name| used && is_module(name)).map(str::to_owned).collect()
    }

    /// Below which directories volumes of the host may be made.
    pub fn creatable_volumes(&self) -> Vec<PathBuf> {
        let directories = self.host_path_volume_force_creation.iter().flat_map(|text| strings::tokenize(text, ":"));
        directories.map(PathBuf::from).collect()
    }

    pub(super) fn errors(&self) -> Vec<FlagsError> {
        let names: Vec<&str> = self.containerizers.split(',').collect();
        let types: BTreeSet<&str> = names.iter().copied().collect();
        let mut errors = Vec::new();
        if types.len() != names.len() {
            errors.push(refuse(format!("Duplicate entries found in --containerizer flag '{}'", self.containerizers)));
        }
        for name in types {
            match name {
                "mesos" => {
                    errors.extend(self.read_isolation().1);
                    errors.extend(self.check_launcher().err());
                }
                "docker" => {}
                _ => errors.push(refuse(format!("Unknown or unsupported containerizer: {name}"))),
            }
        }
        errors
    }

    fn check_launcher(&self) -> Result<(), FlagsError> {
        match self.launcher.as_str() {
            "posix" | "linux" => Ok(()),
            other => Err(refuse(format!(
                "Could not create MesosContainerizer: Failed to create launcher: Unknown or unsupported launcher: {other}"
            ))),
        }
    }
}
