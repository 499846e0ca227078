//! What is refused once logging works, in upstream's order.
//!
//! Upstream: `main` in `src/slave/main.cpp`, `Slave::initialize` in `src/slave/slave.cpp`.

use super::containerizer::unknown_isolator;
use super::{AddressFlags, AgentFlags};
use stout::flags::{FlagsError, Warning};

impl AgentFlags {
    /// Combinations and values that an agent does not start with. An error is logged as
    /// `EXIT with status 1: ` and its text, and ends the process with that status.
    ///
    /// Not checked here, since they need more than the flags: the addresses, the resources and the attributes.
    /// [`AgentFlags::examine`] checks these, too.
    pub fn check(&self) -> Result<(), FlagsError> {
        self.errors().into_iter().next().map_or(Ok(()), Err)
    }

    /// All that [`AgentFlags::check`] refuses.
    pub fn errors(&self) -> Vec<FlagsError> {
        let (isolation, _) = self.containerizer.read_isolation();
        let before = [self.registration.master_address().map(drop), self.address.check()];
        let after = [
            self.images.check(&isolation.isolators),
            self.registration.check(),
            self.security.check(),
            self.garbage.check(),
            self.executors.reconfiguration().map(drop),
            self.executors.recover().map(drop),
        ];
        let errors = before.into_iter().filter_map(Result::err).chain(self.containerizer.errors());
        errors.chain(self.missing_isolator_modules()).chain(after.into_iter().filter_map(Result::err)).collect()
    }

    fn missing_isolator_modules(&self) -> Vec<FlagsError> {
        let is_missing = |name: &&String| {
            let named = crate::modules::named(self);
            !named.built_in.contains_key(*name) && !named.programs.contains_key(*name)
        };
        self.containerizer.isolator_modules().iter().filter(is_missing).map(|name| unknown_isolator(name)).collect()
    }

    /// What is taken although it has no effect here, beside what loading the flags says.
    pub fn warnings(&self) -> Vec<Warning> {
        let isolation = self.containerizer.read_isolation().0.warnings.into_iter();
        let resources = stout::flags::json::remarks::<proto::mesos::Resource>(self.resources.resources.as_deref().unwrap_or_default());
        let resources = resources.into_iter().map(|remark| Warning(format!("Flag 'resources': {remark}")));
        isolation.chain(resources).chain(self.images.warnings()).chain(self.registration.warnings()).chain(self.security.warnings()).collect()
    }
}

impl AddressFlags {
    fn check(&self) -> Result<(), FlagsError> {
        let exclusive = |one: &str, both: bool| {
            let text = || format!("Only one of `--{one}` or `--{one}_discovery_command` should be specified");
            if both { Err(FlagsError::Invalid(text())) } else { Ok(()) }
        };
        exclusive("ip", self.ip.is_some() && self.ip_discovery_command.is_some())?;
        exclusive("ip6", self.ip6.is_some() && self.ip6_discovery_command.is_some())
    }
}
