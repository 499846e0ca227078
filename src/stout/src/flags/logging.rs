//! The flags about logging that master and agent share.
//!
//! Upstream: `src/logging/flags.cpp`, the checks in `src/logging/logging.cpp`.

use super::error::FlagsError;
use super::value::{Context, FlagValue};

crate::flags! {
    /// Where log lines go. How they look is up to the programs.
    pub struct LoggingFlags {
        /// Do not log to standard error.
        quiet: bool = false, Implemented;
        /// Minimum severity to log: `INFO`, `WARNING` or `ERROR`. With `--quiet`, this
        /// affects only the files in `--log_dir`.
        logging_level: String = "INFO", Implemented;
        /// Directory for log files, which the web UI can then show. By default, no log
        /// files are written. Logging to standard error is not affected.
        log_dir: Option<String>, Implemented;
        /// Maximum number of seconds to buffer log lines. This build always writes them
        /// within 10 ms.
        logbufsecs: i32 = 0, Implemented;
        /// Let v0 scheduler and executor drivers in this process initialize logging. Does
        /// not affect the HTTP APIs.
        initialize_driver_logging: bool = true, Implemented;
        /// Log file written by another program, such as syslog or journald, to show in
        /// the web UI and the HTTP API instead of the file in `--log_dir`. Mesos does not
        /// write to it.
        external_log_file: Option<String>, Implemented;
        /// Format of log lines: `glog`, as in Apache Mesos, or `json`, with one object
        /// per line.
        log_format: LogFormat = LogFormat::Glog, Implemented, since Own;
        /// Delete this program's files in `--log_dir` that have not been written for this
        /// many days. 0 keeps them.
        cleanup_log_files: u16 = 0u16, Implemented, since Own;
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
