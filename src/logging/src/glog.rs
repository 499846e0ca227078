//! glog's options, which Apache Mesos takes from the variables `GLOG_*`. Those of verbosity are not read here.

use std::path::PathBuf;

use stout::flags::LoggingFlags;

/// Variables without effect, and why.
const UNUSED: [(&str, &str); 9] = [
    ("log_dir", "--log_dir decides, as in Apache Mesos"),
    (
        "logtostderr",
        "--log_dir and --quiet decide, as in Apache Mesos",
    ),
    ("minloglevel", "--logging_level decides, as in Apache Mesos"),
    (
        "stderrthreshold",
        "--logging_level and --quiet decide, as in Apache Mesos",
    ),
    ("alsologtoemail", "no mail is sent"),
    ("logemaillevel", "no mail is sent"),
    ("logmailer", "no mail is sent"),
    ("log_backtrace_at", "no stack traces are logged"),
    ("drop_log_memory", "log files are left to the page cache"),
];

/// What the variables say.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    /// `GLOG_max_log_size`, in bytes.
    pub(crate) max_size: u64,
    /// `GLOG_logfile_mode`, which glog reads as a decimal number.
    pub(crate) mode: u32,
    /// `GLOG_log_link`: one more directory with links to the current files.
    pub(crate) links: Option<PathBuf>,
    /// `GLOG_alsologtostderr`, which wins over `--quiet` where there are files.
    pub(crate) also_to_stderr: bool,
    /// `GLOG_colorlogtostderr`, if the terminal has colors.
    pub(crate) color: bool,
    /// `GLOG_log_prefix`: whether severity, time and place stand before the text.
    pub(crate) prefix: bool,
}

impl Options {
    pub(crate) fn from_env() -> Self {
        let terminal = std::env::var("TERM").unwrap_or_default();
        let has_colors = ["xterm", "screen", "tmux", "konsole", "linux", "cygwin"]
            .iter()
            .any(|kind| terminal.starts_with(kind));
        Self {
            max_size: u64::from(number("max_log_size").unwrap_or(1800).max(1)) << 20,
            mode: number("logfile_mode").unwrap_or(0o664),
            links: variable("log_link")
                .filter(|path| !path.is_empty())
                .map(PathBuf::from),
            also_to_stderr: boolean("alsologtostderr").unwrap_or(false),
            color: has_colors && boolean("colorlogtostderr").unwrap_or(false),
            prefix: boolean("log_prefix").unwrap_or(true),
        }
    }
}

/// The flags of a program that has none for logging: there `GLOG_minloglevel` counts.
pub fn flags_from_env() -> LoggingFlags {
    let least = number("minloglevel").unwrap_or(0);
    let level = match least {
        0 => "INFO",
        1 => "WARNING",
        _ => "ERROR",
    };
    LoggingFlags {
        logging_level: level.to_owned(),
        quiet: least > 2,
        ..LoggingFlags::defaults()
    }
}

/// A sentence for each variable that is set and changes nothing in a daemon.
pub fn unused_variables() -> Vec<String> {
    let wrong = ["max_log_size", "logfile_mode"]
        .into_iter()
        .filter(|name| number(name).is_none());
    UNUSED
        .into_iter()
        .chain(wrong.map(|name| (name, "it is not a number")))
        .filter(|(name, _)| variable(name).is_some())
        .map(|(name, why)| format!("GLOG_{name} has no effect: {why}"))
        .collect()
}

fn variable(name: &str) -> Option<String> {
    std::env::var(format!("GLOG_{name}"))
        .ok()
        .map(|value| stout::text::saved_value(&value))
}

/// The digits in front: `100MB` is 100.
fn number(name: &str) -> Option<u32> {
    variable(name)?
        .split(|letter: char| !letter.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

fn boolean(name: &str) -> Option<bool> {
    variable(name).map(|value| value.is_empty() || value.starts_with(['t', 'T', 'y', 'Y', '1']))
}
