//! What is refused once logging works, in upstream's order.
//!
//! Upstream: `main` in `src/master/main.cpp`, `Master::initialize` in `src/master/master.cpp`.

use super::{AddressFlags, ElectionFlags, MasterFlags};
use stout::flags::FlagsError;

fn refuse(text: &str) -> Result<(), FlagsError> {
    Err(FlagsError::Invalid(text.to_owned()))
}

impl MasterFlags {
    /// Combinations and values that a master does not start with. An error is logged as
    /// `EXIT with status 1: ` and its text, and ends the process with that status.
    ///
    /// Not checked here, since they need more than the flags: the addresses, the names of roles, the weights
    /// and the resources of `--min_allocatable_resources`. [`MasterFlags::examine`] checks these, too.
    pub fn check(&self) -> Result<(), FlagsError> {
        self.errors().into_iter().next().map_or(Ok(()), Err)
    }

    /// All that [`MasterFlags::check`] refuses.
    pub fn errors(&self) -> Vec<FlagsError> {
        let results = [
            self.address.check(),
            self.election.check(),
            self.allocation.sorter().map(drop),
            self.registry.storage(self.election.zk.is_some()).map(drop),
            self.agents.removal_rate().map(drop),
            self.agents.check(),
            self.security.check(),
            daemon::cram_md5_only("authenticators", &self.security.authenticators),
            self.allocation.check(),
        ];
        results.into_iter().filter_map(Result::err).collect()
    }
}

impl AddressFlags {
    fn check(&self) -> Result<(), FlagsError> {
        if self.ip.is_some() && self.ip_discovery_command.is_some() {
            return refuse("Only one of `--ip` or `--ip_discovery_command` should be specified");
        }
        Ok(())
    }
}

impl ElectionFlags {
    fn check(&self) -> Result<(), FlagsError> {
        match (self.zk.is_some(), self.master_contender.is_some(), self.master_detector.is_some()) {
            (false, true, false) | (false, false, true) => {
                refuse("Both --master_contender and --master_detector should be specified or omitted.")
            }
            (true, true, _) | (true, _, true) => refuse(
                "Only one of --zk or the --master_contender/--master_detector pair should be specified.",
            ),
            _ => Ok(()),
        }
    }
}
