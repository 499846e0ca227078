//! The log lines of drivers: to standard error, or as the `MESOS_*` variables of the agent's logging flags say.
//!
//! Upstream: `logging::initialize` as the drivers call it.

use std::sync::OnceLock;

use logging::Logging;
use scheduler::program::environment;
use stout::flags::{LoggingFlags, Source, load};

static LOGGING: OnceLock<Option<Logging>> = OnceLock::new();

/// Starts logging, the first time. A program that logs by `tracing` itself keeps its own.
pub fn start() {
    LOGGING.get_or_init(|| {
        let read_file = |path: &str| stout::text::of_file(std::fs::read(path));
        let source = Source { argv: &[], environment: &environment(), prefix: Some("MESOS_"), read_file: &read_file };
        let (flags, loaded) = load(LoggingFlags::defaults(), &source);
        if let Err(error) = loaded {
            logging::errln!("libmesos: {error}");
        }
        let logging = flags.initialize_driver_logging.then(|| Logging::start("mesos", &flags))?;
        logging.inspect_err(|error| logging::errln!("libmesos: {error}")).ok()
    });
}
