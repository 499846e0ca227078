//! The flags about logging that master and agent share.
//!
//! Upstream: `src/logging/flags.cpp`, the checks in `src/logging/logging.cpp`.

use super::error::FlagsError;
use super::value::{Context, FlagValue};

crate::flags! {
    /// Where log lines go. How they look is up to the programs.
    pub struct LoggingFlags {
        /// Keeps log lines away from standard error.
        quiet: bool = false, Implemented;
        /// The lowest severity that is logged: `INFO`, `WARNING` or `ERROR`.
        /// With `--quiet` this is about the files in `--log_dir` only.
        logging_level: String = "INFO", Implemented;
        /// A directory for log files, which the web UI then offers. Without it
        /// there are no files. Standard error gets the same lines either way.
        log_dir: Option<String>, Implemented;
        /// How many seconds a log line may wait in memory before it is written at
        /// the latest. Here none waits more than 10 ms.
        logbufsecs: i32 = 0, Implemented;
        /// Whether scheduler and executor drivers that run inside this process
        /// set up logging of their own in the same way. The HTTP APIs are not
        /// concerned.
        initialize_driver_logging: bool = true, Implemented;
        /// A log file that somebody else writes (syslog, journald): it is never
        /// written here, only offered in the web UI and through HTTP, where it
        /// wins over `--log_dir`.
        external_log_file: Option<String>, Implemented;
        /// How log lines look: `glog`, as Mesos always wrote them, or `json`, one
        /// object per line.
        log_format: LogFormat = LogFormat::Glog, Implemented, shown_when_given true;
        /// Removes this program's files from `--log_dir` when nothing has been
        /// written to them for so many days. With 0 they are kept.
        cleanup_log_files: u16 = 0u16, Implemented, shown_when_given true;
    }
}

/// How log lines look; a flag that upstream does not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LogFormat {
    /// `I0131 12:34:56.123456  1234 file:line] text`
    #[default]
    Glog,
    /// One JSON object per line.
    Json,
}

impl FlagValue for LogFormat {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        match text {
            "glog" => Ok(Self::Glog),
            "json" => Ok(Self::Json),
            _ => Err("Expecting 'glog' or 'json'".to_owned()),
        }
    }

    fn stringify(&self) -> String {
        match self {
            Self::Glog => "glog".to_owned(),
            Self::Json => "json".to_owned(),
        }
    }
}

/// The severities that `--logging_level` knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoggingLevel {
    /// Everything.
    Info,
    /// Warnings and errors.
    Warning,
    /// Errors.
    Error,
}

impl LoggingFlags {
    /// The level that `--logging_level` names. Upstream checks this when logging starts, after all other flags.
    pub fn level(&self) -> Result<LoggingLevel, FlagsError> {
        match self.logging_level.as_str() {
            "INFO" => Ok(LoggingLevel::Info),
            "WARNING" => Ok(LoggingLevel::Warning),
            "ERROR" => Ok(LoggingLevel::Error),
            level => Err(FlagsError::Invalid(format!(
                "'{level}' is not a valid logging level. Possible values for 'logging_level' flag are: \
                 'INFO', 'WARNING', 'ERROR'."
            ))),
        }
    }
}
