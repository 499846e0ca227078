//! Loads the flags of a command line on this machine, and reports the errors of loading and planning together.

use std::collections::BTreeMap;
use std::ffi::OsString;

use stout::flags::{Examined, FlagsError, Outcome, Source};

use super::{Machine, Plan};
use crate::flags::{ENVIRONMENT_PREFIX, MasterFlags};

/// The flags of this process. If they cannot be loaded, the errors include those of their plan.
pub fn flags_of_process() -> Result<Outcome<MasterFlags>, Vec<FlagsError>> {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    let argv: Vec<String> = std::env::args_os().map(text).collect();
    let environment: BTreeMap<String, String> = std::env::vars_os()
        .map(|(name, value)| (text(name), text(value)))
        .collect();
    match MasterFlags::load(&source(&argv, &environment)) {
        // Without a valid level there is no log to report errors in.
        Ok(Outcome::Run { flags, .. }) if flags.logging.level().is_err() => {
            Err(examine(&argv, &environment).errors)
        }
        loaded => loaded.map_err(|_| examine(&argv, &environment).errors),
    }
}

/// The errors and warnings that `mesos-master` would report here with these arguments, the first of which is its name. Logs nothing.
pub fn examine(argv: &[String], environment: &BTreeMap<String, String>) -> Examined<MasterFlags> {
    let mut examined = daemon::obstacles::examine(
        MasterFlags::defaults(),
        &source(argv, environment),
        |flags| {
            Plan::new(flags, &Machine::local())
                .err()
                .into_iter()
                .flatten()
                .map(FlagsError::from)
                .collect()
        },
    );
    examined.warnings.extend(examined.flags.security.warnings());
    examined
}

fn source<'a>(argv: &'a [String], environment: &'a BTreeMap<String, String>) -> Source<'a> {
    Source {
        argv,
        environment,
        prefix: Some(ENVIRONMENT_PREFIX),
        read_file: &read_file,
    }
}

fn read_file(path: &str) -> Result<String, String> {
    let bytes = std::fs::read(path).map_err(|error| stout::strerror(&error))?;
    Ok(stout::text::decode(&bytes))
}
