//! What a v1 client reads from `MESOS_*` variables of its program.
//!
//! Upstream: `src/scheduler/flags.hpp`.

use std::collections::BTreeMap;

use stout::Duration;
use stout::flags::{FlagsError, Source, load};

use super::Options;

stout::flags! {
    /// The flags of a v1 client, all from the environment.
    pub struct ClientFlags {
        /// The longest wait before connecting to a master.
        connection_delay_max: Duration = Duration::from_millis(500), Implemented;
        /// How to authenticate.
        http_authenticatee: String = "basic".to_owned(), DefaultOnly;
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
        let delay = Duration::from_nanos(i64::try_from(self.connection_delay_max.as_nanos()).unwrap_or(i64::MAX));
        let (flags, loaded) = load(ClientFlags { connection_delay_max: delay, ..ClientFlags::defaults() }, &source);
        loaded?;
        Ok(Options { connection_delay_max: flags.connection_delay_max.to_std(), ..self })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_comes_from_the_environment() {
        let environment = BTreeMap::from([("MESOS_CONNECTION_DELAY_MAX".to_owned(), "3secs".to_owned())]);
        let options = Options::default().with_environment(&environment).unwrap();
        assert_eq!(options.connection_delay_max, std::time::Duration::from_secs(3));
    }
}
