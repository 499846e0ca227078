//! Combinations of address and election flags that are refused.
//!
//! Upstream: `main` in `src/master/main.cpp`, `Master::initialize` in `src/master/master.cpp`.

use super::{AddressFlags, ElectionFlags};
use stout::flags::FlagsError;

fn refuse(text: &str) -> Result<(), FlagsError> {
    Err(FlagsError::Invalid(text.to_owned()))
}

impl AddressFlags {
    pub(crate) fn check(&self) -> Result<(), FlagsError> {
        if self.ip.is_some() && self.ip_discovery_command.is_some() {
            return refuse("Only one of `--ip` or `--ip_discovery_command` should be specified");
        }
        Ok(())
    }
}

impl ElectionFlags {
    pub(crate) fn check(&self) -> Result<(), FlagsError> {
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
