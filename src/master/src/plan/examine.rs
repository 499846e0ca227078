//! Loads the flags of a command line on this machine, and reports the errors of loading and planning together.

use std::collections::BTreeMap;

use stout::flags::{Examined, FlagsError, Outcome};

use super::{Machine, Plan};
use crate::flags::MasterFlags;

/// The flags of this process. If they cannot be loaded, the errors include those of their plan.
pub fn flags_of_process() -> Result<Outcome<MasterFlags>, Vec<FlagsError>> {
    daemon::plan::flags_of_process(
        MasterFlags::load,
        |flags| &flags.logging,
        |argv, environment| examine(argv, environment).errors,
    )
}

/// The errors and warnings that `mesos-master` would report here with these arguments, the first of which is its name. Logs nothing.
pub fn examine(argv: &[String], environment: &BTreeMap<String, String>) -> Examined<MasterFlags> {
    let source = daemon::plan::local_source(argv, environment);
    let mut examined = daemon::plan::examine(MasterFlags::defaults(), &source, |flags| {
        Plan::new(flags, &Machine::local())
            .err()
            .unwrap_or_default()
    });
    examined.warnings.extend(examined.flags.security.warnings());
    examined
}
