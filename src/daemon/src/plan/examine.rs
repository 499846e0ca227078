//! Loads flags on this machine, and reports the errors of loading and planning together.

use std::collections::BTreeMap;
use std::ffi::OsString;

use stout::flags::{Examined, FlagSet, FlagsError, LoggingFlags, Outcome, Source};
use tracing::subscriber::{NoSubscriber, with_default};

use super::PlanError;
use crate::forks;

/// The prefix of the variables that set flags.
pub const ENVIRONMENT_PREFIX: &str = "MESOS_";

/// These arguments and variables, with the files of this machine.
pub fn local_source<'a>(
    argv: &'a [String],
    environment: &'a BTreeMap<String, String>,
) -> Source<'a> {
    Source {
        argv,
        environment,
        prefix: Some(ENVIRONMENT_PREFIX),
        read_file: &read_file,
    }
}

fn read_file(path: &str) -> Result<String, String> {
    let bytes = std::fs::read(path).map_err(|error| stout::strerror(&error))?;
    // The mark tells the parser that Apache Mesos could not read the file.
    let mark = if stout::text::has_mark(&bytes) {
        "\u{feff}"
    } else {
        ""
    };
    let text = stout::text::decode(&bytes).map_err(|error| error.to_string())?;
    Ok(format!("{mark}{text}"))
}

/// The flags of this process, or `all_errors` of its arguments and environment if `load` fails.
pub fn flags_of_process<F>(
    load: impl FnOnce(&Source<'_>) -> Result<Outcome<F>, FlagsError>,
    logging: fn(&F) -> &LoggingFlags,
    all_errors: impl FnOnce(&[String], &BTreeMap<String, String>) -> Vec<FlagsError>,
) -> Result<Outcome<F>, Vec<FlagsError>> {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    let argv: Vec<String> = std::env::args_os().map(text).collect();
    let environment = std::env::vars_os()
        .map(|(name, value)| (text(name), text(value)))
        .collect();
    match load(&local_source(&argv, &environment)) {
        // Without a valid level there is no log to report errors in.
        Ok(Outcome::Run { flags, .. }) if logging(&flags).level().is_err() => {
            Err(all_errors(&argv, &environment))
        }
        Ok(Outcome::Run {
            flags,
            mut warnings,
        }) => {
            warnings.extend(forks::ignored_variables(&environment));
            Ok(Outcome::Run { flags, warnings })
        }
        loaded => loaded.map_err(|_| all_errors(&argv, &environment)),
    }
}

/// Examines flags and then, with `look`, what they point at. `look` may read, and must not make or change anything; its log lines are dropped.
pub fn examine<F: FlagSet>(
    defaults: F,
    source: &Source<'_>,
    look: impl FnOnce(&F) -> Vec<PlanError>,
) -> Examined<F> {
    let mut examined = stout::flags::examine(defaults, source);
    examined.errors = examined.errors.into_iter().map(forks::explain).collect();
    examined
        .warnings
        .extend(forks::ignored_variables(source.environment));
    let found = with_default(NoSubscriber::default(), || look(&examined.flags));
    // What is wrong with a flag that could not be read follows from that.
    let unread = examined
        .errors
        .iter()
        .filter_map(FlagsError::flag)
        .map(|name| format!("`--{name}`"))
        .collect::<Vec<_>>();
    let follows = |error: &FlagsError| {
        unread.iter().any(|name| {
            error
                .to_string()
                .contains(&format!("Missing required option {name}"))
        })
    };
    examined.errors.extend(
        found
            .into_iter()
            .map(FlagsError::from)
            .filter(|error| !follows(error)),
    );
    examined
}
