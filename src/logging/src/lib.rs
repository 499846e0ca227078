//! Log lines of the daemons: glog's shape or JSON, to standard error and to files in `--log_dir`.
//!
//! Answers for what a line looks like, where it goes, and that writing it never holds up the program: lines pass
//! through a bounded queue to a thread of their own, and what does not fit is counted and said later. Files roll over
//! by glog's rules.
//!
//! Upstream: src/logging/logging.cpp; glog's file names and line format.

pub mod audit;
mod console;
mod files;
mod glog;
mod line;
mod log;
pub mod version;
mod vmodule;
mod writer;
mod zookeeper_client;

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use stout::flags::{FlagsError, LoggingFlags, LoggingLevel};
use tracing_subscriber::layer::SubscriberExt as _;

pub use files::on_new_file;
pub use glog::{flags_from_env, unused_variables};
pub use line::Severity;
pub use log::Log;
use writer::Writer;
pub use writer::lost_lines;

/// Why logging could not start.
#[derive(Debug, thiserror::Error)]
pub enum LoggingError {
    /// A flag has a value that logging does not know.
    #[error(transparent)]
    Flags(#[from] FlagsError),
    /// A file or the directory in `--log_dir` could not be made.
    #[error("Could not initialize logging: Failed to create directory {directory}: {reason}")]
    Directory { directory: String, reason: String },
    /// Something else in this process logs already.
    #[error("logging was started twice")]
    Twice,
}

/// Flushes what is queued when dropped; keep it until the program ends.
pub struct Logging {
    writer: Arc<Writer>,
    verbosity: Arc<AtomicU32>,
    info_file: Option<String>,
}

static STARTED: OnceLock<Arc<Writer>> = OnceLock::new();

impl Logging {
    /// Starts logging for the program `name` (`mesos-master`).
    pub fn start(name: &str, flags: &LoggingFlags) -> Result<Self, LoggingError> {
        let threshold = match flags.level()? {
            LoggingLevel::Info => Severity::Info,
            LoggingLevel::Warning => Severity::Warning,
            LoggingLevel::Error => Severity::Error,
        };
        let files = match &flags.log_dir {
            Some(directory) => Some(files::Files::create(name, directory, threshold, flags).map_err(|error| LoggingError::Directory {
                directory: directory.clone(),
                reason: stout::strerror(&error),
            })?),
            None => None,
        };
        let info_file = files.as_ref().and_then(|files| files.path_of(threshold));
        let writer = Arc::new(Writer::start(files, flags));
        STARTED.set(writer.clone()).map_err(|_| LoggingError::Twice)?;
        let verbosity = Arc::new(AtomicU32::new(std::env::var("GLOG_v").ok().and_then(|v| v.parse().ok()).unwrap_or(0)));
        let (modules, wrong) = vmodule::Modules::parse(&std::env::var("GLOG_vmodule").unwrap_or_default());
        log::LINES.get_or_init(|| log::Lines { writer: writer.clone(), verbosity: verbosity.clone(), modules, threshold, format: flags.log_format });
        let subscriber = tracing_subscriber::registry().with(Log);
        tracing::subscriber::set_global_default(subscriber).map_err(|_| LoggingError::Twice)?;
        match threshold {
            _ if flags.log_dir.is_none() => {}
            Severity::Info => tracing::info!("INFO level logging started!"),
            Severity::Warning => tracing::warn!("WARNING level logging started!"),
            Severity::Error => tracing::error!("ERROR level logging started!"),
        }
        for entry in wrong {
            tracing::warn!("Ignoring '{entry}' in GLOG_vmodule: expecting FILE=LEVEL, as in hierarchical=1");
        }
        Ok(Self { writer, verbosity, info_file })
    }

    /// glog's `v`: 1 also logs `debug`, 2 and more also `trace`.
    pub fn verbosity(&self) -> u32 {
        self.verbosity.load(Ordering::Relaxed)
    }

    /// The setter of `v`, for `/logging/toggle`.
    pub fn verbosity_handle(&self) -> Arc<AtomicU32> {
        self.verbosity.clone()
    }

    /// The file in `--log_dir` that holds the most, for the virtual path of the log.
    pub fn file(&self) -> Option<&str> {
        self.info_file.as_deref()
    }
}

impl Drop for Logging {
    fn drop(&mut self) {
        self.writer.flush();
    }
}

/// Writes what is queued, for a program about to end without unwinding.
pub fn flush() {
    audit::flush();
    if let Some(writer) = STARTED.get() {
        writer.flush();
    }
}
