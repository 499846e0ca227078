//! The guards by name, and which of them are off in this process.

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};

/// Tells helper programs which guards are off: see [`disabled`] and [`inherit`].
pub const VARIABLE: &str = "MESOS_DISABLED_GUARDS";

const REFUSED_BY: &str = "refused by the guard";

static DISABLED: AtomicU64 = AtomicU64::new(0);

macro_rules! guards {
    ($($(#[$doc:meta])* $guard:ident = $name:literal,)*) => {
        /// A check that forbids something which Apache Mesos 1.11.0 allows. All are on by default.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Guard {
            $($(#[$doc])* $guard,)*
        }

        impl Guard {
            const ALL: &[Guard] = &[$(Guard::$guard,)*];

            /// As in `--disabled_guards`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Guard::$guard => $name,)*
                }
            }
        }
    };
}

guards! {
    /// A CSI volume that is mounted with secrets is given only to tasks that bring the same ones.
    CsiSecrets = "csi_secrets",
    /// Variables of Docker containers are not among the arguments of `docker run`.
    DockerEnvironment = "docker_environment",
    /// `docker pull` does not have the sandbox as its home directory.
    DockerHome = "docker_home",
    /// A CNI network maps only ports that the agent offers.
    HostPorts = "host_ports",
    /// An image that was pulled with a secret is cached for the holders of that secret.
    ImageSecrets = "image_secrets",
    /// Other users cannot reach root file systems and volumes by their paths on the host.
    PrivateDirectories = "private_directories",
    /// Images and cached downloads are not kept below a directory that another user controls.
    StoreOwner = "store_owner",
    /// Nothing is made, written, mounted or removed through a link that leaves its sandbox or volume.
    SandboxLinks = "sandbox_links",
    /// An executor that runs as root for a task gets none of the task's variables.
    ExecutorEnvironment = "executor_environment",
    /// The checks of a task with an image, or of a Docker task, run as the task's user.
    CheckUser = "check_user",
    /// Executors and nested containers run as users that `run_tasks` was asked about.
    ExecutorUser = "executor_user",
    /// Setuid programs give nothing to a user who has changed the host's files with volumes.
    VolumeSetuid = "volume_setuid",
    /// Setuid programs give nothing to a user who brings an image.
    ImageSetuid = "image_setuid",
    /// The programs of an image keep their file capabilities.
    FileCapabilities = "file_capabilities",
    /// Containers with images are started by a copy of the helper that cannot be written.
    SealedLauncher = "sealed_launcher",
    /// A libprocess message counts only if it comes from the peer that it speaks for.
    MessageSenders = "message_senders",
    /// The replicated log listens to its members alone.
    LogMembers = "log_members",
    /// A page of another origin changes nothing, and frames no page.
    BrowserOrigin = "browser_origin",
    /// Daemons, which hold secrets, leave no core file.
    CoreFiles = "core_files",
    /// State endpoints and events do not show the values of secrets, and an agent forgets those of what has ended.
    HiddenSecrets = "hidden_secrets",
    /// Control characters in log lines are escaped.
    LogEscapes = "log_escapes",
    /// No file is read for a `file://` among a task's settings of the container logger.
    LoggerFiles = "logger_files",
    /// Erasing the maintenance schedule needs the permission to update it.
    MaintenanceAcl = "maintenance_acl",
    /// GET_METRICS needs the permission to read `/metrics/snapshot`.
    MetricsAcl = "metrics_acl",
    /// Reading the registry needs the permissions to see what is in it.
    RegistryAcl = "registry_acl",
    /// A task gets each lasting volume that it asks for, or it fails before its command starts.
    LastingVolumes = "lasting_volumes",
    /// A Docker task fails if a `VOLUME` of its image covers a writable host path on a disk. It acts
    /// only together with `lasting_volumes`.
    CoveredHostPaths = "covered_host_paths",
}

impl Guard {
    fn bit(self) -> u64 {
        1 << self as u32
    }

    /// Whether it acts in this process.
    pub fn is_on(self) -> bool {
        DISABLED.load(Ordering::Relaxed) & self.bit() == 0
    }

    /// Switches it off for the rest of this process's life. For start-up.
    pub fn disable(self) {
        DISABLED.fetch_or(self.bit(), Ordering::Relaxed);
    }

    /// The message of a refusal: its cause, the guard, and the flag that switches the guard off.
    pub fn refusal(self, cause: impl Display) -> String {
        let name = self.name();
        format!("{cause} ({REFUSED_BY} '{name}'; --disabled_guards={name} switches it off)")
    }

    /// The message for a task that starts, but under other conditions than on Apache Mesos.
    pub fn note(self, effect: impl Display) -> String {
        let name = self.name();
        format!("{effect} (guard '{name}'; --disabled_guards={name} on the agent switches it off)")
    }
}

/// Reads names with commas or white space between them.
pub fn parse(names: &str) -> Result<Vec<Guard>, String> {
    let find = |name: &str| {
        let found = Guard::ALL
            .iter()
            .copied()
            .find(|guard| guard.name() == name);
        found.ok_or_else(|| {
            format!(
                "Unknown guard '{name}' in --disabled_guards; there are: {}",
                names_of(|_| true)
            )
        })
    };
    names
        .split(|c: char| c == ',' || c.is_whitespace())
        .filter(|name| !name.is_empty())
        .map(find)
        .collect()
}

fn names_of(wanted: impl Fn(&Guard) -> bool) -> String {
    let names: Vec<&str> = Guard::ALL
        .iter()
        .copied()
        .filter(wanted)
        .map(Guard::name)
        .collect();
    names.join(",")
}

/// The names of the guards that are off: the value of [`VARIABLE`] for a helper program.
pub fn disabled() -> String {
    names_of(|guard| !guard.is_on())
}

/// For helper programs: switches off what the agent has. Names of another release's guards are skipped.
pub fn inherit() {
    let names = std::env::var(VARIABLE).unwrap_or_default();
    names
        .split(',')
        .flat_map(parse)
        .flatten()
        .for_each(Guard::disable);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_people_write_them_and_a_wrong_one_is_named() {
        assert_eq!(parse(" sandbox_links,\r\n"), Ok(vec![Guard::SandboxLinks]));
        assert_eq!(parse(&names_of(|_| true)).unwrap(), Guard::ALL);
        assert!(
            parse("links")
                .unwrap_err()
                .starts_with("Unknown guard 'links'")
        );
    }

    #[test]
    fn every_guard_has_a_row_in_the_manual() {
        let manual = include_str!("../../../docs/operate/security.md");
        assert_eq!(
            names_of(|guard| !manual.contains(&format!("| `{}` |", guard.name()))),
            ""
        );
    }
}
