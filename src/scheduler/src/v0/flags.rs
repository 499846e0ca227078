//! What a driver reads from `MESOS_*` variables of its program.
//!
//! Upstream: `src/sched/flags.hpp`.

use std::collections::BTreeMap;

use stout::Duration;
use stout::flags::{FlagsError, Source, load};

use super::core::Options;

stout::flags! {
    /// The flags of a driver, all from the environment.
    pub struct DriverFlags {
        /// The longest wait before the second registration; it doubles with each.
        registration_backoff_factor: Duration = Options::default().registration_backoff_factor, Implemented;
        /// By how much the time for an authentication grows, first; it doubles with each.
        authentication_backoff_factor: Duration = Options::default().authentication_backoff_factor, Implemented;
        /// The shortest time that an authentication may take.
        authentication_timeout_min: Duration = Options::default().authentication_timeout_min, Implemented,
            deprecated "authentication_timeout";
        /// The longest time that an authentication may take.
        authentication_timeout_max: Duration = Options::default().authentication_timeout_max, Implemented;
        /// How to authenticate.
        authenticatee: String = "crammd5".to_owned(), DefaultOnly;
        /// Modules to load.
        modules: Option<String>, DefaultOnly;
        /// A directory of modules to load.
        modules_dir: Option<String>, DefaultOnly;
    }
}

impl Options {
    /// These options with what the environment says instead.
    pub fn with_environment(self, environment: &BTreeMap<String, String>) -> Result<Options, FlagsError> {
        let read_file = |path: &str| stout::text::of_file(std::fs::read(path));
        let source = Source { argv: &[], environment, prefix: Some("MESOS_"), read_file: &read_file };
        let (flags, loaded) = load(
            DriverFlags {
                registration_backoff_factor: self.registration_backoff_factor,
                authentication_backoff_factor: self.authentication_backoff_factor,
                authentication_timeout_min: self.authentication_timeout_min,
                authentication_timeout_max: self.authentication_timeout_max,
                ..DriverFlags::defaults()
            },
            &source,
        );
        for warning in loaded? {
            tracing::warn!("{warning}");
        }
        Ok(Options {
            registration_backoff_factor: flags.registration_backoff_factor,
            authentication_backoff_factor: flags.authentication_backoff_factor,
            authentication_timeout_min: flags.authentication_timeout_min,
            authentication_timeout_max: flags.authentication_timeout_max,
            ..self
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(name: &str, value: &str) -> Result<Options, FlagsError> {
        Options::default().with_environment(&BTreeMap::from([(name.to_owned(), value.to_owned())]))
    }

    #[test]
    fn the_environment_wins_over_what_the_program_says() {
        assert_eq!(with("MESOS_REGISTRATION_BACKOFF_FACTOR", "7ms").unwrap().registration_backoff_factor, Duration::from_millis(7));
        assert_eq!(with("MESOS_AUTHENTICATION_TIMEOUT", "9secs").unwrap().authentication_timeout_min, Duration::from_secs(9));
    }

    #[test]
    fn modules_are_refused_and_other_programs_variables_ignored() {
        assert!(with("MESOS_MODULES", "{}").is_err());
        assert!(with("MESOS_WORK_DIR", "/x").is_ok());
    }
}
