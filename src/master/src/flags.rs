//! The flags of `mesos-master`: what they are, how they are loaded, and what is refused at start.
//!
//! Answers for: names, defaults, validation and upstream's error texts; which flags this build honours
//! ([`stout::flags::Support`]). Does not answer for: what the values do.
//!
//! Upstream: `src/master/flags.cpp`, the first part of `src/master/main.cpp`, `Master::initialize` in
//! `src/master/master.cpp`.

mod address;
mod agent_proxy;
mod agents;
mod allocation;
mod election;
mod operation;
pub(crate) mod principals;
mod registry;
mod security;
mod startup;

#[cfg(test)]
mod tests;

pub use address::AddressFlags;
pub use agent_proxy::ProxyCredentials;
pub use agents::AgentFlags;
pub use allocation::{AllocationFlags, Sorter};
pub use election::{ElectionFlags, OnLostLeadership};
pub use operation::OperationFlags;
pub use registry::{Registry, RegistryFlags};
pub use security::SecurityFlags;
pub(crate) use security::check_rates;

use stout::flags::{self, FlagsError, Loaded, LoggingFlags, Outcome, Source, StandardFlags};

stout::flag_groups! {
    /// Everything that `mesos-master` can be told at start, by theme.
    pub struct MasterFlags {
        /// Help and version.
        standard: StandardFlags = StandardFlags::defaults();
        /// Where log lines go.
        logging: LoggingFlags = LoggingFlags::defaults();
        /// Where the master listens, and what it calls itself.
        address: AddressFlags = AddressFlags::defaults();
        /// How the leader is chosen.
        election: ElectionFlags = ElectionFlags::defaults();
        /// Where agents are remembered.
        registry: RegistryFlags = RegistryFlags::defaults();
        /// When agents are given up.
        agents: AgentFlags = AgentFlags::defaults();
        /// Who gets which resources.
        allocation: AllocationFlags = AllocationFlags::defaults();
        /// Who may do what.
        security: SecurityFlags = SecurityFlags::defaults();
        /// What is shown and remembered.
        operation: OperationFlags = OperationFlags::defaults();
    }
}

impl AsRef<StandardFlags> for MasterFlags {
    fn as_ref(&self) -> &StandardFlags {
        &self.standard
    }
}

impl MasterFlags {
    /// Loads the flags from the command line and the `MESOS_` environment.
    ///
    /// On error, print it to standard error followed by an empty line and ``See `mesos-master --help` for a
    /// list of supported flags.``, and exit with status 1. Otherwise start logging, log the warnings, and call
    /// [`crate::plan::Plan::new`].
    pub fn load(source: &Source<'_>) -> Result<Outcome<Self>, FlagsError> {
        flags::run(Self::defaults(), source)
    }

    /// Flags that nobody gave, for masters inside other programs.
    pub fn unset() -> Loaded<Self> {
        Loaded::from_defaults("mesos-master", Self::defaults())
    }
}
