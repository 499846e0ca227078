//! The flags of `mesos-agent`: what they are, and how they are loaded.
//!
//! Answers for: names, defaults, validation and upstream's error texts; which flags this build honours
//! ([`stout::flags::Support`]). Does not answer for: what the values do, and whether they fit together
//! ([`crate::plan`]).
//!
//! Flags that upstream has only in some builds exist here always, and are shown only when given.
//!
//! Upstream: `src/slave/flags.cpp`, the first part of `src/slave/main.cpp`, `Slave::initialize` in
//! `src/slave/slave.cpp`, `Containerizer::create` and `MesosContainerizer::create`.

mod address;
mod cgroups;
mod containerizer;
mod directories;
mod docker;
mod executors;
mod extensions;
mod garbage;
pub(crate) mod image_store;
mod images;
mod linux;
mod network;
mod operation;
mod process;
mod registration;
mod resources;
mod security;
mod startup;
mod typed_values;

#[cfg(test)]
pub(crate) mod tests;

pub use address::AddressFlags;
pub use cgroups::CgroupsFlags;
pub use containerizer::ContainerizerFlags;
pub use directories::DirectoryFlags;
pub use docker::DockerFlags;
pub use executors::{ExecutorFlags, Reconfiguration, Recover};
pub use garbage::GarbageFlags;
pub use images::ImageFlags;
pub use linux::LinuxFlags;
pub use network::NetworkFlags;
pub use operation::OperationFlags;
pub use registration::RegistrationFlags;
pub use resources::ResourceFlags;
pub use security::SecurityFlags;

use stout::flags::{self, FlagsError, Loaded, LoggingFlags, Outcome, Source, StandardFlags};

/// What the defaults of some flags depend on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Host {
    /// Where temporary files go: `$TMPDIR`, else `/tmp`.
    pub temp_dir: String,
    /// Whether this process may read and write `/var/run`.
    pub var_run_accessible: bool,
    /// Whether this process is root and can make cgroups.
    pub linux_launcher_available: bool,
}

impl Host {
    fn temp(&self, path: &str) -> String {
        format!("{}/{path}", self.temp_dir.trim_end_matches('/'))
    }

    fn runtime_dir(&self) -> String {
        if self.var_run_accessible { "/var/run/mesos".to_owned() } else { self.temp("mesos/runtime") }
    }

    fn launcher(&self) -> &'static str {
        if self.linux_launcher_available { "linux" } else { "posix" }
    }
}

stout::flag_groups! {
    /// Everything that `mesos-agent` can be told at start, by theme.
    pub struct AgentFlags(host: Host) {
        /// Help and version.
        standard: StandardFlags = StandardFlags::defaults();
        /// Where log lines go.
        logging: LoggingFlags = LoggingFlags::defaults();
        /// Where the agent listens, and what it calls itself.
        address: AddressFlags = AddressFlags::defaults();
        /// Which master, and how to get accepted by it.
        registration: RegistrationFlags = RegistrationFlags::defaults();
        /// What the agent offers.
        resources: ResourceFlags = ResourceFlags::defaults();
        /// Where things are on disk.
        directories: DirectoryFlags = DirectoryFlags::defaults(host);
        /// How executors are run, waited for and recovered.
        executors: ExecutorFlags = ExecutorFlags::defaults();
        /// What is removed from disk, and when.
        garbage: GarbageFlags = GarbageFlags::defaults();
        /// How containers are made.
        containerizer: ContainerizerFlags = ContainerizerFlags::defaults(host);
        /// Container images.
        images: ImageFlags = ImageFlags::defaults(host);
        /// The docker containerizer.
        docker: DockerFlags = DockerFlags::defaults();
        /// Control groups.
        cgroups: CgroupsFlags = CgroupsFlags::defaults();
        /// Other features of Linux.
        linux: LinuxFlags = LinuxFlags::defaults();
        /// Networks of containers.
        network: NetworkFlags = NetworkFlags::defaults();
        /// Who may do what.
        security: SecurityFlags = SecurityFlags::defaults();
        /// What is loaded into the process.
        operation: OperationFlags = OperationFlags::defaults();
    }
}

impl AsRef<StandardFlags> for AgentFlags {
    fn as_ref(&self) -> &StandardFlags {
        &self.standard
    }
}

impl AgentFlags {
    /// Loads the flags from the command line and the `MESOS_` environment.
    ///
    /// On error, print it to standard error followed by an empty line and ``See `mesos-agent --help` for a
    /// list of supported flags.``, and exit with status 1. Otherwise start logging, log the warnings, and call
    /// [`Plan::new`](crate::plan::Plan::new).
    pub fn load(source: &Source<'_>, host: &Host) -> Result<Outcome<Self>, FlagsError> {
        let mut outcome = flags::run(Self::defaults(host), source)?;
        if let Outcome::Run { flags, .. } = &mut outcome {
            image_store::choose(flags);
        }
        Ok(outcome)
    }

    /// Flags that nobody gave, for agents inside other programs; the required `work_dir` is empty.
    pub fn unset(host: &Host) -> Loaded<Self> {
        Loaded::from_defaults("mesos-agent", Self::defaults(host))
    }
}
