//! The warnings of all flags, and the rules for the agent's address.

use super::{AddressFlags, AgentFlags};
use daemon::Listen;
use stout::flags::{FlagsError, Warning};

impl AgentFlags {
    /// What is taken although it has no effect here, beside what loading the flags says.
    pub(crate) fn warnings(&self) -> Vec<Warning> {
        super::typed_values::warnings(self).into_iter().chain(self.images.warnings()).chain(self.registration.warnings()).chain(self.security.warnings()).collect()
    }
}

impl AddressFlags {
    /// Where these flags say to listen.
    pub fn listen(&self) -> Listen<'_> {
        Listen {
            ip: self.ip.as_deref(),
            ip_discovery_command: self.ip_discovery_command.as_deref(),
            port: self.port,
            advertise_ip: self.advertise_ip.as_deref(),
            advertise_port: self.advertise_port.as_deref(),
            delegate: crate::shell::PROCESS_ID,
        }
    }

    pub(crate) fn check(&self) -> Result<(), FlagsError> {
        let exclusive = |one: &str, both: bool| {
            let text = || format!("Only one of `--{one}` or `--{one}_discovery_command` should be specified");
            if both { Err(FlagsError::Invalid(text())) } else { Ok(()) }
        };
        exclusive("ip", self.ip.is_some() && self.ip_discovery_command.is_some())?;
        exclusive("ip6", self.ip6.is_some() && self.ip6_discovery_command.is_some())
    }
}
