//! Loads the flags of a command line on this machine, and reports the errors of loading and planning together.

use std::collections::BTreeMap;

use stout::flags::{Examined, FlagsError, Outcome};

use super::{CorePlan, Machine, draft};
use crate::flags::{AgentFlags, Host, image_store};

/// The flags of this process. If they cannot be loaded, the errors include those of their plan.
pub fn flags_of_process() -> Result<Outcome<AgentFlags>, Vec<FlagsError>> {
    daemon::plan::flags_of_process(
        |source| AgentFlags::load(source, &Host::detect()),
        |flags| &flags.logging,
        |argv, environment| examine(argv, environment).0.errors,
    )
}

/// The errors and warnings that `mesos-agent` would report here with these arguments, the first of which is its name. Logs nothing.
///
/// The core's part of the plan is returned even if other parts have errors.
pub fn examine(
    argv: &[String],
    environment: &BTreeMap<String, String>,
) -> (Examined<AgentFlags>, Option<CorePlan>) {
    let (mut warnings, mut core) = (Vec::new(), None);
    let source = daemon::plan::local_source(argv, environment);
    let mut examined =
        daemon::plan::examine(AgentFlags::defaults(&Host::detect()), &source, |flags| {
            let draft = draft(flags, &Machine::local());
            (warnings, core) = (draft.warnings, draft.core);
            draft.errors
        });
    image_store::choose(&mut examined.flags);
    examined.warnings.extend(warnings);
    if examined
        .errors
        .iter()
        .any(|error| error.flag() == Some("work_dir"))
    {
        // The flag has its empty default, which is not a second error.
        let follows = super::core_config::work_dir(&examined.flags, &Machine::local())
            .err()
            .map(FlagsError::from);
        examined
            .errors
            .retain(|error| Some(error) != follows.as_ref());
    }
    (examined, core)
}
